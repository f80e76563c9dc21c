#include "cli/admin/arguments.h"

#include <stdlib.h>

#include "cli/client/report.h"

#define MISTAKE(a, ...) ((const char *)needed((char *)arena_printf(a, __VA_ARGS__).ptr))

static const struct {
    const char *command, *name, *value;
    int actions;
} options[ARGS_COUNT] = {
#define TOOL_OPTION(id, name, value, actions, help) {TOOL_COMMAND, name, value, actions},
#define TOOL_ALIAS(...)
#include "cli/admin/options/all.def"
};

static const struct {
    const char *command, *name;
    int option;
} spellings[] = {
#define TOOL_OPTION(id, name, ...) {TOOL_COMMAND, name, ARG_##id},
#define TOOL_ALIAS(id, name)       {TOOL_COMMAND, name, ARG_##id},
#include "cli/admin/options/all.def"
};

const char *admin_option_name(enum admin_option option) {
    return options[option].name;
}

int admin_arguments_count(const struct admin_arguments *args, enum admin_option first,
                          enum admin_option last) {
    int count = 0;
    for (enum admin_option i = first; i <= last; i++)
        count += args->value[i] != NULL;
    return count;
}

static int compare_names(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

void admin_names_sort(struct admin_names *names) {
    int kept = 0;
    qsort(names->items, (size_t)names->count, sizeof *names->items, compare_names);

    for (int i = 0; i < names->count; i++)
        if (kept == 0 || strcmp(names->items[kept - 1], names->items[i]) != 0)
            names->items[kept++] = names->items[i];
    names->count = kept;
}

/* Kafka's tools also take a name after a single dash. -1: unknown. */
static int find_option(const char *command, const char *word) {
    assert(word[0] == '-');
    word += word[1] == '-' ? 2 : 1;
    const struct str name = {word, (int32_t)strcspn(word, "=")};

    for (size_t i = 0; i < COUNT_OF(spellings); i++)
        if (str_equal(name, str_of(spellings[i].name + 2)) &&
            (!spellings[i].command || strcmp(spellings[i].command, command) == 0))
            return spellings[i].option;
    return -1;
}

static const char *take_action(struct arena *a, const char *command, struct admin_arguments *args) {
    const char *choices = NULL;
    int action = 0, given_count = 0;
    for (int i = 0; i < ARGS_COUNT; i++) {
        if (!(options[i].actions & IS_ACTION) || strcmp(options[i].command, command) != 0)
            continue;

        choices = choices ? MISTAKE(a, "%s, %s", choices, options[i].name) : options[i].name;
        action = args->value[i] ? i : action;
        given_count += args->value[i] != NULL;
    }

    args->action = DO_ANY;
    if (!choices)
        return NULL;
    if (given_count != 1)
        return MISTAKE(a, "give exactly one action: %s", choices);
    args->action = (enum admin_action)(options[action].actions & DO_ANY);

    if (args->value[ARG_CONFIG] && args->action != DO_CREATE)
        return MISTAKE(a, "--config cannot be used with %s. %s", options[action].name,
                       strchr(args->value[ARG_CONFIG], '=')
                           ? "Change a topic's settings with iggy-gateway-kafka configs --alter"
                           : ADMIN_NO_SETTINGS_FILE);

    for (int i = 0; i < ARGS_COUNT; i++)
        if (args->value[i] && !(options[i].actions & (int)args->action))
            return MISTAKE(a, "%s cannot be used with %s", options[i].name, options[action].name);

    /* Kafka's tools ignore such words, even in "--execute false". */
    if (args->has_stray_words && (args->action & (DO_DELETE | DO_RESET)))
        return "an argument belongs to no option";
    return NULL;
}

const char *admin_arguments_read(struct arena *a, const char *command, char *const *words,
                                 struct admin_arguments *out) {
    size_t words_count = 0;
    while (words[words_count])
        words_count++;
    *out = (struct admin_arguments){.given = NEEDED_ARRAY(a, struct admin_given, words_count + 1)};

    /* Scripts for the image's console tools may repeat any option, and give a value that begins with "--". */
    const bool is_lenient = strcmp(command, "produce") == 0 || strcmp(command, "consume") == 0;

    while (*words) {
        const char *word = *words++;
        if (word[0] != '-') {
            out->has_stray_words = true;
            continue;
        }

        const int i = find_option(command, word);
        if (i < 0 && find_option("topics", word) == ARG_CONFIG)
            return "the option --config is not supported. " ADMIN_NO_SETTINGS_FILE;
        if (i < 0)
            return MISTAKE(a, "the option %.*s is not supported", (int)strcspn(word, "= \t\r\n"), word);

        const char *form = options[i].value, *sign = strchr(word, '=');
        const bool takes_next =
            form && *words && (strncmp(*words, "--", 2) != 0 || (is_lenient && form[0] != '['));
        const char *value = sign ? sign + 1 : takes_next ? *words++ : "";
        if (form ? !value[0] && form[0] != '[' : sign != NULL)
            return MISTAKE(a, "%s %s value", options[i].name, form ? "needs a" : "takes no");
        if (out->value[i] && form && !strstr(form, "...") && !is_lenient)
            return MISTAKE(a, "%s is given twice", options[i].name);

        if (!out->values[i].items)
            out->values[i].items = NEEDED_ARRAY(a, const char *, words_count);
        out->value[i] = out->values[i].items[out->values[i].count++] = value;
        out->given[out->given_count++] = (struct admin_given){(enum admin_option)i, value};
    }
    return take_action(a, command, out);
}
