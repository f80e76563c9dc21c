/*
 * A group as bytes, written by export.c and read by restore.c. The layout of a version never changes.
 *
 * A number is an unsigned varint of its 32 bits. A text is its length plus 1 (0: null), then its bytes.
 * [x] is a list: its length, then its elements. A reference is a list index plus 1, or 0 for NULL.
 *
 *   state       version (1 byte), CRC-32C of the rest (4 bytes, big-endian), type, epoch, protocol type,
 *               then classic or consumer
 *   classic     state, [member, id_unsent, assignment], id of the leader, chosen protocol
 *   consumer    target epoch, [name], [topic], [pattern text, names],
 *               [member, previous epoch, step, assignor + 1, names, reference to a pattern,
 *                assigned partitions, revoking partitions, target partitions]
 *   member      id, instance, client id, host, rack, session ms, rebalance ms, sent bytes, epoch,
 *               [protocol name, metadata]
 *   topic       id as a text (null: an unused place, and nothing follows), owners_room, partitions,
 *               reference to a name
 *   names       [reference to a name], ascending
 *   partitions  [position of the topic, partition], ascending
 *
 * Deadlines, waiting calls and unclaimed member ids are not part of the state.
 */
#ifndef COORDINATOR_STATE_H
#define COORDINATOR_STATE_H

#include "coordinator/group.h"

#define STATE_VERSION      1
#define STATE_HEADER_BYTES 5

static_assert(GROUP_CONSUMER == 1 && GROUP_STATE_EMPTY == 1 && GROUP_STATE_STABLE == 4 &&
                  STEP_UNRELEASED == 2 && ASSIGNOR_RANGE == 1,
              "stored states have these numbers");
#endif
