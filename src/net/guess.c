#include "net/guess.h"

#include <sys/param.h>

#include "base/be.h"

#define TLS_HANDSHAKE      0x1603
#define METHOD_BYTES       4
#define KAFKA_LENGTH_BYTES 4
#define KAFKA_HEADER_BYTES 10

enum { KAFKA_METADATA = 3, KAFKA_SASL_HANDSHAKE = 17, KAFKA_API_VERSIONS = 18 };

const char proxy_advice[] = "the PROXY protocol is not supported; switch it off at the load balancer";

static bool is_kafka(struct bytes first) {
    if (first.len < KAFKA_LENGTH_BYTES + KAFKA_HEADER_BYTES)
        return false;

    const uint64_t length = be_get(first.ptr, KAFKA_LENGTH_BYTES);
    const uint64_t api = be_get(first.ptr + KAFKA_LENGTH_BYTES, 2);
    return length >= KAFKA_HEADER_BYTES && length <= (uint64_t)first.len - KAFKA_LENGTH_BYTES &&
           (api == KAFKA_API_VERSIONS || api == KAFKA_METADATA || api == KAFKA_SASL_HANDSHAKE);
}

/* Whether the bytes and the signature are equal as far as both reach. */
static bool agrees_with(struct bytes first, struct str signature) {
    assert(first.len >= METHOD_BYTES);
    return memcmp(first.ptr, signature.ptr, (size_t)MIN(first.len, signature.len)) == 0;
}

enum protocol_guess protocol_guess(struct bytes first) {
    static const char *const methods[] = {"GET ", "HEAD", "POST", "PUT ", "DELE",
                                          "OPTI", "PATC", "CONN", "PRI ", "HTTP"};
    if (first.len < METHOD_BYTES)
        return GUESS_NONE;

    for (size_t i = 0; i < COUNT_OF(methods); i++)
        if (memcmp(first.ptr, methods[i], METHOD_BYTES) == 0)
            return GUESS_HTTP;
    if (be_get(first.ptr, 2) == TLS_HANDSHAKE)
        return GUESS_TLS;
    if (agrees_with(first, STR("PROXY ")) || agrees_with(first, STR("\r\n\r\n\0\r\nQUIT\n")))
        return GUESS_PROXY;
    return is_kafka(first) ? GUESS_KAFKA : GUESS_NONE;
}
