#include "net/guess.h"

#include "base/mem.h"
#include "testing/test.h"

#define BYTES_OF(text) ((struct bytes){(const uint8_t *)(text), sizeof(text) - 1})
#define API_VERSIONS   "\0\0\0\x0d\0\x12\0\0\0\0\0\1\0\3app"

TEST(the_first_bytes_show_the_protocol) {
    CHECK_EQ(protocol_guess(BYTES_OF("GET /metrics HTTP/1.1")), GUESS_HTTP);
    CHECK_EQ(protocol_guess(BYTES_OF("\x16\3\1\2")), GUESS_TLS);
    CHECK_EQ(protocol_guess(BYTES_OF(API_VERSIONS)), GUESS_KAFKA);
    CHECK_EQ(protocol_guess(BYTES_OF("\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0")), GUESS_NONE);
}

TEST(no_cut_of_a_kafka_request_is_guessed) {
    for (int32_t len = 1; len < BYTES_OF(API_VERSIONS).len; len++) {
        uint8_t *cut = mem_take((size_t)len);
        CHECK(cut != NULL);
        memcpy(cut, BYTES_OF(API_VERSIONS).ptr, (size_t)len);
        CHECK_EQ(protocol_guess((struct bytes){cut, len}), GUESS_NONE);
        mem_free(cut);
    }
}

TEST(every_cut_of_a_proxy_header_is_guessed_from_four_bytes_on) {
    const struct bytes headers[] = {BYTES_OF("PROXY TCP4 127.0.0.1 127.0.0.1 40000 9092\r\n"),
                                    BYTES_OF("\r\n\r\n\0\r\nQUIT\n\x20\0\0\0")};
    for (const struct bytes *header = headers; header < headers + COUNT_OF(headers); header++) {
        for (int32_t len = 1; len <= header->len; len++) {
            uint8_t *cut = mem_take((size_t)len);
            CHECK(cut != NULL);
            memcpy(cut, header->ptr, (size_t)len);
            CHECK_EQ(protocol_guess((struct bytes){cut, len}), len < 4 ? GUESS_NONE : GUESS_PROXY);
            mem_free(cut);
        }
    }

    CHECK_EQ(protocol_guess(BYTES_OF("\r\n\r\nhello")), GUESS_NONE);
}
