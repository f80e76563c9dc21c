/* The table of committed offsets as the table of a topic log. No I/O. */
#ifndef BACKEND_IGGY_OFFSETS_KIND_H
#define BACKEND_IGGY_OFFSETS_KIND_H

#include "backend/iggy/groups/offsets_table.h"
#include "backend/iggy/topic_log/table_kind.h"

/* For a struct offsets_table. */
extern const struct table_kind offsets_table_kind;
#endif
