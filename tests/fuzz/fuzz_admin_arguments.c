/* Each line of the input is one argument of the commands of src/cli/admin, and a value of each kind. */
#include "cli/admin/arguments.h"
#include "cli/admin/values.h"
#include "cli/client/name_pattern.h"
#include "cli/client/option_values.h"

#define INPUT_BYTES_MAX 1024

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* A translation escapes the dots of names, so the checks compare texts without such escapes. */
static const char *with_plain_dots(struct arena *a, const char *text) {
    char *plain = arena_take_array(a, char, strlen(text) + 1), *to = plain;
    ASSERT_ALWAYS(plain);
    for (; *text; text++)
        if (text[0] != '\\' || text[1] != '.')
            *to++ = *text;
    *to = '\0';
    return plain;
}

static bool is_kept(struct arena *a, const struct name_pattern *p, const char *word) {
    return strcmp(with_plain_dots(a, p->text), with_plain_dots(a, word)) == 0;
}

/* Without regcomp, which needs gigabytes for some short patterns. */
static void translate_pattern(struct arena *a, const char *word) {
    struct name_pattern p;
    if (!name_pattern_translate(a, word, PATTERN_KAFKA, &p))
        ASSERT_ALWAYS(!strpbrk(with_plain_dots(a, p.text), "\\, ") &&
                      (strchr(word, '[') || !strstr(p.text, "**")));

    const bool has_digit_escape = strcasestr(word, "\\d");
    ASSERT_ALWAYS((!name_pattern_translate(a, word, PATTERN_POSIX, &p) && is_kept(a, &p, word)) ||
                  has_digit_escape);

    if (!name_pattern_translate(a, word, PATTERN_POSIX_OR_LIST, &p))
        ASSERT_ALWAYS(is_kept(a, &p, word) || has_digit_escape || strchr(word, ','));
}

static void parse_settings(struct arena *a, const char *word) {
    struct setting_list list;
    if (!admin_parse_settings(a, word, &list))
        return;

    ASSERT_ALWAYS(list.count > 0);
    for (const struct backend_setting *s = list.items; s < list.items + list.count; s++) {
        ASSERT_ALWAYS(strstr(word, s->key.ptr) && setting_value(list, s->key).ptr == s->value.ptr);
        ASSERT_ALWAYS(strcspn(s->value.ptr, strchr(word, ']') ? "[]" : "[],=") == (size_t)s->value.len);
    }
}

static void parse_value(struct arena *a, char *word) {
    int64_t number = 0;
    ASSERT_ALWAYS(!admin_parse_datetime(word, &number) || number >= 0);
    ASSERT_ALWAYS(!admin_parse_duration(word, &number) || number >= 0);
    ASSERT_ALWAYS(!option_parse_number(word, 1, 9, &number) || (number >= 1 && number <= 9));

    const char *addresses = option_parse_addresses(a, word);
    ASSERT_ALWAYS(!addresses || !strchr(addresses, '/'));
    translate_pattern(a, word);
    parse_settings(a, word);

    struct planned_offset planned;
    ASSERT_ALWAYS(!admin_parse_plan_line(word, &planned) ||
                  (planned.topic && planned.partition >= 0 && planned.offset >= 0));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    char text[INPUT_BYTES_MAX + 1] = "", *rest = text, *words[INPUT_BYTES_MAX + 2] = {0};
    if (size == 0 || size > INPUT_BYTES_MAX)
        return 0;

    memcpy(text, data, size);
    for (int i = 0; rest; i++)
        words[i] = strsep(&rest, "\n");

    struct arena a;
    struct admin_arguments args;
    arena_init(&a, NULL, 0, SIZE_MAX);
    ASSERT_ALWAYS(admin_arguments_read(&a, "topics", words, &args) ||
                  (args.action && args.action != DO_RESET));
    ASSERT_ALWAYS(admin_arguments_read(&a, "groups", words, &args) ||
                  (args.action && args.action != DO_CREATE));
    ASSERT_ALWAYS(admin_arguments_read(&a, "configs", words, &args) || args.action == DO_DESCRIBE ||
                  args.action == DO_ALTER);
    ASSERT_ALWAYS(admin_arguments_read(&a, "acls", words, &args) || args.action == DO_LIST ||
                  args.action == DO_CREATE || args.action == DO_DELETE);
    ASSERT_ALWAYS(admin_arguments_read(&a, "produce", words, &args) || !args.value[ARG_TIMEOUT]);
    ASSERT_ALWAYS(admin_arguments_read(&a, "consume", words, &args) || !args.value[ARG_LINGER]);

    for (char **word = words; *word; word++)
        parse_value(&a, *word);
    arena_release(&a);
    return 0;
}
