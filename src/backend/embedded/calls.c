/* What the calls of backend.h share: jobs in the work pool, the topics of parts, and walking over all partitions. */
#include "backend/embedded/embedded_impl.h"
#include "base/mem.h"

struct embedded_job {
    struct work work;
    struct embedded *backend;
    void (*run)(struct embedded *b, void *call);
    struct op *call;
};

static void job_run(struct work *w) {
    struct embedded_job *job = container_of(w, struct embedded_job, work);
    struct op *call = job->call;
    job->run(job->backend, call);
    mem_free(job);
    op_complete(call, ST_OK);
}

void job_start(enum work_kind kind, struct backend *b, void *call,
               void (*run)(struct embedded *b, void *call)) {
    op_start(call, NULL);
    struct embedded_job *job = mem_take_zeroed(1, sizeof *job);
    if (!job) {
        run(embedded_of(b), call);
        op_complete(call, ST_OK);
        return;
    }
    *job = (struct embedded_job){.backend = embedded_of(b), .run = run, .call = call};
    work_submit(kind, &job->work, job_run);
}

struct str embedded_stream(struct backend *b) {
    return embedded_of(b)->stream;
}

uint32_t embedded_stream_id(struct backend *backend) {
    struct embedded *b = embedded_of(backend);
    struct stream_info stream;
    return store_stream_by_name(b->store, b->stream, &stream) ? stream.id : BACKEND_NO_STREAM;
}

bool topic_is_kafkas(struct embedded *b, const struct topic *t) {
    return topic_info(t)->stream_id == embedded_stream_id(&b->base);
}

enum status topic_may(struct embedded *b, const struct access_user *user, enum user_action action,
                      const struct topic *t) {
    if (!user)
        return ST_OK;

    /* An id can name a topic of another stream, for which no ACL holds. */
    const struct topic_info *info = topic_info(t);
    struct str name = topic_is_kafkas(b, t) ? info->name_str : STR_NULL;
    return access_ask(user, &(struct question){action, info->stream_id, info->topic_id, name});
}

enum status missing_topic_may(struct embedded *b, const struct access_user *user, enum user_action action,
                              struct str name) {
    return access_ask(user, &(struct question){action, embedded_stream_id(&b->base), ACCESS_NO_TOPIC, name});
}

struct topic *part_topic(struct embedded *b, const struct access_user *user, enum user_action action,
                         void *part, struct partition **partition_out) {
    struct backend_part *p = part;
    bool by_id = p->topic.len < 0;
    struct topic *t =
        by_id ? store_topic_by_id(b->store, &p->id) : store_topic_find(b->store, b->stream, p->topic);
    if (t)
        p->status = topic_may(b, user, action, t);
    else
        p->status = by_id ? ST_UNKNOWN_ID : missing_topic_may(b, user, action, p->topic);
    if (!p->status && partition_out)
        *partition_out = t ? topic_partition(t, p->partition) : NULL;
    if (!p->status && (!t || (partition_out && !*partition_out)))
        p->status = ST_NOT_FOUND;
    if (!p->status)
        return t;
    topic_unref(t);
    return NULL;
}

bool part_needs_opening(struct embedded *b, const void *part) {
    struct backend_part copy;
    struct partition *p;
    memcpy(&copy, part, sizeof copy);

    struct topic *t = copy.status ? NULL : part_topic(b, NULL, ACTION_DESCRIBE_TOPIC, &copy, &p);
    const bool needs_opening = t && !partition_is_open(p);
    topic_unref(t);
    return needs_opening;
}

void change_topics(struct embedded *b, const struct access_user *user, enum user_action action, void *call,
                   void *parts, int32_t count, size_t part_bytes, topic_change *change) {
    for (int32_t i = 0; i < count; i++) {
        struct backend_part *part = (void *)((char *)parts + (size_t)i * part_bytes);
        struct topic *t = part->status ? NULL : part_topic(b, user, action, part, NULL);
        if (t)
            part->status = change(b, t, call, part);
        topic_unref(t);
    }
}

void each_partition(struct embedded *b,
                    void (*fn)(struct embedded *b, struct topic *t, struct partition *p, void *user),
                    void *user) {
    struct topic **topics;
    int32_t count;
    if (store_topics_in(b->store, UINT32_MAX, &topics, &count))
        return;
    for (int32_t i = 0; i < count; i++) {
        for (int32_t k = 0; k < topic_partitions_count(topics[i]); k++) {
            struct partition *p = topic_partition(topics[i], k);
            if (p) /* otherwise it was removed in the meantime */
                fn(b, topics[i], p, user);
        }
        topic_unref(topics[i]);
    }
    mem_free(topics);
}
