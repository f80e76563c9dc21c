/* Converts the text of a setting to a C value. */
#ifndef CONFIG_VALUE_H
#define CONFIG_VALUE_H

#include "base/base.h"
#include "config/quantity.h"

/* The kinds in config.def. The comment has the type of the field in struct config, and the form of the text. */
enum value_kind {
    VALUE_BOOLEAN,        /* bool; also yes, on, 1 and no, off, 0 */
    VALUE_STRICT_BOOLEAN, /* bool; exactly "true" or "false" */
    VALUE_NUMBER,         /* int64_t; 0 for "auto" if that is the default */
    VALUE_SIZE,           /* int64_t, bytes; "64MiB"; "auto" as NUMBER */
    VALUE_CHOICE,         /* int, index into limits.choices */
    VALUE_TEXT,           /* const char * as all below, NULL when unset */
    VALUE_SECRET,         /* text that is never printed */
    VALUE_ADDRESS,        /* "IP:port" */
    VALUE_ADDRESS_OR_OFF, /* the same, or "off" */
    VALUE_HOST,           /* host name or IP */
    VALUE_HOST_AND_PORT,  /* "host:port" */
    VALUE_NODES,          /* up to 32 of them, separated by commas */
    VALUE_FILE,           /* path of a readable file */
    VALUE_PATH,           /* path that need not exist */
    VALUE_FSYNC,          /* struct value_fsync */
};

struct value_fsync {
    int policy; /* enum fsync_policy */
    int64_t interval_ms;
};

struct value_limits {
    int64_t least, most;
    const char *choices; /* "a|b|c" */
};

struct value_type {
    enum value_kind kind;
    const char *default_text; /* the default as text; NULL: unset */
    struct value_limits limits;
    enum quantity_unit unit; /* of VALUE_NUMBER; of VALUE_SIZE if it is not QUANTITY_BYTES */
};

#define VALUE_WHY_BYTES 256

/*
 * The clean form of a typed value: as text_clean, with words in lower case, ~ replaced by home, and
 * the host of an address as value_host_ip. A path that exists is not changed. Blocks.
 * home  NULL: not known
 * out   owned by the caller
 * why   VALUE_WHY_BYTES; the cause of ST_INVALID
 * Also returns ST_NO_MEMORY.
 */
MUST_USE enum status value_clean(const struct value_type *type, const char *typed, const char *home,
                                 char **out, char *why);

/* Names a part of the path that only a shell understands. NULL: the path is plain. */
const char *value_path_flaw(const char *path);

/* The IP address on which a listener for localhost, or for an empty host, listens. NULL: another host. */
const char *value_host_ip(struct str host);

/*
 * Parse text into *field, which has the C type of the kind.
 * text  clean; a text in *field points into it
 * why   VALUE_WHY_BYTES; for ST_INVALID: "must be ..."
 */
MUST_USE enum status value_parse(const struct value_type *type, const char *text, void *field, char *why);

/* The placeholder for a value in --help: "NUMBER", "IP:PORT", "a|b". */
const char *value_placeholder(const struct value_type *type);
#endif
