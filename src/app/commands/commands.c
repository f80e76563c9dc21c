/* The table of commands. A refusal never shows a word after the command, which could be a password. */
#include "app/commands/commands.h"

#include <stdarg.h>
#include <stdlib.h>

#include "app/commands/backup.h"
#include "app/commands/config_print.h"
#include "app/commands/import_command.h"
#include "app/commands/repair_command.h"
#include "app/commands/restore_command.h"
#include "app/commands/user_commands.h"
#include "base/arena.h"
#include "cli/import/repeated_option.h"
#include "config/config_impl.h"

static const struct app_command *const commands[] = {
    &users_list_command,   &users_add_command,    &users_grant_command,
    &users_revoke_command, &users_passwd_command, &users_delete_command,
    &backup_command,       &restore_command,      &verify_command,
    &repair_command,       &import_command,       &topics_command,
    &groups_command,       &configs_command,      &acls_command,
    &produce_command,      &consume_command,      NULL,
};

/* The arguments that are neither options nor their values. */
struct command_words {
    const char *at[3]; /* the first ones: two of a name, and an operand; then "" */
    int count;
    bool asks_help; /* -h, or "help" as the first word; neither is counted */
};

int commands_fail(int exit_code, const char *format, ...) {
    va_list args;
    va_start(args, format);
    fputs("iggy-gateway-kafka: ", stderr);
    vfprintf(stderr, format, args);
    fputc('\n', stderr);
    va_end(args);
    return exit_code;
}

/* The second word of the name, or "". NULL: the name does not begin with the word `first`. */
static const char *name_after(const struct app_command *command, const char *first) {
    const size_t len = strcspn(command->name, " ");
    if (strlen(first) != len || memcmp(first, command->name, len) != 0)
        return NULL;
    return command->name + len + (command->name[len] == ' ');
}

static int print_synopsis(const struct app_command *command, FILE *to) {
    return command->operand ? fprintf(to, "%s %s", command->name, command->operand)
                            : fprintf(to, "%s", command->name);
}

void commands_print(const char *word, FILE *to) {
    for (const struct app_command *const *each = commands; *each; each++) {
        if (word && !name_after(*each, word))
            continue;

        fputs("  ", to);
        const int width = print_synopsis(*each, to);
        fprintf(to, "%*s%s\n", 20 - width, "", (*each)->summary);
    }
}

static int own_option(const struct app_command *command, struct str name) {
    for (int i = 0; i < COMMAND_OPTIONS_MAX; i++)
        if (command->options[i].name && str_equal(name, str_of(command->options[i].name)))
            return i;
    return -1;
}

static void print_help(const struct app_command *command) {
    fputs("Usage: iggy-gateway-kafka ", stdout);
    print_synopsis(command, stdout);
    printf(" [--OPTION=VALUE]...\n\n%s\n", command->help);

    for (int i = 0; i < COMMAND_OPTIONS_MAX; i++) {
        if (!command->options[i].name || own_option(command, str_of(command->options[i].name)) != i)
            continue;

        const char *value = command->options[i].value;
        const int width = printf("  %s%s%s", command->options[i].name, value ? "=" : "", value ? value : "");
        printf("%*s%s\n", width < 28 ? 30 - width : 2, "", command->options[i].help);
    }
    if (command->run)
        puts("  --config=FILE               the server's settings; its options and variables work, too");
    puts("\nExit codes: 0: done. 1: the command failed. 2: the command line or a setting is not valid.");
}

static struct command_words words_of(char **argv) {
    struct command_words words = {.at = {"", "", ""}};
    for (char **each = argv + 1; *each; each += config_argument_width(each)) {
        if (config_is_option(*each))
            continue;

        if (strcmp(*each, "-h") == 0 || (words.count == 0 && strcmp(*each, "help") == 0))
            words.asks_help = true;
        else if (words.count++ < (int)COUNT_OF(words.at))
            words.at[words.count - 1] = *each;
    }
    return words;
}

/* The value of an option that is given again. NULL: out of memory. */
static const char *repeated_value(const struct command_option *option, const char *earlier,
                                  const char *value) {
    static struct arena arena = {.bytes_max = SIZE_MAX};
    if (!earlier || !option->value)
        return value;

    if (strcmp(option->value, "REGEX...") == 0)
        return arena_printf(&arena, "%s%c%s", earlier, PATTERN_SEPARATOR, value).ptr;
    if (strcmp(option->value, "NAME,...") == 0)
        return arena_printf(&arena, "%s,%s", earlier, value).ptr;
    return value;
}

/* Leaves only the options for config_load in argv. Returns an exit code. */
static int take_arguments(char **argv, const struct command_words *words, struct invocation *call) {
    const struct app_command *command = call->command;
    const int name_words = strchr(command->name, ' ') ? 2 : 1;
    const bool is_optional = command->operand && command->operand[0] == '[';
    const bool has_operand = command->operand && (!is_optional || words->count > name_words);
    if (has_operand && !words->at[name_words][0])
        return commands_fail(EXIT_USAGE, "%s needs %s; see %s --help", command->name,
                             is_optional ? "an argument that is not empty, or none" : command->operand,
                             command->name);
    if (words->count > name_words + (command->operand != NULL))
        return commands_fail(EXIT_USAGE, "too many arguments for %s; see %s --help", command->name,
                             command->name);
    call->operand = has_operand ? words->at[name_words] : NULL;

    char **kept = argv + 1;
    for (char **each = argv + 1; *each;) {
        const int width = config_argument_width(each);
        const size_t len = strcspn(*each, "=");
        const int own = own_option(command, (struct str){*each, (int32_t)len});

        if (own >= 0) {
            const char *value = width == 2 ? each[1] : *each + len + ((*each)[len] == '=');
            const bool takes_value = command->options[own].value != NULL;
            if (takes_value != (value[0] != '\0'))
                return commands_fail(EXIT_USAGE, "option %s %s value", command->options[own].name,
                                     takes_value ? "needs a" : "takes no");

            /* The other commands have always taken the last value. */
            if (call->options[own] && takes_value && command == &restore_command)
                return commands_fail(EXIT_USAGE, "%s is given twice", command->options[own].name);

            call->options[own] = repeated_value(&command->options[own], call->options[own], value);
            if (!call->options[own])
                return commands_fail(EXIT_FAILURE, "%s", status_text(ST_NO_MEMORY));
        } else if (config_is_option(*each)) {
            char nearest[CONFIG_NAME_BYTES];
            if (!variable_nearest(*each, len, FROM_OPTION, nearest))
                return commands_fail(EXIT_USAGE, "unknown option %.*s; see %s --help",
                                     (int)strcspn(*each, "= \t\r\n"), *each, command->name);

            for (int i = 0; i < width; i++)
                *kept++ = each[i];
        }
        each += width;
    }
    *kept = NULL;
    return 0;
}

/* first: the known first word of several commands, or NULL if `typed` is unknown. */
static int refuse_name(const char *typed, const char *first) {
    if (first)
        commands_fail(EXIT_USAGE, "%s needs a second word. The commands are:", first);
    else
        commands_fail(
            EXIT_USAGE,
            "unknown command \"%.*s\"; settings are written --name=value, see -h. The commands are:",
            (int)strcspn(typed, "= \t\r\n"), typed);

    commands_print(first, stderr);
    return EXIT_USAGE;
}

bool commands_parse(char **argv, struct invocation *out, int *exit_code_out) {
    assert(argv[0]);
    const struct command_words words = words_of(argv);
    const enum config_action asked = config_asked_text(argv);
    const char *first = NULL;
    *out = (struct invocation){0};
    *exit_code_out = 0;
    if (asked == CONFIG_VERSION)
        return true;

    for (const struct app_command *const *each = commands; *each; each++) {
        const char *second = name_after(*each, words.at[0]);
        first = second ? words.at[0] : first;
        if (second && (!second[0] || strcmp(second, words.at[1]) == 0))
            out->command = *each;
    }

    if (asked == CONFIG_HELP && !first)
        return true;
    if (asked == CONFIG_HELP || words.asks_help) {
        if (out->command)
            print_help(out->command);
        else if (first)
            commands_print(first, stdout);
        else
            config_print_short_help(stdout);
        return false;
    }

    if (out->command && out->command->run_words) {
        if (first != argv[1])
            *exit_code_out = commands_fail(EXIT_USAGE, "%s must be the first argument", out->command->name);
        return *exit_code_out == 0;
    }

    /* An unknown word after an option can be a part of a password. config_load refuses and hides it. */
    if (out->command)
        *exit_code_out = take_arguments(argv, &words, out);
    else if (first || words.at[0] == argv[1])
        *exit_code_out = refuse_name(words.at[0], first);
    return *exit_code_out == 0;
}
