/*
 * The copy of the live topic that `restore --topic` replaces: a data directory with that topic alone, from
 * which the same command can restore it again.
 *
 * A private broker writes it in a scratch directory. It gets its lasting name, which is always a new one, only
 * when it is complete and synced. So a kill leaves a whole copy or none. Main thread; calls block.
 */
#ifndef APP_COMMANDS_KEPT_TOPIC_H
#define APP_COMMANDS_KEPT_TOPIC_H

#include "app/commands/private_broker.h"
#include "app/commands/scratch_dir.h"

/* The caller sets the first three members, which are borrowed, and zeroes the others. */
struct kept_topic {
    const struct config *config;
    const char *topic;
    const char *parent; /* the directory that gets the copy; an absolute path */

    struct scratch_dir scratch; /* its path is empty before kept_topic_open */
    struct private_broker broker;
    char path[PATH_MAX]; /* of the sealed copy; empty: none */
};

/* Starts the broker, whose client file is in k->scratch. The copy gets this cluster id. False: printed. */
MUST_USE bool kept_topic_open(struct kept_topic *k, const char *cluster_id);

/* While the broker runs: whether it has ended, or its disk is nearly full. The cause is then printed. */
MUST_USE bool kept_topic_has_failed(struct kept_topic *k);

/* Stops the broker, checks its files, and moves them to k->path. False: the cause is printed. */
MUST_USE bool kept_topic_seal(struct kept_topic *k);

/*
 * Deletes an unsealed copy. Prints where the sealed one is, and those of interrupted restores of the topic.
 * is_restored: the restore has succeeded, so that none counts as interrupted any more.
 */
void kept_topic_finish(struct kept_topic *k, bool is_restored);

/* Returns 0, or prints an error and returns an exit code if the directory is such a copy. */
MUST_USE int kept_topic_refuse(const char *directory);
#endif
