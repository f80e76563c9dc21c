/*
 * Settings of consumer groups, as entries of the settings log (D9-19; format in docs/internals/MAPPING.md).
 *
 * Groups are hashed into a fixed number of entries, which are never removed. So the revision of an entry only
 * rises, and a record that Iggy stores late or twice can neither remove settings nor bring them back.
 */
#ifndef BACKEND_IGGY_GROUP_SETTINGS_H
#define BACKEND_IGGY_GROUP_SETTINGS_H

#include "backend/iggy/core/iggy_impl.h"

#define GROUP_ENTRIES 1024

/* Of the names of all groups with settings, so that the settings of topics keep most of the table. */
#define GROUP_NAMES_BYTES_MAX ((int64_t)8 << 20)

/*
 * Reads the changes of other gateways in the background, at most once a second: always with CLUSTER=on,
 * otherwise after a heartbeat or commit of a member with group.protocol=consumer. Any thread.
 */
void group_settings_renew(struct bridge *b);

/* For backend_ops.write_limits. Returns whether half of a limit is used. Any thread. */
bool group_settings_write_limits(const struct bridge *b, FILE *to);

/* The settings in a stored value. A number that is missing or malformed counts as not set. */
struct backend_group_settings group_settings_parse(struct str value);

MUST_USE enum status group_renewal_new(struct group_renewal **out); /* ST_NO_MEMORY */
void group_renewal_free(struct group_renewal *r); /* after the loops have stopped; takes NULL */
#endif
