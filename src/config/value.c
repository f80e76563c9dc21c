#include "config/value.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backend/embedded/embedded.h"
#include "base/address.h"
#include "config/text.h"
#include "iggy_client/cluster.h"

#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

/* ---- numbers ---- */

static bool is_auto(const struct value_type *type, const char *text) {
    return type->default_text && strcmp(type->default_text, "auto") == 0 && strcasecmp(text, "auto") == 0;
}

static bool within(const struct value_type *type, int64_t number) {
    return number >= type->limits.least && number <= type->limits.most;
}

static bool parse_number(const struct value_type *type, const char *text, void *field) {
    int64_t number = 0;
    enum quantity_unit unit =
        type->kind == VALUE_SIZE && type->unit == QUANTITY_COUNT ? QUANTITY_BYTES : type->unit;
    if (!is_auto(type, text) && (!quantity_parse(text, unit, &number) || !within(type, number)))
        return false;
    *(int64_t *)field = number;
    return true;
}

static bool parse_boolean(const struct value_type *type, const char *text, void *field) {
    bool is_strict = type->kind == VALUE_STRICT_BOOLEAN;
    *(bool *)field = str_list_has(str_of(is_strict ? "true" : "true,yes,on,1"), str_of(text));
    return *(bool *)field || str_list_has(str_of(is_strict ? "false" : "false,no,off,0"), str_of(text));
}

static bool parse_choice(const struct value_type *type, const char *text, void *field) {
    size_t len = strlen(text);
    const char *at = type->limits.choices;
    for (int i = 0; len > 0; i++) {
        size_t choice_len = strcspn(at, "|");
        if (choice_len == len && memcmp(at, text, len) == 0) {
            *(int *)field = i;
            return true;
        }
        if (at[choice_len] == '\0')
            return false;
        at += choice_len + 1;
    }
    return false;
}

static bool parse_fsync(const struct value_type *, const char *text, void *field) {
    static const struct {
        const char *name;
        enum fsync_policy policy;
    } policies[] = {{"acks", FSYNC_ACKS}, {"always", FSYNC_ALWAYS}, {"never", FSYNC_NEVER}};
    struct value_fsync *out = field;
    out->interval_ms = 0;
    for (size_t i = 0; i < COUNT_OF(policies); i++) {
        out->policy = (int)policies[i].policy;
        if (strcmp(text, policies[i].name) == 0)
            return true;
    }
    out->policy = (int)FSYNC_INTERVAL;
    return strncmp(text, "interval:", 9) == 0 && quantity_parse(text + 9, QUANTITY_MS, &out->interval_ms) &&
           out->interval_ms >= 1 && out->interval_ms <= INT32_MAX;
}

/* ---- texts ---- */

static bool parse_text(const struct value_type *type, const char *text, void *field) {
    *(const char **)field = text;
    return within(type, (int64_t)strlen(text));
}

static bool parse_file(const struct value_type *, const char *text, void *field) {
    *(const char **)field = text;

    struct stat file;
    if (stat(text, &file) == 0 && S_ISDIR(file.st_mode)) {
        errno = EISDIR;
        return false;
    }
    return access(text, R_OK) == 0;
}

static bool parse_address(const struct value_type *, const char *text, void *field) {
    const struct address a = address_parse(text);
    *(const char **)field = text;
    return a.family != AF_UNSPEC && a.port >= 0;
}

static bool parse_address_or_off(const struct value_type *type, const char *text, void *field) {
    return parse_address(type, text, field) || strcmp(text, "off") == 0;
}

static bool is_host_name(struct str host) {
    for (int32_t i = 0; i < host.len; i++)
        if ((uint8_t)host.ptr[i] < 0x80 && !strchr(NAME_LETTERS, host.ptr[i]))
            return false;
    return host.len > 0;
}

/* Kafka does not advertise the wildcard address either. */
static bool parse_host(const struct value_type *type, const char *text, void *field) {
    size_t len = strlen(text);
    *(const char **)field = text;
    const struct address a = address_parse(text);
    bool is_ip = a.family != AF_UNSPEC && a.host.len == (int32_t)len;
    return within(type, (int64_t)len) && (is_ip ? !address_is_wildcard(text) : is_host_name(str_of(text)));
}

static bool parse_host_and_port(const struct value_type *, const char *text, void *field) {
    const struct address a = address_parse(text);
    *(const char **)field = text;
    return a.port >= 0 && (a.family != AF_UNSPEC || is_host_name(a.host));
}

static bool parse_nodes(const struct value_type *type, const char *text, void *field) {
    struct str list = str_of(text);
    const char *unused;
    int count = 0;
    *(const char **)field = text;

    for (char one[ADDRESS_TEXT_BYTES]; address_list_next(&list, one); count++)
        if (!parse_host_and_port(type, one, &unused))
            return false;
    return count <= IGGY_NODES_MAX;
}

/* ---- by kind ---- */

static const struct {
    bool (*parse)(const struct value_type *type, const char *text, void *field);
    const char *placeholder; /* NULL: the choices */
    const char *allowed;     /* NULL: why_not describes the limits */
} kinds[] = {
    [VALUE_BOOLEAN] = {parse_boolean, "true|false", "must be true or false"},
    [VALUE_STRICT_BOOLEAN] = {parse_boolean, "true|false", "must be true or false"},
    [VALUE_NUMBER] = {parse_number, "NUMBER", NULL},
    [VALUE_SIZE] = {parse_number, "SIZE", NULL},
    [VALUE_CHOICE] = {parse_choice, NULL, NULL},
    [VALUE_TEXT] = {parse_text, "TEXT", NULL},
    [VALUE_SECRET] = {parse_text, "TEXT", NULL},
    [VALUE_ADDRESS] = {parse_address, "IP:PORT",
                       "must be an IP address and a port, such as 127.0.0.1:9093 or [::1]:9093"},
    [VALUE_ADDRESS_OR_OFF] =
        {parse_address_or_off, "IP:PORT|off",
         "must be an IP address and a port, such as 127.0.0.1:8090 or [::1]:8090, or off"},
    [VALUE_HOST] = {parse_host, "HOST",
                    "must be a host name or an IP address that clients can reach, without a port"},
    [VALUE_HOST_AND_PORT] = {parse_host_and_port, "HOST:PORT",
                             "must be a host and a port, such as iggy.example.com:8090"},
    [VALUE_NODES] = {parse_nodes, "HOST:PORT,...",
                     "must be a host and a port, such as iggy.example.com:8090, or up to 32 of them, "
                     "separated by commas"},
    [VALUE_FILE] = {parse_file, "FILE", NULL},
    [VALUE_PATH] = {parse_text, "TEXT", NULL},
    [VALUE_FSYNC] = {parse_fsync, "acks|always|interval:MS|never",
                     "must be acks, always, never or interval:MS with 1 to 2147483647 milliseconds"},
};

/* "must be ..." for kinds with limits. file_errno: the cause for a file that is not readable. */
static void why_not(const struct value_type *type, int file_errno, char *why) {
    const char *or_auto = is_auto(type, "auto") ? ", or auto" : "";
    int64_t least = type->limits.least, most = type->limits.most;
    char range[64];
    if (most == INT64_MAX)
        snprintf(range, sizeof range, "at least %" PRId64, least);
    else
        snprintf(range, sizeof range, "from %" PRId64 " to %" PRId64, least, most);
    switch (type->kind) {
    case VALUE_NUMBER:
        snprintf(why, VALUE_WHY_BYTES, "must be a whole number%s %s%s", most == INT64_MAX ? "," : "", range,
                 or_auto);
        break;
    case VALUE_SIZE:
        snprintf(why, VALUE_WHY_BYTES, "must be a number of bytes, or a size such as 64MiB, %s%s", range,
                 or_auto);
        break;
    case VALUE_CHOICE:
        snprintf(why, VALUE_WHY_BYTES, "must be one of %s", type->limits.choices);
        break;
    case VALUE_FILE:
        snprintf(why, VALUE_WHY_BYTES, "must be a readable file (%s)", strerror(file_errno));
        break;
    default:
        snprintf(why, VALUE_WHY_BYTES, "must be %" PRId64 " to %" PRId64 " bytes long", least, most);
        break;
    }
}

/* Adds the cause, where "must be ..." does not show it. */
static void add_hint(const struct value_type *type, const char *text, char *why) {
    const char *flaw = text_flaw(str_of(text));
    const size_t len = strlen(why);

    if (flaw)
        snprintf(why + len, VALUE_WHY_BYTES - len, "; the value has %s", flaw);
    else if (type->unit >= QUANTITY_MS && text[strspn(text, "+-0123456789")])
        snprintf(why + len, VALUE_WHY_BYTES - len, "; a time with ms, s, m, h or d must give such a number");
}

enum status value_parse(const struct value_type *type, const char *text, void *field, char *why) {
    if (kinds[type->kind].parse(type, text, field))
        return ST_OK;
    if (kinds[type->kind].allowed)
        snprintf(why, VALUE_WHY_BYTES, "%s", kinds[type->kind].allowed);
    else
        why_not(type, errno, why);
    add_hint(type, text, why);
    return ST_INVALID;
}

const char *value_placeholder(const struct value_type *type) {
    return kinds[type->kind].placeholder ? kinds[type->kind].placeholder : type->limits.choices;
}
