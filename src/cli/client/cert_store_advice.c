#include "cli/client/cert_store_advice.h"

#include "cli/client/report.h"

#define TEXT(...) ((const char *)needed((char *)arena_printf(a, __VA_ARGS__).ptr))

#define KEYTOOL(type) "keytool -importkeystore -srcstoretype " type " -srckeystore"
#define TO_PKCS12     "-deststoretype PKCS12 -destkeystore"
#define BOUNCY_CASTLE                                                                   \
    " -providerclass org.bouncycastle.jce.provider.BouncyCastleProvider -providerpath " \
    "/usr/share/java/bcprov.jar"

struct store_conversion {
    const char *name;
    const char *before_input, *before_output; /* the command's words */
    const char *extension;
    bool has_no_key;
};

static const struct store_conversion by_form[CERT_FORMS_COUNT] = {
    [CERT_FORM_JKS] = {"JKS with a key", KEYTOOL("JKS"), TO_PKCS12, ".p12", false},
    [CERT_FORM_JCEKS] = {"JCEKS with a key", KEYTOOL("JCEKS"), TO_PKCS12, ".p12", false},
    [CERT_FORM_PKCS12] = {"PKCS12 with an algorithm that this OpenSSL lacks", KEYTOOL("PKCS12"), TO_PKCS12,
                          ".p12", false},
    [CERT_FORM_DER] = {"DER", "openssl x509 -inform DER -in", "-out", ".pem", true},
    [CERT_FORM_PKCS7_DER] = {"PKCS7", "openssl pkcs7 -print_certs -inform DER -in", "-out", ".pem", true},
    [CERT_FORM_PKCS7_PEM] = {"PKCS7", "openssl pkcs7 -print_certs -in", "-out", ".pem", true},
    [CERT_FORM_BASE64] = {"Base64", "base64 -di <", ">", ".decoded", false},
    [CERT_FORM_UTF16] = {"UTF-16", "iconv -f UTF-16 -t UTF-8 <", ">", ".txt", false},
};

/* These have no magic number, so Java too needs their type. */
static const struct store_conversion by_type[] = {
    {"BKS", KEYTOOL("BKS" BOUNCY_CASTLE), TO_PKCS12, ".p12", false},
    {"BCFKS", KEYTOOL("BCFKS" BOUNCY_CASTLE), TO_PKCS12, ".p12", false},
};

static const char *quoted_for_shell(struct arena *a, const char *word) {
    char *text = NEEDED_ARRAY(a, char, 4 * strlen(word) + 3), *out = stpcpy(text, "'");
    for (; *word; word++)
        out = *word == '\'' ? stpcpy(out, "'\\''") : mempcpy(out, word, 1);

    *out = '\'';
    return text;
}

const char *cert_store_advice(struct arena *a, const struct cert_store *store,
                              struct cert_store_origin origin, enum cert_store_outcome outcome) {
    assert(outcome != CERT_STORE_OK);
    const char *kind = store->is_key_store ? "keystore" : "truststore";
    const struct store_conversion *c = &by_form[cert_store_form_of(store->content)];
    for (size_t i = 0; !c->name && i < COUNT_OF(by_type); i++)
        if (str_equal_ignoring_case(origin.type, str_of(by_type[i].name)))
            c = &by_type[i];

    if (outcome == CERT_STORE_DAMAGED)
        return "it is damaged or cut off; copy it again";
    if (outcome == CERT_STORE_NEEDS_PASSWORD)
        return TEXT("it is encrypted; set ssl.%s.password", kind);
    if (outcome == CERT_STORE_WRONG_PASSWORD)
        return TEXT("ssl.%s.password is wrong, or the store is damaged", kind);
    if (outcome == CERT_STORE_WRONG_KEY_PASSWORD)
        return "neither ssl.key.password nor ssl.keystore.password decrypts its key";
    if (outcome == CERT_STORE_EMPTY || store->content.len == 0 || (store->is_key_store && c->has_no_key))
        return store->is_key_store ? "it has no private key with a certificate"
                                   : "it has no trusted certificate";
    if (!c->name)
        return "it is not a store in JKS, PKCS12 or PEM; name another file";

    /* The output goes to the current folder, because that of a store is often read-only. */
    const char *output = TEXT("%s-%s%s", origin.side, kind, c->extension);
    const char *password = strcmp(c->extension, ".p12") == 0
                               ? TEXT(", and ssl.%s.password to the password that you give it,", kind)
                               : "";
    return TEXT("%s cannot be read. Set ssl.%s.location=%s%s after this command: (umask 077 && %s %s %s %s)",
                c->name, kind, output, password, c->before_input, quoted_for_shell(a, origin.path),
                c->before_output, output);
}
