/*
 * The catalog of a data folder at one moment, in memory. A server holds SQLite's exclusive lock, so the files
 * are read directly. The start, `verify` and `backup` all check the catalog here. Calls block.
 */
#ifndef STORE_CATALOG_SNAPSHOT_H
#define STORE_CATALOG_SNAPSHOT_H

#include "store/catalog/catalog.h"
#include "store/catalog/catalog_wal.h"

struct catalog_snapshot {
    struct file_image image; /* catalog.db with the changes of its log, in the version that was found */
    struct catalog *catalog; /* owned; a checked and upgraded copy of the image */
    struct catalog_found found;
    bool is_synced;     /* the witness has all changes, so their syncs have succeeded */
    bool is_new;        /* with ST_CORRUPT: there is no catalog, and no sign that the folder ever had one */
    bool may_be_backup; /* if the folder is a backup, no server has run on it */
    bool has_gone_back; /* its second copy is newer, or it was copied from a backup into a used directory */
    bool
        is_wal_stale; /* catalog.db alone has all changes; its log is from an earlier copy, and was ignored */
    bool has_sum;     /* and CATALOG_SUM_FILE exists */
    char reason[CATALOG_REASON_BYTES]; /* after an error */
};

/*
 * Release *out also after an error. accepts_loss: check only that the catalog can be used, not that it is whole.
 * ST_CORRUPT; ST_AGAIN: the files change too often; as file_status.
 */
MUST_USE enum status catalog_snapshot_take(int dir_fd, bool accepts_loss, struct catalog_snapshot *out);
void catalog_snapshot_release(struct catalog_snapshot *s);

/* Open and check s->image, which must have a seal. ST_CORRUPT and ST_NO_MEMORY leave s->catalog NULL. */
MUST_USE enum status catalog_snapshot_open_sealed(struct catalog_snapshot *s);

/* The content of CATALOG_SUM_FILE for an image. */
#define CATALOG_SUM_BYTES 8
void catalog_snapshot_sum(const struct file_image *image, uint8_t out[CATALOG_SUM_BYTES]);

/* The number of a topic's partitions; -1: the topic does not exist. ST_NO_MEMORY. */
MUST_USE enum status catalog_snapshot_partitions(const struct catalog_snapshot *s, struct topic_number topic,
                                                 int32_t *count_out);

/* The same for the id of a topic, by a scan. -1 also after an error. */
int32_t catalog_snapshot_partitions_by_id(const struct catalog_snapshot *s, const struct uuid *id);

/* Write the name of a stream, cut to the room. The text is empty after an error. */
void catalog_snapshot_stream_name(const struct catalog_snapshot *s, uint32_t stream_id, char *out,
                                  size_t room);

/* The same for a topic. */
void catalog_snapshot_topic_name(const struct catalog_snapshot *s, struct topic_number topic, char *out,
                                 size_t room);
#endif
