/* Kafka error codes are chosen only here. */
#ifndef KAFKA_ERRORS_H
#define KAFKA_ERRORS_H

#include "base/base.h"
#include "coordinator/coordinator.h"
#include "wire/kerr.h"

int16_t kerr_of(enum status st);
int16_t kerr_of_append(enum status st);   /* Produce: a producer retries unless the batch is bad */
int16_t kerr_of_read(enum status st);     /* Fetch: only codes that a Java consumer knows for a partition */
int16_t kerr_of_metadata(enum status st); /* a topic in Metadata */
/* committed offsets: 14 for a retry; 16 if the disk failed (D12-4, D12-13) */
int16_t kerr_of_offsets(enum status st);
int16_t kerr_of_group(enum group_outcome outcome);

/* For Heartbeat and SyncGroup, where Kafka never sends 14 and clients take it for fatal (D11-103). */
int16_t kerr_of_member(enum group_outcome outcome);

/* Checks the leader epoch in a request (KIP-320). asked -1: the client does not know it. */
int16_t leader_epoch_error(int32_t asked, int32_t current);

/* An error message that quotes a client's texts, cut to the longest string of the protocol. Borrows. */
struct str kerr_message_cut(struct str message);
#endif
