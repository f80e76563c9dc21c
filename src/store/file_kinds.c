#include "store/file_kinds.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define OFFSET_DIGITS 20
#define ENDING_BYTES  40

/* A name is the offset, the infix and the number if the kind has them, and the suffix. */
static const struct {
    const char *infix, *suffix;
    enum file_backup backup;
} kinds[] = {
    [SEGMENT_LOG] = {NULL, ".log", BACKUP_BUILDS},
    [SEGMENT_INDEX] = {NULL, ".idx", BACKUP_BUILDS},
    [SEGMENT_NEW] = {NULL, ".log.new", BACKUP_OMITS},
    [SEGMENT_MERGE] = {NULL, ".merge", BACKUP_OMITS},
    [PARTITION_START] = {NULL, ".start", BACKUP_BUILDS},
    [PARTITION_EPOCH] = {".epoch-", "", BACKUP_COPIES},
    [PARTITION_CLEAN] = {"-", ".clean", BACKUP_COPIES},
    [PARTITION_STATE] = {NULL, ".producers", BACKUP_COPIES},
    [PARTITION_STATE_NEW] = {NULL, ".producers.new", BACKUP_OMITS},
};
static_assert(COUNT_OF(kinds) == FILE_KINDS_COUNT, "each kind has a row");

/* What follows the offset. */
static void ending_of(struct file_name name, char out[ENDING_BYTES]) {
    const char *infix = kinds[name.kind].infix, *suffix = kinds[name.kind].suffix;
    if (infix)
        snprintf(out, ENDING_BYTES, "%s%" PRId64 "%s", infix, name.number, suffix);
    else
        snprintf(out, ENDING_BYTES, "%s", suffix);
}

bool file_name_read(const char *name, struct file_name *out) {
    if (strspn(name, "0123456789") != OFFSET_DIGITS)
        return false;
    errno = 0;
    const int64_t offset = strtoll(name, NULL, 10);
    if (errno)
        return false;

    const char *ending = name + OFFSET_DIGITS;
    for (enum file_kind kind = 0; kind < FILE_KINDS_COUNT; kind++) {
        char expected[ENDING_BYTES];
        const char *infix = kinds[kind].infix;
        const bool has_number = infix && strncmp(ending, infix, strlen(infix)) == 0;
        const struct file_name found = {kind, offset,
                                        has_number ? strtoll(ending + strlen(infix), NULL, 10) : 0};

        ending_of(found, expected);
        if (strcmp(ending, expected) == 0) {
            *out = found;
            return true;
        }
    }
    return false;
}

int64_t file_name_offset(const char *name, enum file_kind kind) {
    struct file_name found;
    return file_name_read(name, &found) && found.kind == kind ? found.offset : -1;
}

void file_name_path(const char *folder, struct file_name name, char out[PARTITION_PATH_BYTES]) {
    char ending[ENDING_BYTES];
    assert(name.offset >= 0 && (name.number == 0 || kinds[name.kind].infix));

    ending_of(name, ending);
    snprintf(out, PARTITION_PATH_BYTES, "%s/%020" PRId64 "%s", folder, name.offset, ending);
}

enum file_backup file_kind_backup(enum file_kind kind) {
    return kinds[kind].backup;
}
