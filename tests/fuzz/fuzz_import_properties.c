/* The input is a file for --from-config or --to-config. */
#include "base/text_file.h"
#include "base/utf8.h"
#include "cli/client/properties.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* librdkafka gets terminated texts, and no key of a producer or a consumer. */
static void check_setting(struct backend_setting s) {
    ASSERT_ALWAYS(s.key.len > 0 && strlen(s.key.ptr) == (size_t)s.key.len);
    ASSERT_ALWAYS(s.value.len >= 0 && strlen(s.value.ptr) == (size_t)s.value.len);
    ASSERT_ALWAYS(utf8_is_valid(s.value.ptr, (size_t)s.value.len) || strstr(s.key.ptr, ".pem"));
    ASSERT_ALWAYS(strstr(s.key.ptr, "ssl.") || str_begins_with(s.key, STR("sasl.")) ||
                  str_begins_with(s.key, STR("security.")) ||
                  str_list_has(STR("client.id, broker.address.family"), s.key));
}

static const char *variable(const char *name, const char *allowlist) {
    return name[0] == 'A' && !allowlist ? " a \"value\" ${env:A}\n" : NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    const struct properties_context context = {.features = str_of(size % 2 ? "oidc,sasl_gssapi" : ""),
                                               .variable = variable};
    char *text;
    const char *why;
    if (size == 0 || text_decode((struct bytes){data, (int32_t)size}, TEXT_PROPERTIES, &text, &why))
        return 0;

    struct arena a;
    struct client_properties read = {0};
    arena_init(&a, NULL, 0, SIZE_MAX);

    const char *problem = properties_read(&a, &context, str_of(text), &read);
    const struct setting_list list = read.settings;
    ASSERT_ALWAYS(!problem || list.count == 0);
    for (int32_t i = 0; i < list.count; i++)
        check_setting(list.items[i]);

    arena_release(&a);
    text_free(text);
    return 0;
}
