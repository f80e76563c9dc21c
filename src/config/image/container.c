#include "config/image/container.h"

#include <stdlib.h>

#include "config/text.h"

#define KAFKA_DEFAULTS_MAX 2 /* Kafka's two lists of listeners */

enum status container_init(struct container *c, const struct image_call *call, struct image_plan *plan) {
    *c = (struct container){.call = call, .plan = plan};
    *plan = (struct image_plan){.environment = call->environment};
    arena_init(&plan->arena, NULL, 0, SIZE_MAX);

    while (call->environment[c->variables_count])
        c->variables_count++;
    c->variables_max = c->variables_count + CONFIG_COUNT + KAFKA_DEFAULTS_MAX;

    char **copy = arena_take_array(&plan->arena, char *, c->variables_max + 1);
    if (!copy)
        return ST_NO_MEMORY;
    plan->environment = memcpy(copy, call->environment, (size_t)c->variables_count * sizeof *copy);
    return ST_OK;
}

const char *container_text(struct container *c, struct str allocated) {
    c->lacks_memory |= allocated.len < 0;
    return allocated.len < 0 ? "" : allocated.ptr;
}

const char *const *container_split(struct container *c, const char *text, const char *separators) {
    static const char *const none[] = {NULL};
    char *rest = (char *)container_printf(c, "%s", text);
    const char **parts = arena_take_array(&c->plan->arena, const char *, strlen(text) / 2 + 2);
    c->lacks_memory |= !parts;
    if (!parts)
        return none;

    for (const char **next = parts; rest;) {
        const char *part = strsep(&rest, separators);
        if (part[0])
            *next++ = part;
    }
    return parts;
}

/* The variable's entry, or the NULL at the end. */
static char **entry_find(const struct container *c, const char *name) {
    const size_t len = strlen(name);
    char **entry = c->plan->environment;
    while (*entry && (strncmp(*entry, name, len) != 0 || (*entry)[len] != '='))
        entry++;
    return entry;
}

const char *container_get(const struct container *c, const char *name) {
    const char *entry = *entry_find(c, name);
    return entry ? entry + strlen(name) + 1 : NULL;
}

const char *container_value(struct container *c, const char *name) {
    const char *value = container_get(c, name);
    return value ? container_text(c, arena_text(&c->plan->arena, text_clean(str_of(value)))) : "";
}

int64_t container_number(struct container *c, const char *name) {
    char *end;
    const int64_t number = strtoll(container_value(c, name), &end, 10);
    return *end ? 0 : number;
}

void container_set(struct container *c, const char *name, const char *value) {
    char **all = c->plan->environment;
    for (char **entry; *(entry = entry_find(c, name)); all[c->variables_count] = NULL)
        *entry = all[--c->variables_count];

    const char *entry = value ? container_printf(c, "%s=%s", name, value) : "";
    if (entry[0]) {
        assert(c->variables_count < c->variables_max);
        all[c->variables_count++] = (char *)entry;
    }
}

static bool any_begins_with(char *const *texts, const char *prefix) {
    while (*texts && !str_begins_with(str_of(*texts), str_of(prefix)))
        texts++;
    return *texts != NULL;
}

bool container_has_prefix(const struct container *c, const char *prefix) {
    return any_begins_with(c->plan->environment, prefix);
}

bool container_has_option(const struct container *c, const char *prefix) {
    return any_begins_with(c->call->argv + 1, prefix);
}

void container_replace_wildcards(struct container *c, const char *name, const char *host) {
    const char *value = container_get(c, name), *rest = value, *done = "";
    if (!value || strlen(value) >= CONFIG_LISTENERS_BYTES)
        return;

    for (const char *at; (at = strstr(rest, "0.0.0.0:")); rest = strchr(at, ':'))
        done = container_printf(c, "%s%.*s%s", done, (int)(at - rest), rest,
                                at == value || at[-1] == '/' ? host : "0.0.0.0");
    container_set(c, name, container_printf(c, "%s%s", done, rest));
}
