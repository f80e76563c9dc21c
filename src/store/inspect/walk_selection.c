/* A walk that is limited to one topic, so that the corruption of another does not concern it. */
#include <stdio.h>

#include "base/mem.h"
#include "store/inspect/folder_walk.h"

static enum status find_literal_stream(void *selection, const struct catalog_stream *stream) {
    const struct store_selection *s = selection;
    return s->literal_stream && str_equal(stream->name, str_of(s->literal_stream)) ? ST_EXISTS : ST_OK;
}

struct topic_search {
    struct folder_walk *walk;
    const char *stream;
};

/* ST_EXISTS: this is the topic. */
static enum status find_topic(void *search, const struct catalog_topic *topic) {
    const struct topic_search *t = search;
    struct store_selection *s = t->walk->call->selection;
    if (!str_equal(topic->name, str_of(s->topic)))
        return ST_OK;

    catalog_snapshot_stream_name(&t->walk->catalog, topic->number.stream_id, s->other_stream,
                                 sizeof s->other_stream);
    t->walk->selected = topic->number;
    return strcmp(s->other_stream, t->stream) == 0 ? ST_EXISTS : ST_OK;
}

static enum status read_mark(const struct folder_walk *w) {
    struct store_setting *settings = NULL;
    int32_t count = 0;
    const enum status st = catalog_settings_get(w->catalog.catalog, w->selected, &settings, &count);

    for (int32_t i = 0; !st && i < count; i++)
        w->call->selection->keeps_all |= strcmp(settings[i].key, "server.keeps.all") == 0;
    mem_free(settings);
    return st;
}

static void forget_other_faults(struct folder_walk *w) {
    char own[WALK_FOLDER_BYTES];
    snprintf(own, sizeof own, "topics/%u/%u/", w->selected.stream_id, w->selected.topic_id);

    for (struct listed_file *file = w->list.files; file < w->list.files + w->list.count; file++)
        if (str_begins_with(str_of(file->path), STR("topics/")) &&
            !str_begins_with(str_of(file->path), str_of(own)))
            file->fault = LISTED_OK;
}

enum status walk_select(struct folder_walk *w) {
    struct store_selection *s = w->call->selection;
    if (!s)
        return ST_OK;
    assert(w->target);

    enum status st = catalog_each_stream(w->catalog.catalog, find_literal_stream, s);
    struct topic_search search = {w, st == ST_EXISTS ? s->literal_stream : s->stream};
    if (!st || st == ST_EXISTS)
        st = catalog_each_topic(w->catalog.catalog, find_topic, &search);

    s->is_missing = !st;
    if (s->is_missing)
        return ST_NOT_FOUND;
    if (st == ST_EXISTS)
        st = read_mark(w);

    if (!st && w->list.count > 0)
        forget_other_faults(w);
    return walk_failed(w, st, CATALOG_FILE);
}

bool walk_skips(const struct folder_walk *w, const struct catalog_topic *topic) {
    return w->call->selection && (topic->number.stream_id != w->selected.stream_id ||
                                  topic->number.topic_id != w->selected.topic_id);
}
