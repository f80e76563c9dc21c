#include "kafka/groups/committed.h"

#include <stdlib.h>

#include "base/search.h"
#include "kafka/errors.h"
#include "net/loop.h"

#define LOOKUP_BYTES_PER_NAME 128 /* of the request's arena, besides a copy of the name */

static void list_start(struct request *r, struct backend_groups *list, op_fn *done) {
    list->to_delete = STR_NULL;
    list->deadline_ms = loop_now_ms(r->loop) + GROUP_BACKEND_WAIT_MS;
    op_init(&list->op, r->loop, done);
    backend_groups(r->kafka->settings.backend, list);
}

void committed_groups_list(struct request *r, struct arena *a, struct backend_groups *list, op_fn *done) {
    *list = (struct backend_groups){.arena = a};
    list_start(r, list, done);
}

void committed_groups_find(struct request *r, const struct str *names, int32_t count,
                           struct backend_groups *list, op_fn *done) {
    r->arena.bytes_max += (size_t)count * LOOKUP_BYTES_PER_NAME + (size_t)r->frame_bytes;
    struct str *wanted = request_array(r, struct str, count);
    if (!wanted)
        return;

    size_t valid_count = 0;
    for (int32_t i = 0; i < count; i++)
        if (names[i].len > 0)
            wanted[valid_count++] = names[i];
    qsort(wanted, valid_count, sizeof *wanted, compare_str);

    *list = (struct backend_groups){.arena = &r->arena, .wanted = wanted};
    for (size_t i = 0; i < valid_count; i++)
        if (i == 0 || !str_equal(wanted[i - 1], wanted[i]))
            wanted[list->wanted_count++] = wanted[i];
    list_start(r, list, done);
}

bool committed_groups_have(const struct backend_groups *list, struct str group) {
    return search_find(&group, list->groups, (size_t)list->groups_count, sizeof group, compare_str);
}

int16_t committed_groups_error(const struct request *r, const struct backend_groups *list) {
    bool keeps_none = request_has_stub(r) || list->status == ST_UNSUPPORTED;
    return keeps_none ? KERR_NONE : kerr_of_offsets(list->status);
}
