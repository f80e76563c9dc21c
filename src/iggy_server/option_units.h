/*
 * Durations and sizes as Iggy's clients write them in options: "7 days", "1h 30m", "1.5 GB". Each function
 * returns false if the text is none, or the value does not fit. 0 means the server's default. Any thread.
 */
#ifndef IGGY_SERVER_OPTION_UNITS_H
#define IGGY_SERVER_OPTION_UNITS_H

#include "base/base.h"

MUST_USE bool option_expiry_us(struct str text, uint64_t *out); /* IGGY_NEVER: "none" and the like */
MUST_USE bool option_bytes(struct str text, uint64_t *out);
MUST_USE bool option_limit_bytes(struct str text, uint64_t *out); /* IGGY_NEVER: the same */
#endif
