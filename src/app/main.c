/* Exit codes: 0: success. 1: the server could not start, or a command or a check failed. 2: wrong use. */
#include <stdio.h>
#include <unistd.h>

#include "app/authorities.h"
#include "app/commands/commands.h"
#include "app/commands/config_print.h"
#include "app/for_tests.h"
#include "app/image_start.h"
#include "app/monitor.h"
#include "app/parts.h"
#include "app/protections.h"
#include "app/root_user.h"
#include "app/server.h"
#include "app/version.h"
#include "base/crash.h"
#include "base/logging.h"
#include "base/standard_streams.h"
#include "config/config.h"

static struct image_start image;

static void print_report(enum log_level level, const char *kind, const struct config_report *report) {
    const char *name = level == LOG_ERROR && image.plan.translates ? IMAGE_RUN : "iggy-gateway-kafka";
    for (int i = 0; i < report->count && i < CONFIG_REPORT_MAX; i++)
        fprintf(stderr, "%s%s: %s%s\n", log_journal_prefix(level), name, kind, report->lines[i]);
}

static int refuse(enum status st, const struct config_report *report) {
    print_report(LOG_ERROR, "", report);
    if (report->count > CONFIG_REPORT_MAX)
        fprintf(stderr, "iggy-gateway-kafka: and %d more\n", report->count - CONFIG_REPORT_MAX);
    if (st == ST_INVALID)
        return EXIT_SETTINGS;
    fprintf(stderr, "%siggy-gateway-kafka: can't load the settings: %s\n", log_journal_prefix(LOG_ERROR),
            status_text(st));
    return 1;
}

static int check(const struct config *config, struct config_report *report) {
    if (!parts_check(config) || !protections_check(config))
        return EXIT_SETTINGS;
    config_print(config, stdout);
    print_report(LOG_WARN, "warning: ", &image.plan.warnings);
    config_warnings(config, report);
    print_report(LOG_WARN, "warning: ", report);
    report->count = 0;
    config_warn_of_prefixes(config, environ, report);
    config_warn_of_kafka(config, environ, report);
    print_report(LOG_WARN, "warning: ", report);
    root_user_check_settings(config, stderr);
    return 0;
}

static void log_report(enum log_level level, const struct config_report *report) {
    for (int i = 0; i < report->count && i < CONFIG_REPORT_MAX; i++)
        log_line(level, "app", report->lines[i]);
}

static int run(struct config *config, struct config_report *report) {
    log_setup((enum log_level)config->log_level, config->log_format == 1);
    log_report(LOG_WARN, &image.plan.warnings);
    config_warnings(config, report);
    log_report(LOG_WARN, report);
    report->count = 0;
    config_warn_of_prefixes(config, environ, report);
    config_warn_of_kafka(config, environ, report);
    log_report(LOG_WARN, report);
    config_notes(environ, report);
    log_report(LOG_INFO, report);
    if (config->is_for_tests)
        return for_tests_run(config);
    return server_run(config, image.plan.translates ? image_start_announce : NULL);
}

int main(int argc, char **argv) {
    static struct config_report report;
    static struct config config;
    char *none[] = {"iggy-gateway-kafka", NULL};
    int code = 0;
    struct invocation call;
    standard_streams_open();
    crash_setup();
    authorities_find();
    argv = image_start_init(&image, argc > 0 ? argv : none);
    if (!commands_parse(argv, &call, &code))
        return code;
    if (call.command && call.command->run_words) {
        const enum status st = image_start_load(&image, none, true, NULL, &report);
        return st ? refuse(st, &report) : call.command->run_words(argv + 1);
    }

    image.call.creates_log = call.command && call.command->creates_log;
    enum status st = image_start_load(&image, argv, call.command != NULL, &config, &report);
    if (st) {
        code = refuse(st, &report);
        if (config.action == CONFIG_CHECK_LIVE || config.action == CONFIG_CHECK_READY)
            code = 1; /* Docker allows only 0 and 1 */
    } else if (config.action == CONFIG_HELP) {
        config_print_help(stdout);
    } else if (config.action == CONFIG_VERSION) {
        printf("iggy-gateway-kafka " KGW_VERSION
               ": a Kafka server with its own log, or in front of Apache Iggy (commit %s)\n",
               version_commit);
    } else if (config.action == CONFIG_CHECK) {
        code = check(&config, &report);
    } else if (config.action == CONFIG_CHECK_LIVE || config.action == CONFIG_CHECK_READY) {
        code = monitor_ask(&config, config.action == CONFIG_CHECK_LIVE ? "/live" : "/ready");
    } else if (call.command) {
        config_warn_of_prefixes(&config, environ, &report);
        print_report(LOG_WARN, "warning: ", &report);
        code = call.command->run(&config, &call);
    } else {
        code = run(&config, &report);
    }
    config_release(&config);
    return code;
}
