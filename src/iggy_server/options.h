/* The options of topics, streams and users, and their limits. Rows: options.def. Any thread; results are static memory. */
#ifndef IGGY_SERVER_OPTIONS_H
#define IGGY_SERVER_OPTIONS_H

#include "iggy/message.h"
#include "iggy/tlv.h"

/* As in the protocol, except for OPTION_INTERNAL. */
enum option_flag {
    OPTION_CHANGES = 1, /* an update can set it */
    OPTION_RESETS = 2,  /* and restore its default */
    OPTION_SECRET = 4,
    OPTION_READ_ONLY = 8,
    OPTION_CRITICAL = 16,
    OPTION_INTERNAL = 32, /* used inside Iggy's own server; clients can neither see nor set it */
};

enum option_standard { OPTION_STANDARD_NONE, OPTION_STANDARD_NUMBER, OPTION_STANDARD_TEXT };

struct option {
    uint8_t scope;    /* enum iggy_resource */
    uint8_t kind;     /* enum tlv_kind in responses; requests may always use TLV_STRING */
    uint8_t flags;    /* enum option_flag */
    uint8_t standard; /* kind of the default value: enum option_standard */
    struct iggy_versions on;
    struct str key;
    uint64_t number;      /* the default of OPTION_STANDARD_NUMBER */
    struct str text;      /* the default of OPTION_STANDARD_TEXT */
    uint64_t least, most; /* of a number; most 0: any */
    const char *choices;  /* "a|b": of a text; NULL: any */
    const char *help;
};

/* The option that a client of this protocol version means by key; NULL: there is none (error 4041). */
const struct option *option_find(uint8_t scope, uint32_t version, struct str key);

/* All rows of all versions and scopes, in the order of options.def. */
const struct option *options_all(size_t *count_out);

static inline bool option_is_on(const struct option *o, uint32_t version) {
    return o->on.first <= version && version <= o->on.last;
}

/*
 * Whether a client may set and reset the options that a request names, checked in Iggy's order. Values are not checked.
 * in       uses scope, options and reset
 * created  the request creates the resource
 *
 * 0
 * 3     the block is malformed, names an option twice, or (0.12) an update names none
 * 4041  this version has no such option; 0.11: or an update cannot set it
 * 4042  the request has a field for it, for example for the name
 * 4043  too many options
 * 4103  an update cannot set it; 4104: an update cannot reset it; 4105: no client can set it
 */
uint32_t options_check(const struct iggy_update_resource_req *in, uint32_t version, bool created);

/* Writes a number as this kind, little-endian, and returns its length: 1, 2, 4 or 8. 0: the kind is not an integer of up to 64 bits. */
size_t option_number_bytes(uint8_t kind, uint64_t number, uint8_t out[8]);

/*
 * Reads the value of an option whose kind is a number, sent as that kind or as decimal text (a bool also as true or false).
 * False: it is neither, or outside the limits (error 4042). The caller handles texts with units, for example "7 days".
 */
MUST_USE bool option_number(const struct option *o, const struct tlv_entry *e, uint64_t *out);

/* The same for an option whose kind is TLV_STRING. The text is borrowed from e. */
MUST_USE bool option_text(const struct option *o, const struct tlv_entry *e, struct str *out);
#endif
