/* The permissions of one user, for fast checks. Immutable. The table of permissions.c says which permission allows which action. */
#ifndef USERS_PERMISSIONS_H
#define USERS_PERMISSIONS_H

#include "base/arena.h"
#include "iggy/message.h"
#include "users/users.h"

struct permissions {
    uint16_t global;                    /* enum permission_global */
    uint32_t streams_count;             /* sorted by id */
    struct permissions_stream *streams; /* owned */
    struct permissions_topic *topics;   /* owned; of all streams, sorted by stream and id */
    struct bytes wire;                  /* owned; in the format of the protocol, for the store */
};

/* If a stream or topic is repeated, the last entry counts. ST_TOO_BIG: over USERS_PERMISSIONS_BYTES_MAX; ST_NO_MEMORY. */
MUST_USE enum status permissions_new(const struct iggy_permissions *p, struct permissions **out);
/* From the store. ST_CORRUPT; ST_NO_MEMORY. */
MUST_USE enum status permissions_load(struct bytes wire, struct permissions **out);
void permissions_free(struct permissions *p); /* takes NULL */

/* Copies them to the arena. ST_NO_MEMORY. */
MUST_USE enum status permissions_show(const struct permissions *p, struct arena *a,
                                      struct iggy_permissions *out);

/* p NULL: no permissions. No allocation, no lock. stream_id and topic_id as in users_may. */
bool permissions_allow(const struct permissions *p, enum user_action action, uint32_t stream_id,
                       uint32_t topic_id);

/* The next topic whose own permissions allow the action. *at begins at 0 and moves on. False: no more. */
bool permissions_next_topic(const struct permissions *p, enum user_action action, uint32_t stream_id,
                            uint32_t *at, uint32_t *topic_id_out);

/* Whether p allows the action on at least one topic of the stream. */
bool permissions_allow_somewhere(const struct permissions *p, enum user_action action, uint32_t stream_id);
#endif
