#include "cli/import/verdict/table_json.h"

#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "cli/client/report.h"

/* Leaves out NULL. In a text that is not UTF-8, such as a group id, each byte beyond ASCII becomes '?'. */
static void print_text(const char *key, const char *text) {
    if (!text)
        return;

    const size_t len = strlen(text);
    const bool is_valid = utf8_is_valid(text, len);
    uint8_t *copy = memcpy(needed(mem_take(len + 1)), text, len + 1);
    for (size_t i = 0; !is_valid && i < len; i++)
        copy[i] = copy[i] < 0x80 ? copy[i] : '?';

    json_t *value = needed(json_string((const char *)copy));
    printf(", \"%s\": ", key);
    json_dumpf(value, stdout, JSON_ENCODE_ANY);
    json_decref(value);
    mem_free(copy);
}

static void print_number(const char *key, int64_t number) {
    printf(", \"%s\": %" PRId64, key, number);
}

static void print_row(enum import_mode mode, const struct verdict_row *row) {
    printf("{\"kind\": \"%s\"", verdict_kind_word(row->kind));
    print_text("name", row->name);
    if (row->kind == ROW_PARTITION)
        print_number("partition", row->partition);
    print_text("state", verdict_state_word(row->state));

    if (row->kind == ROW_PARTITION)
        print_number("lag", row->lag);
    if (row->kind == ROW_TOPIC && row->state != ROW_EXCLUDED && mode == IMPORT_DRY_RUN)
        print_number("target_bytes", row->target_bytes);
    print_text("reason", row->reason);
    print_text("accepted", row->accepted);
    putchar('}');
}

void table_json_print(const struct verdict_table *table, const struct import_verdict *verdict) {
    printf("{\"verdict\": \"%s\"", verdict->word);
    print_number("exit_code", verdict->exit_code);
    print_number("lag", verdict->lag);
    print_text("summary", verdict->last_line);
    print_number("records_copied", table->copied_count);
    print_number("records_compared", table->compared_count);

    printf(", \"rows\": [");
    for (int32_t i = 0; i < table->rows_count; i++) {
        printf("%s\n  ", i > 0 ? "," : "");
        print_row(table->mode, &table->rows[i]);
    }
    puts("\n]}");
}
