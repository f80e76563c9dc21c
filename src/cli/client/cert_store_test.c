/* keytool has made the samples: tests/fuzz/make_stores. */
#include "cli/client/cert_store.h"

#include <openssl/provider.h>

#include "base/mem.h"
#include "testing/test.h"

#define PASSWORD "s3cret-sample"

static const char *const trust_stores[] = {"trust.jks",     "trust.jceks",   "trust.p12",
                                           "trust-rc2.p12", "trust-mac.p12", "trust-open.p12"};

static uint8_t content[4096]; /* of the last sample */
static char result[4096];     /* of the last outcome */

static struct cert_store sample(const char *name, const char *password) {
    char path[1000];
    snprintf(path, sizeof path, "%s/fuzz/corpus/fuzz_import_stores/%s", TESTS_DIR, name);
    FILE *file = fopen(path, "re");
    CHECK(file);

    const size_t len = fread(content, 1, sizeof content, file);
    fclose(file);
    CHECK(len > 0 && len < sizeof content);
    return (struct cert_store){
        .content = {content, (int32_t)len}, .password = password, .iterations_max = 100};
}

/* Reads a copy at the end of an allocation, so that a sanitizer notices a read beyond it. */
static enum cert_store_outcome outcome(struct cert_store store) {
    struct arena a;
    struct cert_store_pem pem = {.text = STR("")};
    uint8_t *copy = mem_take((size_t)store.content.len + 1);
    CHECK(copy);
    store.content.ptr = memcpy(copy + 1, store.content.ptr, (size_t)store.content.len);
    arena_init(&a, NULL, 0, SIZE_MAX);

    const enum cert_store_outcome found = cert_store_read(&a, &store, &pem);
    snprintf(result, sizeof result, "%s", pem.text.ptr);

    arena_release(&a);
    mem_free(copy);
    return found;
}

static void check_trusts_both(struct cert_store store) {
    char root[sizeof result], other[sizeof result], both[sizeof result];
    CHECK_EQ(outcome(store), CERT_STORE_OK);
    memcpy(both, result, sizeof result);
    CHECK_EQ(outcome(sample("root.pem", NULL)), CERT_STORE_OK);
    memcpy(root, result, sizeof result);
    CHECK_EQ(outcome(sample("other.pem", NULL)), CERT_STORE_OK);
    memcpy(other, result, sizeof result);

    CHECK(strstr(both, root) && strstr(both, other));
    CHECK_EQ(strlen(both), strlen(root) + strlen(other));
}

TEST(a_trust_store_gives_the_certificates_that_keytool_exports) {
    for (size_t i = 0; i < COUNT_OF(trust_stores); i++)
        check_trusts_both(sample(trust_stores[i], PASSWORD));
}

TEST(only_an_encrypted_trust_store_needs_its_password) {
    check_trusts_both(sample("trust.jks", NULL));
    check_trusts_both(sample("trust-open.p12", NULL));
    check_trusts_both(sample("trust-mac.p12", NULL));
    CHECK_EQ(outcome(sample("trust.p12", NULL)), CERT_STORE_NEEDS_PASSWORD);
}

TEST(a_wrong_password_is_refused_if_the_store_has_a_checksum) {
    for (size_t i = 0; i < COUNT_OF(trust_stores); i++)
        CHECK_EQ(outcome(sample(trust_stores[i], "wrong")),
                 strstr(trust_stores[i], "open") ? CERT_STORE_OK : CERT_STORE_WRONG_PASSWORD);
}

static void check_every_cut(struct cert_store store) {
    while (store.content.len-- > 0) {
        const enum cert_store_outcome found = outcome(store);
        CHECK(found == CERT_STORE_DAMAGED || (found == CERT_STORE_UNSUPPORTED && store.content.len < 7));
    }
}

TEST_COSTLY(every_cut_of_a_store_is_refused) {
    for (size_t i = 0; i < COUNT_OF(trust_stores); i++)
        check_every_cut(sample(trust_stores[i], NULL));
    check_every_cut(sample("root.jks", PASSWORD));
    check_every_cut(sample("root.p12", PASSWORD));
}

TEST(every_cut_of_a_block_in_pem_is_refused) {
    struct cert_store store = sample("root.pem", NULL);
    store.content.len = str_trimmed((struct str){(const char *)content, store.content.len}).len;
    while (store.content.len-- > 0)
        CHECK(outcome(store) != CERT_STORE_OK);
}

TEST(a_block_whose_first_line_is_commented_out_is_not_trusted) {
    static const char *const prefixes[] = {"#", " # old: ", "# a comment\n  "};
    for (size_t i = 0; i < COUNT_OF(prefixes); i++) {
        struct cert_store store = sample("root.pem", NULL);
        char text[sizeof content];
        store.content.len =
            snprintf(text, sizeof text, "%s%.*s", prefixes[i], store.content.len, (const char *)content);
        store.content.ptr = (const uint8_t *)text;

        CHECK_EQ(outcome(store), strchr(prefixes[i], '\n') ? CERT_STORE_OK : CERT_STORE_EMPTY);
    }
}

TEST_COSTLY(with_the_password_every_changed_byte_of_jks_is_refused) {
    const struct cert_store store = sample("root.jks", PASSWORD);
    for (int32_t i = 0; i < store.content.len; i++) {
        content[i] ^= 0x80;
        CHECK(outcome(store) != CERT_STORE_OK);
        content[i] ^= 0x80;
    }
}

TEST(a_key_store_as_trust_store_gives_its_certificate_without_the_key) {
    char root[sizeof result];
    CHECK_EQ(outcome(sample("root.pem", NULL)), CERT_STORE_OK);
    memcpy(root, result, sizeof result);

    CHECK_EQ(outcome(sample("root.jks", PASSWORD)), CERT_STORE_OK);
    CHECK_TEXT(result, root);
    CHECK_EQ(outcome(sample("root.p12", PASSWORD)), CERT_STORE_OK);
    CHECK_TEXT(result, root);
}

TEST(a_key_store_needs_a_key_in_pkcs12_or_pem) {
    static const struct {
        const char *name;
        enum cert_store_outcome expected;
    } rows[] = {
        {"root.p12", CERT_STORE_OK},
        {"root.jks", CERT_STORE_UNSUPPORTED},
        {"root.pem", CERT_STORE_EMPTY},
        {"trust.p12", CERT_STORE_EMPTY},
    };
    for (size_t i = 0; i < COUNT_OF(rows); i++) {
        struct cert_store store = sample(rows[i].name, PASSWORD);
        store.is_key_store = true;
        CHECK_EQ(outcome(store), rows[i].expected);
    }
}

TEST(the_iterations_of_a_store_have_a_limit) {
    struct cert_store store = sample("trust.p12", PASSWORD);
    store.iterations_max = 1;
    CHECK_EQ(outcome(store), CERT_STORE_DAMAGED);
}

TEST(reading_a_store_leaves_the_providers_of_openssl_as_they_were) {
    const int before = OSSL_PROVIDER_available(NULL, "legacy");
    CHECK_EQ(outcome(sample("trust-rc2.p12", PASSWORD)), CERT_STORE_OK);
    CHECK_EQ(OSSL_PROVIDER_available(NULL, "legacy"), before);
    CHECK(OSSL_PROVIDER_available(NULL, "default"));
}
