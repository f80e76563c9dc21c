/* From a value as it was typed to the text that value_parse reads. */
#include <ctype.h>
#include <stdio.h>
#include <unistd.h>

#include "base/mem.h"
#include "config/text.h"
#include "config/value.h"

static enum status joined(const char *start, struct str rest, char **out) {
    const size_t bytes = strlen(start) + (size_t)rest.len + 1;
    char *text = mem_take(bytes);
    if (!text)
        return ST_NO_MEMORY;

    snprintf(text, bytes, "%s%.*s", start, (int)rest.len, rest.ptr);
    *out = text;
    return ST_OK;
}

/* Replaces the first bytes of the owned *text. */
static enum status replace_start(char **text, size_t bytes, const char *start) {
    char *old = *text;
    assert(bytes <= strlen(old));

    enum status st = joined(start, str_of(old + bytes), text);
    if (!st)
        mem_free(old);
    return st;
}

const char *value_path_flaw(const char *path) {
    if (path[0] == '$' || strstr(path, "${") || strstr(path, "$("))
        return "a variable that no shell has replaced";
    if (strstr(path, " # "))
        return "a comment after the path";
    if (path[0] == '"' || path[0] == '\'')
        return "a quote";
    return path[0] == '~' ? "a ~ (the home folder only as ~/, and if HOME is set)" : NULL;
}

/* The server creates a missing folder, so text that only a shell understands must not become its name. */
static enum status clean_path(char **text, const char *home, char *why) {
    const char *flaw = value_path_flaw(*text);
    if (!flaw || access(*text, F_OK) == 0)
        return ST_OK;

    if (home && home[0] == '/' && (strcmp(*text, "~") == 0 || strncmp(*text, "~/", 2) == 0)) {
        enum status st = replace_start(text, 1, home);
        if (st || !value_path_flaw(*text))
            return st;
    }

    snprintf(why, VALUE_WHY_BYTES, "does not exist, and has %s", flaw);
    return ST_INVALID;
}

static void to_lower_case(char *text) {
    for (; *text; text++)
        *text = (char)tolower((unsigned char)*text);
}

static enum status clean_address(char **text) {
    to_lower_case(*text);

    const size_t host_bytes = strcspn(*text, ":");
    const char *ip = value_host_ip((struct str){*text, (int32_t)host_bytes});
    return ip ? replace_start(text, host_bytes, ip) : ST_OK;
}

const char *value_host_ip(struct str host) {
    if (host.len == 0)
        return "0.0.0.0";
    return str_equal_ignoring_case(host, STR("localhost")) ? "127.0.0.1" : NULL;
}

/* Earlier releases took paths, names and passwords literally. What they accepted must keep working. */
static bool stays_literal(const struct value_type *type, const char *typed, struct str clean) {
    if (type->kind == VALUE_FILE || type->kind == VALUE_PATH)
        return access(typed, F_OK) == 0;
    if (type->kind == VALUE_TEXT || type->kind == VALUE_SECRET)
        return clean.len > 0 && clean.len < type->limits.least;
    return type->kind == VALUE_STRICT_BOOLEAN;
}

enum status value_clean(const struct value_type *type, const char *typed, const char *home, char **out,
                        char *why) {
    const struct str clean = text_clean(str_of(typed));
    if (stays_literal(type, typed, clean))
        return joined("", str_of(typed), out);

    char *text = mem_text(clean);
    if (!text)
        return ST_NO_MEMORY;

    enum status st = ST_OK;
    if (type->kind == VALUE_FILE || type->kind == VALUE_PATH)
        st = clean_path(&text, home, why);
    else if (type->kind == VALUE_ADDRESS || type->kind == VALUE_ADDRESS_OR_OFF)
        st = clean_address(&text);
    else if (type->kind == VALUE_BOOLEAN || type->kind == VALUE_CHOICE || type->kind == VALUE_FSYNC)
        to_lower_case(text);

    if (st)
        mem_free(text);
    else
        *out = text;
    return st;
}
