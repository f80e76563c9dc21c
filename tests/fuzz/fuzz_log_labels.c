/* Any bytes as the user headers of a message in a topic log. A label is read back as it was written. */
#include <string.h>

#include "backend/iggy/topic_log/labels.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct log_label label = label_read((struct bytes){data, (int32_t)size});
    if (label.kind == LABEL_NONE || label.kind == LABEL_UNKNOWN)
        return 0;

    uint8_t bytes[LABEL_BYTES_MAX];
    const struct log_label again = label_read((struct bytes){bytes, label_write(&label, bytes)});
    ASSERT_ALWAYS(again.kind == label.kind && again.nonce == label.nonce);
    ASSERT_ALWAYS(memcmp(&again.claim, &label.claim, sizeof label.claim) == 0);
    ASSERT_ALWAYS(memcmp(&again.checkpoint, &label.checkpoint, sizeof label.checkpoint) == 0);
    return 0;
}
