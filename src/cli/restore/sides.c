/* The sides and the jobs of a restore's two imports: the copy of the live topic, and the restore itself. */
#include "cli/client/client_file.h"
#include "cli/restore/plan.h"

struct import_side plan_broker_side(const struct restore_plan *p) {
    const struct import_side *s = &p->tool.side;
    return (struct import_side){.name = s->name,
                                .option = s->option,
                                .address = s->address,
                                .properties = s->properties,
                                .timeout_ms = s->timeout_ms,
                                .client_id = s->client_id};
}

void plan_private_side(struct restore_plan *p, const char *directory, struct import_side *out,
                       const char *name) {
    struct admin_tool *t = &p->tool;
    *out = (struct import_side){.name = name, .option = "--backup", .timeout_ms = t->side.timeout_ms};
    if (!client_file_read(&t->arena, out, TOOL_TEXT(t, "%s/" RESTORE_CLIENT_FILE, directory)))
        report_fatal("the %s can't be reached" UNCHANGED, name);
}

/* The import selects by patterns. As a pattern, a topic's name matches only that topic (name_pattern.h). */
static const struct name_pattern *pattern_of_name(struct restore_plan *p) {
    struct name_pattern *pattern = NEEDED_ARRAY(&p->tool.arena, struct name_pattern, 1);
    const char *refusal = name_pattern_compile(&p->tool.arena, p->name, PATTERN_POSIX, pattern);
    if (refusal || !name_pattern_matches(pattern, p->name))
        report_fatal("%s is no name of a topic" UNCHANGED, p->name);
    return pattern;
}

/* The plan has warned of the records that retention deletes during the copy, and of replaced times. */
void plan_prepare_import(struct restore_plan *p, struct import_job *job, const struct setting_list *settings,
                         const char *state_file) {
    job->mode = IMPORT_COPY;
    job->topics = job->accepted_gaps = job->replaced_times = pattern_of_name(p);
    job->restored_settings = settings;
    job->state_path = TOOL_TEXT(&p->tool, "%s/%s", p->scratch_path, state_file);

    const char *problem = state_open(job->state_path, STATE_WRITE, &job->state);
    if (problem)
        report_fatal("%s can't be written: %s. Name another directory in TMPDIR" UNCHANGED, job->state_path,
                     problem);
}
