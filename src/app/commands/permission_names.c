/* The names are those of the BOOL rows in iggy/commands/users.def. */
#include "app/commands/permission_names.h"

#include "app/commands/commands.h"
#include "config/config_impl.h"

#define INDENT "       " /* as wide as the column ID of users list */

static int check_name(struct str typed) {
    const struct iggy_schema *schema = iggy_permissions_schema();
    struct name_search search;
    name_search_init(&search, typed);

    for (const struct iggy_field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (f->kind != IK_BOOL)
            continue;
        if (str_equal(typed, str_of(f->name)))
            return 0;
        name_search_offer(&search, f->name);
    }

    if (search.nearest)
        return commands_fail(EXIT_USAGE, "unknown permission \"%.*s\"; did you mean %s?", typed.len,
                             typed.ptr, search.nearest);
    return commands_fail(EXIT_USAGE, "unknown permission \"%.*s\"; users grant --help lists the names",
                         typed.len, typed.ptr);
}

int permission_names_check(const char *list) {
    struct str rest = str_of(list), name;
    int code = 0;

    while (!code && str_next_part(&rest, ',', &name))
        code = check_name(str_trimmed(name));
    return code;
}

void permission_names_apply(const char *list, bool is_granted, struct iggy_permissions *p) {
    const struct iggy_schema *schema = iggy_permissions_schema();

    for (const struct iggy_field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (!str_list_has(str_of(list), str_of(f->name)))
            continue;

        assert(f->kind == IK_BOOL);
        *(bool *)((char *)p + f->offset) = is_granted;
    }
}

/* Prints a line with the permissions in a struct of this schema. False: it has none, and gets no line. */
static bool print_scope(const char *scope, const struct iggy_schema *schema, const void *granted) {
    bool has_any = false;

    for (const struct iggy_field *f = schema->fields; f < schema->fields + schema->field_count; f++) {
        if (f->kind != IK_BOOL || !*(const bool *)((const char *)granted + f->offset))
            continue;

        if (has_any)
            printf(",%s", f->name);
        else
            printf(INDENT "%s: %s", scope, f->name);
        has_any = true;
    }

    if (has_any)
        putchar('\n');
    return has_any;
}

void permission_names_print(const struct iggy_permissions *p) {
    if (!p) {
        puts(INDENT "global: all");
        return;
    }

    char scope[sizeof "stream 4294967295, topic 4294967295"];
    if (!print_scope("global", iggy_permissions_schema(), p))
        puts(INDENT "global: none");

    for (uint32_t i = 0; i < p->streams_count; i++) {
        const struct iggy_stream_permissions *stream = &p->streams[i];
        snprintf(scope, sizeof scope, "stream %u", stream->stream_id);
        print_scope(scope, iggy_stream_permissions_schema(), stream);

        for (uint32_t k = 0; k < stream->topics_count; k++) {
            snprintf(scope, sizeof scope, "stream %u, topic %u", stream->stream_id,
                     stream->topics[k].topic_id);
            print_scope(scope, iggy_topic_permissions_schema(), &stream->topics[k]);
        }
    }
}
