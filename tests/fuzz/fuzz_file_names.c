/* The names in a partition's folder: a name that is accepted is the one that the store would write. */
#include <limits.h>

#include "store/file_kinds.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char name[NAME_MAX + 1] = "", path[PARTITION_PATH_BYTES];
    struct file_name found;
    memcpy(name, data, size < NAME_MAX ? size : NAME_MAX);
    if (!file_name_read(name, &found))
        return 0;

    file_name_path("", found, path);
    ASSERT_ALWAYS(strcmp(path + 1, name) == 0 && file_name_offset(name, found.kind) == found.offset);
    return 0;
}
