/*
 *   offsets_store -> external_offsets -> [some were deleted: offsets_topic_commit] -> done
 *                 `-> offsets_topic_commit -> done
 *
 * With external groups, offset_metadata_commit runs these steps, and then stores the metadata.
 */
#include "backend/iggy/groups/external_offsets.h"
#include "backend/iggy/groups/group_offsets.h"
#include "backend/iggy/groups/offset_metadata.h"
#include "backend/iggy/groups/offsets_topic.h"
#include "base/logging.h"
#include "base/mem.h"

struct commit_job {
    struct bridge_loop *loop;
    struct backend_commit *call;
    struct external_offsets_call external;
    struct external_offset parts[];
};

int64_t group_changed_wall_ms(struct bridge_loop *l, struct str group) {
    return external_offsets_supported(l, group) ? INT64_MAX : offsets_topic_changed_wall_ms(l, group);
}

void commit_complete(struct backend_commit *call, enum status st) {
    PARTS_FAIL(call, st);
    for (int32_t i = 0; !call->is_copy && i < call->parts_count; i++) {
        st = call->parts[i].status;
        if (st != ST_REFUSED && st != ST_POLICY)
            continue;
        log_line_limited(/* D12-4: clients do not try again */
                         LOG_ERROR, "iggy", "a commit was refused for good", LSTR("group", call->group),
                         LTEXT("cause", st == ST_POLICY
                                            ? "the server's table of offsets is full: delete unused groups"
                                            : status_text(st)));
        break;
    }
    op_complete(&call->op, ST_OK);
}

static void commit_on_stored(struct op *op) {
    struct commit_job *job = container_of(op, struct commit_job, external.op);
    struct backend_commit *call = job->call;
    struct bridge_loop *l = job->loop;
    bool deleted = false;
    for (int32_t i = 0; i < call->parts_count; i++) {
        call->parts[i].status = job->parts[i].status;
        call->parts[i].id = job->parts[i].id;
        deleted |= !call->parts[i].status && call->parts[i].offset < 0;
    }
    mem_free(job);
    if (deleted)
        offsets_topic_commit(l, call, true);
    else
        commit_complete(call, ST_OK);
}

static void offsets_store(struct bridge_loop *l, struct backend_commit *call) {
    if (!external_offsets_supported(l, call->group)) {
        offsets_topic_commit(l, call, false);
        return;
    }
    struct commit_job *job =
        mem_take_zeroed(1, sizeof *job + (size_t)call->parts_count * sizeof job->parts[0]);
    if (!job) {
        commit_complete(call, ST_NO_MEMORY);
        return;
    }
    for (int32_t i = 0; i < call->parts_count; i++) {
        memcpy(&job->parts[i], &call->parts[i], sizeof(struct backend_part));
        job->parts[i].offset = call->parts[i].offset;
    }
    job->loop = l;
    job->call = call;
    job->external = (struct external_offsets_call){.user = call->user,
                                                   .group = call->group,
                                                   .is_patient = true,
                                                   .deadline_ms = call->deadline_ms,
                                                   .parts = job->parts,
                                                   .parts_count = call->parts_count};
    external_offsets_start(l, &job->external, commit_on_stored);
}

void iggy_commit_op(struct backend *backend, struct backend_commit *call) {
    struct bridge_loop *l = bridge_here(bridge_of(backend));
    op_start(&call->op, NULL);
    if (external_offsets_supported(l, STR_NULL))
        offset_metadata_commit(l, call, offsets_store);
    else
        offsets_store(l, call);
}
