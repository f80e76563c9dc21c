/* Each line of the input is one argument of the commands topics and groups, and a value of each kind. */
#include "cli/admin/arguments.h"
#include "cli/admin/values.h"

#define INPUT_BYTES_MAX 1024

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void parse_value(struct arena *a, char *word) {
    int64_t number = 0;
    admin_parse_datetime(word, &number);
    ASSERT_ALWAYS(!admin_parse_duration(word, &number) || number >= 0);

    const char *addresses = admin_parse_addresses(a, word), *pattern = admin_parse_pattern(a, word);
    ASSERT_ALWAYS(!addresses || !strchr(addresses, '/'));
    ASSERT_ALWAYS(!pattern || !strchr(pattern, '\\'));

    struct planned_offset planned;
    ASSERT_ALWAYS(!admin_parse_plan_line(word, &planned) || (planned.topic && planned.partition >= 0));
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

    for (char **word = words; *word; word++)
        parse_value(&a, *word);
    arena_release(&a);
    return 0;
}
