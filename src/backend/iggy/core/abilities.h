/*
 * What an Iggy server can do, by the version of its protocol (enum iggy_version). A gateway speaks 0.11, and
 * 0.12 from 0.12.2 on. Protocol 0.11 is frozen: it gets no new feature.
 *
 * An upgrade of Iggy changes the version while the gateway runs. So each caller passes the version that
 * applies: that of the start, of the cluster now, of one request, or of a topic's metadata.
 */
#ifndef BACKEND_IGGY_CORE_ABILITIES_H
#define BACKEND_IGGY_CORE_ABILITIES_H

#include "iggy/iggy.h"

/* A batch can carry a producer id and a sequence, by which the server recognizes a repeated write. */
static inline bool protocol_has_producers(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* PollMessagesDeferred exists. Unlike PollMessages, it limits bytes, and reports a fault of the disk. */
static inline bool protocol_has_deferred_poll(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* The server stores the offsets of groups that another coordinator manages. */
static inline bool protocol_has_external_groups(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* Each topic has a replication factor, which the server checks. Otherwise every node has a replica. */
static inline bool protocol_has_replication_factor(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* UpdateResource sets and resets the options of a topic. Otherwise UpdateTopic can only set them. */
static inline bool protocol_has_update_resource(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* The options of a topic show its current retention. Otherwise the fields of the topic show it. */
static inline bool protocol_has_retention_options(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/*
 * A kill cuts a replica back to its last sync, so only durability=persisted protects a record if all are killed.
 * Otherwise a replica keeps what it has written to its files.
 */
static inline bool protocol_loses_unsynced(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* A persisted partition continues at its end after a kill. Otherwise every single replica can skip offsets. */
static inline bool protocol_restores_persisted_end(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* The server writes to each partition after the end of a session, so the gateway keeps its sessions (G-3). */
static inline bool protocol_writes_at_session_end(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* The primary of a partition answers its polls. Otherwise a replica may answer, which can lag. */
static inline bool protocol_polls_at_primary(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* GetTopic lists the members of each partition, and those that are in sync. */
static inline bool protocol_has_in_sync(uint32_t version) {
    return version >= IGGY_0_12_0;
}

/* FetchMessages reads several partitions at once, and can wait at the server. */
static inline bool protocol_has_fetch_messages(uint32_t version) {
    return version >= IGGY_0_12_0;
}
#endif
