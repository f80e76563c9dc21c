#include "cli/client/properties_variables.h"

#include "base/mem.h"
#include "cli/client/report.h"

#define NAME_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_.-"

static const char *provider_key(struct arena *a, const char *provider, const char *suffix) {
    return needed((char *)arena_printf(a, "config.providers.%s.%s", provider, suffix).ptr);
}

/* The replacement of ${provider:name}. NULL: there is none, and the result may get a problem or a note. */
static const char *look_up(struct arena *a, const struct properties_context *context, struct setting_list all,
                           const char *provider, const char *name, struct resolved_value *result) {
    const struct str providers = setting_value(all, STR("config.providers"));
    name += *name == ':'; /* an empty path */

    /* The text can be a part of a password, so the note does not quote it. */
    if (providers.len < 0) {
        const char *value = strcmp(provider, "env") == 0 ? context->variable(name, NULL) : NULL;
        if (!value && str_list_has(STR("env, file, dir, directory"), str_of(provider)))
            result->note = "its ${...} is used as it stands, because it names no variable of the environment "
                           "that is set";
        return value;
    }
    if (!*provider || !str_list_has(providers, str_of(provider)))
        return NULL;

    if (!properties_value_has(all, provider_key(a, provider, "class"), ".EnvVarConfigProvider")) {
        result->problem = "of config.providers, only the class EnvVarConfigProvider is supported; use that "
                          "class, or write the value itself into the file";
        return NULL;
    }
    if (!*name || name[strspn(name, NAME_LETTERS)]) {
        result->problem = "a variable has the form ${env:NAME}, without a path or a default";
        return NULL;
    }

    const struct str allowlist =
        setting_value(all, str_of(provider_key(a, provider, "param.allowlist.pattern")));
    const char *value = context->variable(name, allowlist.ptr);
    if (value)
        return value;

    const char *cause =
        context->variable(name, NULL)
            ? "does not match allowlist.pattern, read as an extended regular expression of POSIX"
            : "is not set; export it";
    result->problem = needed((char *)arena_printf(a, "the variable %s %s", name, cause).ptr);
    return NULL;
}

struct resolved_value properties_resolve(struct arena *a, const struct properties_context *context,
                                         struct setting_list all, struct str value) {
    assert(value.len >= 0 && value.ptr[value.len] == '\0');
    struct resolved_value result = {.value = value};
    if (!strstr(value.ptr, "${"))
        return result;

    char *text = needed(mem_take((size_t)value.len + PROPERTIES_BYTES_MAX + 1)), *out = text;
    size_t replacements_bytes = 0;
    const char *rest = value.ptr;
    while (!result.problem) {
        const char *begin = strstr(rest, "${"), *end = begin ? strchr(begin, '}') : NULL;
        if (!end)
            break;

        char *name = needed((char *)arena_text(a, (struct str){begin + 2, (int32_t)(end - begin - 2)}).ptr);
        const char *provider = strsep(&name, ":");
        const char *replacement = name ? look_up(a, context, all, provider, name, &result) : NULL;
        replacements_bytes += replacement ? strlen(replacement) : 0;

        if (replacements_bytes > PROPERTIES_BYTES_MAX)
            result.problem = "its variables have more than 1 MiB";
        else if (replacement)
            out = stpcpy(mempcpy(out, rest, (size_t)(begin - rest)), replacement);
        else
            out = mempcpy(out, rest, (size_t)(end + 1 - rest));
        rest = end + 1;
    }
    out = stpcpy(out, rest);

    /* Kafka trims afterwards, which removes a line break at the end of a variable. */
    const struct str trimmed = str_trimmed((struct str){text, (int32_t)(out - text)});
    result.value = str_of(needed((char *)arena_text(a, trimmed).ptr));
    mem_free(text);
    return result;
}
