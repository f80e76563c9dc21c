/* The input as a corrupt segment, as corrupt committed offsets, and as changes to the pages of a catalog. */
#include <sys/mman.h>

#include "base/le.h"
#include "base/mem.h"
#include "store/catalog/catalog_salvage.h"
#include "store/inspect/catalog_mend.h"
#include "store/inspect/offsets_seed.h"
#include "store/inspect/segment_salvage.h"

#define CHANGE_BYTES 4 /* a position, and the new byte */
#define CHANGES_MAX  64

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void read_as_segment(int fd) {
    struct segment_salvage s = {.fd = fd, .offsets_end = UINT32_MAX};
    struct salvaged_batch b;
    ASSERT_ALWAYS(!file_size(fd, &s.size_bytes) && !segment_salvage_run(&s));

    for (int64_t offset = 0;; offset = batch_next_offset(&b.header)) {
        ASSERT_ALWAYS(!segment_salvage_read(&s, offset, &b));
        if (!b.payload)
            break;
        ASSERT_ALWAYS(b.header.base_offset >= offset && batch_payload_is_good(&b.header, b.payload));
    }
    segment_salvage_release(&s);
}

static enum status take_change(void *, const struct offsets_change *change) {
    ASSERT_ALWAYS(change->is_removal || change->set.owner.len > 0);
    return ST_OK;
}

static void read_as_offsets(int fd) {
    struct offsets_file file = {.fd = fd};
    struct offsets_salvage s = {.valid.apply = take_change, .unchecked.apply = take_change};
    const enum status st = offsets_seed_find(&file);
    ASSERT_ALWAYS(st == ST_INVALID || (!st && !offsets_file_salvage(&file, &s)));
}

static bool accepts_user(const struct store_user *user) {
    return user != NULL;
}

static bool accepts_acl(const struct acl *acl) {
    return acl != NULL;
}

/* Any image must give a catalog that passes the checks of a start. */
static void salvage_catalog(struct file_image image, struct catalog_snapshot *out) {
    static const struct store_repair rules = {
        .stream = "kafka", .accepts_user = accepts_user, .accepts_acl = accepts_acl};
    char name[CATALOG_NAME_BYTES];
    struct catalog_salvage s = {.image = image, .witnessed_count = 1};
    bool has_users = false;

    ASSERT_ALWAYS(!catalog_salvage_run(&s));
    ASSERT_ALWAYS(!catalog_adopt(s.catalog, (struct topic_number){1, 1}, 1, name));
    ASSERT_ALWAYS(!catalog_mend(s.catalog, &rules, s.may_lack_users, &has_users));
    ASSERT_ALWAYS(!catalog_seal_as(s.catalog, 1, out));
    catalog_close(s.catalog);
}

static void read_as_changes(const uint8_t *data, size_t size) {
    struct catalog_snapshot changed, result;
    salvage_catalog((struct file_image){0}, &changed);
    for (size_t at = 0; at + CHANGE_BYTES <= size && at / CHANGE_BYTES < CHANGES_MAX; at += CHANGE_BYTES)
        changed.image.bytes[le_get(data + at, CHANGE_BYTES - 1) % changed.image.len] =
            data[at + CHANGE_BYTES - 1];

    salvage_catalog(changed.image, &result);
    catalog_snapshot_release(&result);
    catalog_snapshot_release(&changed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    int fd = memfd_create("input", MFD_CLOEXEC);
    ASSERT_ALWAYS(fd >= 0 && !file_write_flat(fd, data, size, 0));
    read_as_segment(fd);
    read_as_offsets(fd);
    file_close(&fd);

    read_as_changes(data, size);
    return 0;
}
