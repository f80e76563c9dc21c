/* Finds repeated names among the headers of a record, which Iggy's clients would read as one. Any thread. */
#ifndef MAPPING_HEADER_NAMES_H
#define MAPPING_HEADER_NAMES_H

#include "base/base.h"
#include "wire/records.h"

/* Up to this many names are compared in pairs, which is faster than sorting them. */
#define HEADER_NAMES_FEW 24

/* Whether two headers have the same name, in O(count log count). The call may reorder the array. */
MUST_USE bool header_names_repeat(struct record_header *headers, int32_t count);
#endif
