#include "cli/import/verify.h"

#include "cli/import/retention.h"

void verify_topics(struct import_run *r) {
    for (struct import_topic *t = r->topics; t < r->topics + r->topics_count; t++) {
        if (t->is_stopped)
            continue;

        if (t->target_parts_count < t->parts_count) {
            run_mark(r, &t->row, ROW_BEHIND, "topic %s: the target is behind: it has %d of the %d partitions",
                     t->name, (int)t->target_parts_count, (int)t->parts_count);
            topic_skip(t);
            continue;
        }

        if (t->saved.aside)
            run_mark(r, &t->row, ROW_BEHIND,
                     "the topic %s still has the settings for the copy on the target. Run the import again",
                     t->name);
        retention_verify(r, t);
    }
}

void verify_ends(struct import_run *r) {
    for (struct import_part *p = r->parts; p < r->parts + r->parts_count; p++) {
        if (p->is_stopped)
            continue;

        if (p->open_end > p->later_end)
            run_mark(r, &p->row, ROW_BEHIND,
                     "topic %s, partition %d: a transaction is open on the source. The records behind its "
                     "first one are not copied",
                     p->topic->name, (int)p->index);
        if (p->first_missing != OFFSET_NONE) {
            run_mark(r, &p->row, ROW_BEHIND,
                     "topic %s, partition %d: the target is behind: it lacks offset %" PRId64
                     " of the source",
                     p->topic->name, (int)p->index, p->first_missing);
            p->is_stopped = true;
        }
    }
}
