#include "backend/iggy/topic_log/labels.h"

#include "testing/test.h"

enum { KIND_AT = 13, LENGTH_AT = 9 };

TEST(a_label_has_its_stored_bytes) {
    uint8_t bytes[LABEL_BYTES_MAX];
    CHECK_EQ(label_write(&(struct log_label){.kind = LABEL_COPY}, bytes), KIND_AT + 1);
    CHECK_MEM(bytes, "\2\3\0\0\0log\1\1\0\0\0\3", KIND_AT + 1);

    const struct log_label checkpoint = {LABEL_CHECKPOINT, 1, {2, 3, 4, 5, 6}, {7, 8, 9, 10, 11}};
    CHECK_EQ(label_write(&checkpoint, bytes), KIND_AT + 1 + 11 * 8);
    CHECK_EQ(bytes[KIND_AT], 5);
    for (int i = 0; i < 11 * 8; i++)
        CHECK_EQ(bytes[KIND_AT + 1 + i], i % 8 == 0 ? 1 + i / 8 : 0);
}

TEST(no_cut_of_a_checkpoint_is_a_label) {
    uint8_t bytes[LABEL_BYTES_MAX];
    const int32_t len =
        label_write(&(struct log_label){.kind = LABEL_CHECKPOINT, .checkpoint.end = 1}, bytes);
    CHECK_EQ(label_read((struct bytes){bytes, len}).kind, LABEL_CHECKPOINT);
    for (int32_t cut = 0; cut < len; cut++)
        CHECK_EQ(label_read((struct bytes){bytes, cut}).kind, LABEL_NONE);

    for (int32_t cut = KIND_AT + 1; cut < len; cut++) {
        bytes[LENGTH_AT] = (uint8_t)(cut - KIND_AT);
        CHECK_EQ(label_read((struct bytes){bytes, cut}).kind, LABEL_UNKNOWN);
    }
}
