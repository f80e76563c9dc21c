/*
 * The content of a slot: (group, key) -> value, sorted by the bytes of group and key. Everything that these
 * functions return is borrowed until the next cluster_next, cluster_appended or cluster_page.
 */
#ifndef CLUSTER_SLOT_TABLE_H
#define CLUSTER_SLOT_TABLE_H

#include "base/base.h"

enum slot_action { SLOT_SET = 1, SLOT_DELETE_KEY = 2, SLOT_DELETE_GROUP = 3 }; /* stored numbers */

/* Group and key have at most 65,535 bytes. The fields that an action does not use are empty. */
struct slot_change {
    enum slot_action action;
    struct str group;
    struct bytes key, value;
};

struct slot_pair {
    struct bytes key, value;
};

struct slot_table;
struct slot_group; /* has at least one key */

/* BYTES_NULL: not found. */
struct bytes slot_table_get(const struct slot_table *t, struct str group, struct bytes key);

/* NULL: not found. */
const struct slot_group *slot_table_find(const struct slot_table *t, struct str group);

/* The groups, by an index from 0 to count - 1. */
size_t slot_table_count(const struct slot_table *t);
const struct slot_group *slot_table_at(const struct slot_table *t, size_t index);

/* The size that table_bytes_max limits: for each key its group, key, value and SLOT_KEY_OVERHEAD_BYTES. */
#define SLOT_KEY_OVERHEAD_BYTES 64
int64_t slot_table_bytes(const struct slot_table *t);

/* A group's name, and its keys by an index from 0 to count - 1. */
struct str slot_group_name(const struct slot_group *g);
size_t slot_group_count(const struct slot_group *g);
struct slot_pair slot_group_at(const struct slot_group *g, size_t index);
#endif
