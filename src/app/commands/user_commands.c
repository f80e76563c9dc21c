#include "app/commands/user_commands.h"

#include <stdlib.h>
#include <time.h>

#include "app/commands/admin_session.h"
#include "app/commands/permission_names.h"
#include "app/commands/stopped_folder.h"
#include "base/logging.h"
#include "base/utf8.h"
#include "users/users.h"

#define LIST_BYTES_MAX ((size_t)64 << 20)
#define QUOTED_BYTES   ((size_t)4 * IGGY_USERNAME_BYTES_MAX + sizeof "'User:'")

/* The places in app_command.options. */
enum user_option { OPTION_LOGIN, OPTION_LOGIN_FILE, OPTION_NEW_FILE, OPTION_OLD_FILE, OPTION_PERMISSIONS };

struct user_job {
    const struct config *config;
    const struct invocation *call;
    const char *name; /* of the user to change; "" for users list */
    struct admin_session session;
    struct arena user_memory; /* for the last result of job_read_user */
    char old_password[PASSWORD_INPUT_BYTES], new_password[PASSWORD_INPUT_BYTES];
};

static int job_log_in(struct user_job *job) {
    return admin_session_open(&job->session, job->config, job->call->options[OPTION_LOGIN],
                              job->call->options[OPTION_LOGIN_FILE]);
}

static int job_read_password(struct user_job *job, enum user_option option) {
    assert(option == OPTION_NEW_FILE || option == OPTION_OLD_FILE);
    const bool is_new = option == OPTION_NEW_FILE;
    const struct password_input input = {.label = is_new ? "New password" : "Old password",
                                         .user = job->name,
                                         .option = job->call->command->options[option].name,
                                         .file = job->call->options[option],
                                         .is_new = is_new};
    return password_input_read(&input, is_new ? job->new_password : job->old_password);
}

/* The texts of out are valid until the next request, and its lists until the next call of this function. */
static int job_read_user(struct user_job *job, struct iggy_identifier user, struct iggy_get_user_res *out) {
    const struct iggy_user_req in = {user};
    const int code = admin_session_call(&job->session, IGGY_CMD_get_user, &in, job->call->operand);
    if (code)
        return code;

    arena_release(&job->user_memory);
    arena_init(&job->user_memory, NULL, 0, LIST_BYTES_MAX);
    const enum status st = iggy_request_decode(&job->session.server.request, &job->user_memory, out);
    return st ? commands_fail(EXIT_FAILURE, "can't read a user's permissions: %s", status_text(st)) : 0;
}

static int job_run(const struct config *config, const struct invocation *call,
                   int (*work)(struct user_job *)) {
    struct user_job job = {.config = config, .call = call, .name = call->operand ? call->operand : ""};
    const size_t len = strlen(job.name);
    if (call->operand &&
        (len < IGGY_USERNAME_BYTES_MIN || len > IGGY_USERNAME_BYTES_MAX || !utf8_is_valid(job.name, len)))
        return commands_fail(EXIT_USAGE, "a user name must have %d to %d bytes of UTF-8",
                             IGGY_USERNAME_BYTES_MIN, IGGY_USERNAME_BYTES_MAX);

    log_setup(config->log_level == LOG_DEBUG ? LOG_DEBUG : LOG_ERROR, false);
    const int code = work(&job);

    admin_session_close(&job.session);
    arena_release(&job.user_memory);
    explicit_bzero(&job, sizeof job);
    return code;
}

/* The prefix and the user's name as one word for a shell, which would turn "app$1" into another user. */
static const char *job_quoted_name(const struct user_job *job, const char *prefix, char out[QUOTED_BYTES]) {
    assert(strlen(prefix) <= strlen("User:") && strlen(job->name) <= IGGY_USERNAME_BYTES_MAX);
    const char *quote = strpbrk(job->name, "$`\\\"!") ? "'" : "\"";
    char *to = stpcpy(stpcpy(out, quote), prefix);

    for (const char *c = job->name; *c; c++)
        to = *c == *quote ? stpcpy(to, "'\\''") : mempcpy(to, c, 1);

    stpcpy(to, quote);
    return out;
}

/* ---- list ---- */

static bool is_control(char c) {
    return (uint8_t)c < ' ' || c == 0x7f;
}

/* The name comes last, because it can contain blanks. */
static void print_user(const struct iggy_user *user) {
    const time_t created = (time_t)(user->created_at_us / 1000000);
    struct tm fields;
    char date[32] = "?";
    if (gmtime_r(&created, &fields))
        strftime(date, sizeof date, "%Y-%m-%d", &fields);

    printf("%-5u  %-8s  %-10s  ", user->id, user->status == IGGY_USER_ACTIVE ? "active" : "inactive", date);
    for (int32_t i = 0; i < user->username.len; i++)
        putchar(is_control(user->username.ptr[i]) ? '?' : user->username.ptr[i]);
    putchar('\n');
}

/* Iggy's list has no permissions, so each user needs a request. A user deleted since then is left out. */
static int print_user_with_permissions(struct user_job *job, uint32_t id) {
    struct iggy_get_user_res res = {0};
    const int code = job_read_user(job, iggy_by_id(id), &res);
    if (code || !res.found)
        return code;

    print_user(&res.details.user);
    permission_names_print(id == USERS_ROOT_ID ? NULL : &res.details.permissions);
    return 0;
}

/* Prints the page at in->page.cursor, and moves the cursor on. The new cursor is in the arena. */
static int list_page(struct user_job *job, struct arena *memory, struct iggy_list_req *in) {
    struct iggy_get_users_res res = {0};
    int code = admin_session_call(&job->session, IGGY_CMD_get_users, in, NULL);
    if (code)
        return code;

    const enum status st = iggy_request_decode(&job->session.server.request, memory, &res);
    const struct str next =
        st ? STR_NULL : arena_text(memory, (struct str){(const char *)res.next.ptr, res.next.len});
    if (next.len < 0)
        return commands_fail(EXIT_FAILURE, "can't read the list of users: %s",
                             status_text(st ? st : ST_NO_MEMORY));

    if (in->page.cursor.len == 0)
        puts("ID     STATUS    CREATED     NAME");
    for (uint32_t i = 0; !code && i < res.users_count; i++) {
        if (job->call->options[OPTION_PERMISSIONS])
            code = print_user_with_permissions(job, res.users[i].id);
        else
            print_user(&res.users[i]);
    }

    in->page.cursor = (struct bytes){(const uint8_t *)next.ptr, next.len};
    return code;
}

static int list_users(struct user_job *job) {
    struct iggy_list_req in = {.page.entries_max = IGGY_PAGE_ENTRIES_MAX};
    struct arena memory;
    int code = job_log_in(job);
    if (code)
        return code;

    arena_init(&memory, NULL, 0, LIST_BYTES_MAX);
    do
        code = list_page(job, &memory, &in);
    while (!code && in.page.cursor.len > 0);
    arena_release(&memory);
    return code;
}

/* ---- add ---- */

static void print_how_to_grant(const struct user_job *job) {
    char word[QUOTED_BYTES];
    printf("The user has no permissions. To let it produce to and consume from every topic, run this with\n"
           "the same settings and --login options:\n"
           "  iggy-gateway-kafka users grant %s --permissions send_messages,poll_messages\n",
           job_quoted_name(job, "", word));
    if (job->config->backend != BACKEND_EMBEDDED) {
        puts("Kafka clients authenticate with PLAIN.");
        return;
    }

    printf(
        "For one topic, run this instead, as a user who may change ACLs:\n"
        "  iggy-gateway-kafka acls --bootstrap-server HOST:PORT --command-config admin.properties --add \\\n"
        "    --allow-principal %s --producer --consumer --topic TOPIC --group GROUP\n",
        job_quoted_name(job, "User:", word));
}

static int add_user(struct user_job *job) {
    for (const char *c = job->name; *c; c++)
        if (is_control(*c))
            return commands_fail(EXIT_USAGE, "the user name has a control character, such as a line end");

    const char *granted = job->call->options[OPTION_PERMISSIONS];
    int code = granted ? permission_names_check(granted) : 0;
    if (!code)
        code = job_log_in(job);
    if (!code)
        code = job_read_password(job, OPTION_NEW_FILE);
    if (code)
        return code;

    struct iggy_create_user_req in = {.username = str_of(job->name),
                                      .password = str_of(job->new_password),
                                      .status = IGGY_USER_ACTIVE,
                                      .has_permissions = granted != NULL};
    if (granted)
        permission_names_apply(granted, true, &in.permissions);
    code = admin_session_call(&job->session, IGGY_CMD_create_user, &in, job->name);
    if (code)
        return code;

    printf("Added the user %s at %s.\n", job->name, job->session.address);
    if (granted)
        permission_names_print(&in.permissions);
    else
        print_how_to_grant(job);

    /* The running broker may have other settings than this command. */
    if (job->config->backend == BACKEND_EMBEDDED && !job->config->sasl_enabled)
        puts("Kafka clients use this password on listeners with SASL. If the broker has none, see "
             "--sasl-enabled.");
    return 0;
}

/* ---- grant and revoke ---- */

/* Iggy can only replace all permissions of a user, so those of streams and topics are read and sent back. */
static int change_permissions(struct user_job *job) {
    const struct app_command *command = job->call->command;
    const char *names = job->call->options[OPTION_PERMISSIONS];
    assert(command == &users_grant_command || command == &users_revoke_command);
    if (!names)
        return commands_fail(EXIT_USAGE, "%s needs --permissions; see %s --help", command->name,
                             command->name);

    struct iggy_update_permissions_req in = {.user = iggy_by_name(str_of(job->name)),
                                             .has_permissions = true};
    struct iggy_get_user_res old = {0};
    int code = permission_names_check(names);
    if (!code)
        code = job_log_in(job);
    if (!code)
        code = job_read_user(job, in.user, &old);
    if (code)
        return code;
    if (!old.found)
        return commands_fail(EXIT_FAILURE, "%s: no such user", job->name);

    in.permissions = old.details.permissions;
    permission_names_apply(names, command == &users_grant_command, &in.permissions);
    code = admin_session_call(&job->session, IGGY_CMD_update_permissions, &in, job->name);
    if (code)
        return code;

    printf("The user %s at %s now has these permissions:\n", job->name, job->session.address);
    permission_names_print(&in.permissions);
    return 0;
}

/* ---- passwd ---- */

static int passwd_in_folder(struct user_job *job) {
    const char *data_dir = job->config->data_dir;
    fprintf(stderr, "No server uses %s, so the password is set in that folder.\n", data_dir);

    int code = job_read_password(job, OPTION_NEW_FILE);
    if (!code)
        code = stopped_folder_set_password(data_dir, job->name, job->new_password);
    if (!code)
        printf("Changed the password of %s in %s.\n", job->name, data_dir);
    return code;
}

/* Apache Iggy changes no password without the old one. */
static int passwd_by_login(struct user_job *job) {
    struct admin_session *session = &job->session;
    int code = job_log_in(job);
    if (code)
        return code;

    if (strcmp(job->name, session->user) == 0)
        memcpy(job->old_password, session->password, sizeof job->old_password);
    else if (job->config->backend != BACKEND_EMBEDDED || job->call->options[OPTION_OLD_FILE])
        code = job_read_password(job, OPTION_OLD_FILE);
    if (!code)
        code = job_read_password(job, OPTION_NEW_FILE);
    if (code)
        return code;

    const struct iggy_change_password_req change = {.user = iggy_by_name(str_of(job->name)),
                                                    .current = str_of(job->old_password),
                                                    .wanted = str_of(job->new_password)};
    const struct iggy_reset_password_req reset = {.user = change.user, .wanted = change.wanted};
    code = change.current.len > 0 ? admin_session_call(session, IGGY_CMD_change_password, &change, job->name)
                                  : admin_session_call(session, IGGY_CMD_reset_password, &reset, job->name);
    if (code)
        return code;

    printf("Changed the password of %s at %s.\n", job->name, session->address);
    if (job->config->backend == BACKEND_IGGY && strcmp(job->name, job->config->iggy_username) == 0)
        puts("The gateway logs in as this user: update its password file, or change "
             "IGGY_KAFKA_IGGY_PASSWORD and restart the gateway.");
    return 0;
}

static int change_password(struct user_job *job) {
    const struct config *c = job->config;
    const bool names_folder = c->sources[CONFIG_DATA_DIR] != FROM_DEFAULT;
    const bool names_only_server = !names_folder && c->sources[CONFIG_IGGY_LISTEN_ADDR] == FROM_OPTION;
    if (c->backend != BACKEND_EMBEDDED || names_only_server || job->call->options[OPTION_LOGIN] ||
        job->call->options[OPTION_LOGIN_FILE])
        return passwd_by_login(job);

    const enum folder_use use = stopped_folder_probe(c->data_dir);
    if (use == FOLDER_ABSENT && names_folder)
        return commands_fail(EXIT_FAILURE, "%s is not a data folder of this server (DATA_DIR)", c->data_dir);
    if (use == FOLDER_STOPPED)
        return passwd_in_folder(job);

    const int code = passwd_by_login(job);
    if (code && !job->session.is_logged_in)
        fputs("If the root password is lost, stop the server, and run this command with its --data-dir or\n"
              "--config, as the owner of the data folder or as root.\n",
              stderr);
    return code;
}

/* ---- delete ---- */

static int delete_user(struct user_job *job) {
    const struct iggy_user_req in = {iggy_by_name(str_of(job->name))};
    if (job->config->backend == BACKEND_IGGY && strcmp(job->name, job->config->iggy_username) == 0)
        return commands_fail(EXIT_FAILURE, "%s: the gateway logs in as this user (IGGY_USERNAME)", job->name);

    int code = job_log_in(job);
    if (!code)
        code = admin_session_call(&job->session, IGGY_CMD_delete_user, &in, job->name);
    if (code)
        return code;

    printf("Deleted the user %s at %s.\n", job->name, job->session.address);
    puts("Tokens and certificates with this name are refused too. To end only a password, use users passwd.");

    /* Without a principal, acls --remove takes the ACLs of all users. Without an operation, it takes only All. */
    char word[QUOTED_BYTES];
    const char *principal = job_quoted_name(job, "User:", word);
    if (job->config->backend == BACKEND_EMBEDDED)
        printf(
            "ACLs stay, and hold for the next user with this name. To list them, and to remove one, run "
            "these\n"
            "with --bootstrap-server and --command-config:\n"
            "  iggy-gateway-kafka acls --list --principal %s\n"
            "  iggy-gateway-kafka acls --remove --allow-principal %s --operation OPERATION --topic TOPIC\n",
            principal, principal);
    return 0;
}

/* ---- the rows of the table ---- */

static int run_list(const struct config *config, const struct invocation *call) {
    return job_run(config, call, list_users);
}

static int run_add(const struct config *config, const struct invocation *call) {
    return job_run(config, call, add_user);
}

static int run_grant_or_revoke(const struct config *config, const struct invocation *call) {
    return job_run(config, call, change_permissions);
}

static int run_passwd(const struct config *config, const struct invocation *call) {
    return job_run(config, call, change_password);
}

static int run_delete(const struct config *config, const struct invocation *call) {
    return job_run(config, call, delete_user);
}

#define LOGIN_HELP "The command authenticates at IGGY_LISTEN_ADDR, or with BACKEND=iggy at IGGY_ADDR.\n"
#define LOGIN_OPTIONS                                                                                    \
    [OPTION_LOGIN] = {"--login", "NAME", "authenticate as this user [ROOT_USERNAME, or IGGY_USERNAME]"}, \
    [OPTION_LOGIN_FILE] = {LOGIN_FILE_OPTION, "FILE",                                                    \
                           "the password of that user [from the settings, or a prompt]"}
#define NEW_FILE_OPTION \
    [OPTION_NEW_FILE] = {"--password-file", "FILE", "the new password, in the first line [a prompt]"}
#define PERMISSIONS_OPTION(help) [OPTION_PERMISSIONS] = {"--permissions", "NAME,...", help}
#define PERMISSIONS_HELP                                                                               \
    "\nIggy's global permissions are send_messages (produce), poll_messages (consume), read_topics,\n" \
    "manage_topics, read_streams, manage_streams, read_users, manage_users, read_servers and\n"        \
    "manage_servers. The four for topics and streams also allow consuming, and manage_topics and\n"    \
    "manage_streams also allow producing.\n"

const struct app_command users_list_command = {
    .name = "users list",
    .summary = "show the users",
    .help = "Shows the users of a running server.\n" LOGIN_HELP,
    .options =
        {LOGIN_OPTIONS, [OPTION_PERMISSIONS] = {"--permissions", NULL,
                                                "also show each user's Iggy permissions, but no ACLs"}},
    .run = run_list,
};

const struct app_command users_add_command = {
    .name = "users add",
    .operand = "NAME",
    .summary = "add a user",
    .help =
        "Adds a user to a running server. Without --permissions, it shows how to grant access.\n" LOGIN_HELP
            PERMISSIONS_HELP,
    .options = {LOGIN_OPTIONS, NEW_FILE_OPTION, PERMISSIONS_OPTION("the user's global permissions [none]")},
    .run = run_add,
};

const struct app_command users_grant_command = {
    .name = "users grant",
    .operand = "NAME",
    .summary = "give global permissions to a user",
    .help = "Gives global permissions to a user of a running server. The user's other permissions "
            "stay.\n" LOGIN_HELP PERMISSIONS_HELP,
    .options = {LOGIN_OPTIONS, PERMISSIONS_OPTION("the permissions to add; required")},
    .run = run_grant_or_revoke,
};

const struct app_command users_revoke_command = {
    .name = "users revoke",
    .operand = "NAME",
    .summary = "take global permissions from a user",
    .help =
        "Takes global permissions from a user of a running server. The user's other permissions and ACLs\n"
        "stay, and can still allow the same operations.\n" LOGIN_HELP PERMISSIONS_HELP,
    .options = {LOGIN_OPTIONS, PERMISSIONS_OPTION("the permissions to remove; required")},
    .run = run_grant_or_revoke,
};

const struct app_command users_passwd_command = {
    .name = "users passwd",
    .operand = "NAME",
    .summary = "set a password, also a lost superuser password",
    .help = "Sets the password of a user. The old password and its SCRAM keys end; open connections "
            "stay.\n" LOGIN_HELP "\nIf the superuser's password is lost, stop the server. Without the two "
            "--login options, the command\n"
            "then writes to DATA_DIR. Run it as the owner of that directory, or as root.\n",
    .options = {LOGIN_OPTIONS, NEW_FILE_OPTION,
                [OPTION_OLD_FILE] = {"--old-password-file", "FILE",
                                     "the old password, which Apache Iggy needs [a prompt]"}},
    .run = run_passwd,
};

const struct app_command users_delete_command = {
    .name = "users delete",
    .operand = "NAME",
    .summary = "delete a user",
    .help =
        "Deletes a user of a running server. Tokens and certificates with that name are then refused too.\n"
        "ACLs for the name stay.\n" LOGIN_HELP,
    .options = {LOGIN_OPTIONS},
    .run = run_delete,
};
