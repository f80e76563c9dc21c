#include "store/file_kinds.h"

#include "testing/test.h"

TEST(each_kind_of_file_keeps_its_name_and_has_a_rule_for_backups) {
    static const struct {
        const char *name;
        int64_t number;
    } files[FILE_KINDS_COUNT] = {
        [SEGMENT_LOG] = {"00000000000000000090.log", 0},
        [SEGMENT_INDEX] = {"00000000000000000090.idx", 0},
        [SEGMENT_NEW] = {"00000000000000000090.log.new", 0},
        [SEGMENT_MERGE] = {"00000000000000000090.merge", 0},
        [PARTITION_START] = {"00000000000000000090.start", 0},
        [PARTITION_EPOCH] = {"00000000000000000090.epoch-3", 3},
        [PARTITION_CLEAN] = {"00000000000000000090-1700000000000.clean", 1700000000000},
        [PARTITION_STATE] = {"00000000000000000090.producers", 0},
        [PARTITION_STATE_NEW] = {"00000000000000000090.producers.new", 0},
    };

    for (enum file_kind kind = 0; kind < FILE_KINDS_COUNT; kind++) {
        char path[PARTITION_PATH_BYTES];
        struct file_name found;
        CHECK(files[kind].name && file_name_read(files[kind].name, &found));
        CHECK(found.kind == kind && found.offset == 90 && found.number == files[kind].number);

        file_name_path("f", found, path);
        CHECK_TEXT(path + 2, files[kind].name);
        CHECK(file_kind_backup(kind) >= BACKUP_OMITS);
    }
}

TEST(names_that_the_store_does_not_write_have_no_kind) {
    static const char *const names[] = {
        "",
        "90.log",
        "00000000000000000090",
        "00000000000000000090.log~",
        "000000000000000000090.log",
        "99999999999999999999.log",
        "00000000000000000090.epoch-",
        "00000000000000000090.epoch-03",
        "00000000000000000090-99999999999999999999.clean",
    };

    for (size_t i = 0; i < COUNT_OF(names); i++) {
        struct file_name found;
        CHECK(!file_name_read(names[i], &found));
    }
}
