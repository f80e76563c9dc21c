#include "cli/import/refused_parts.h"

#include "base/mem.h"
#include "cli/import/survey.h"

struct refused_part {
    struct refused_part *next;
    rd_kafka_resp_err_t error;
    int32_t index;
    char topic[];
};

void refused_parts_add(struct import_job *job, const struct import_part *p, rd_kafka_resp_err_t error) {
    assert(error);
    for (const struct refused_part *known = job->refused; known; known = known->next)
        if (known->index == p->index && strcmp(known->topic, p->topic->name) == 0)
            return;

    const size_t name_bytes = strlen(p->topic->name) + 1;
    struct refused_part *refused = needed(mem_take(sizeof *refused + name_bytes));
    *refused = (struct refused_part){job->refused, error, p->index};
    memcpy(refused->topic, p->topic->name, name_bytes);

    job->refused = refused;
    job->other_progress++;
}

static const char *advice_for(rd_kafka_resp_err_t error) {
    if (error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE)
        return "Raise the target's limit (in front of Iggy: first its message_bus.max_message_size, then "
               "IGGY_KAFKA_IGGY_MAX_MESSAGE_SIZE)";
    if (error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE)
        return "Raise its segment.bytes on the target";
    return "Remove the cause, or name the topic in --exclude-topics";
}

void refused_parts_apply(struct import_run *r) {
    for (const struct refused_part *refused = r->job->refused; refused; refused = refused->next) {
        struct import_part *p = survey_find_part(r, refused->topic, refused->index);
        const rd_kafka_resp_err_t error = refused->error;
        if (!p || !part_is_behind(p))
            continue;

        if (!side_error_is_final(error))
            run_defer_part(r, p,
                           "the target takes no records. It may be down, or its disk full; see its log");
        else if (error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
                 error == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
            run_stop_topic(r, p->topic,
                           "the target refuses its records: %s. The user needs the permission Write",
                           rd_kafka_err2str(error));
        else
            run_stop_part(r, p,
                          "the target refuses its records: %s, in the batch from offset %" PRId64
                          " of the source. %s, and run this command again",
                          rd_kafka_err2str(error), part_next(p), advice_for(error));
    }
}

void refused_parts_expire(struct import_job *job) {
    for (struct refused_part **link = &job->refused; *link;) {
        struct refused_part *refused = *link;
        if (side_error_is_final(refused->error)) {
            link = &refused->next;
        } else {
            *link = refused->next;
            mem_free(refused);
        }
    }
}
