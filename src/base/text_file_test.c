#include "base/text_file.h"

#include "testing/test.h"

#define CONTENT(text) \
    { (const uint8_t *)(text), sizeof(text) - 1 }

static const struct {
    struct bytes content;
    const char *text; /* NULL: refused */
    int lines_count;
} samples[] = {
    {CONTENT(""), "", 0},
    {CONTENT("a\r\n\r\nb\r\rc\n\n\r"), "a\n\nb\n\nc\n\n\n", 7},
    {CONTENT(TEXT_MARK "\xc3\xbc\xf0\x9f\x98\x80\r\n"), TEXT_MARK "\xc3\xbc\xf0\x9f\x98\x80\n", 1},
    {CONTENT("\xff\xfe\xfc\0\r\0\n\0\x3d\xd8\0\xde"), TEXT_MARK "\xc3\xbc\n\xf0\x9f\x98\x80", 1},
    {CONTENT("\xfe\xff\0\xfc\0\r\x0a\x0d"), TEXT_MARK "\xc3\xbc\n\xe0\xa8\x8d", 1},

    {CONTENT("a\rgr\xfcn\n"), NULL, 1},
    {CONTENT("a\n\xc3"), NULL, 1},
    {CONTENT("\xff"), NULL, 0},
    {CONTENT("a\0\n\0"), NULL, 0},
    {CONTENT("\xff\xfe\0\0a\0\0\0"), NULL, 0},
    {CONTENT("\xff\xfe\n\0\x3d\xd8"), NULL, 1},
    {CONTENT("\xff\xfe\0\xde\n\0"), NULL, 0},
    {CONTENT("\xff\xfe\n\0\n"), NULL, 1},
};

TEST(a_text_is_the_same_in_parts_of_any_size) {
    for (size_t i = 0; i < COUNT_OF(samples); i++) {
        for (int32_t step = 1; step <= samples[i].content.len + 1; step++) {
            struct text_decoder decoder = {0};
            struct bytes in = {samples[i].content.ptr, 0};
            const char *why = NULL;
            char text[64] = "", *end = text;

            for (int32_t left = samples[i].content.len, more = 1, len; !why && more > 0; end += len) {
                more = left < step ? left : step;
                left -= more;
                in.len += more;
                why = text_decoder_take(&decoder, &in, more == 0, end, &len);
                CHECK(why || in.len <= 3);
            }

            *end = '\0';
            CHECK_EQ(why != NULL, samples[i].text == NULL);
            CHECK_EQ(decoder.lines_count, samples[i].lines_count);
            if (!why)
                CHECK_TEXT(text, samples[i].text);
            text_decoder_release(&decoder);
        }
    }
}

TEST(only_properties_without_a_mark_can_be_latin_1) {
    const struct bytes latin1 = CONTENT("\xfc\xe9"), utf8 = CONTENT("\xc3\xbc\xc3\xa9");
    const char *why;
    char *text;
    CHECK_EQ(text_decode(latin1, TEXT_PLAIN, &text, &why), ST_INVALID);
    CHECK_EQ(text_decode((struct bytes)CONTENT(TEXT_MARK "\xfc"), TEXT_PROPERTIES, &text, &why), ST_INVALID);

    for (int i = 0; i < 2; i++) {
        CHECK_EQ(text_decode(i ? latin1 : utf8, TEXT_PROPERTIES, &text, &why), ST_OK);
        CHECK_TEXT(text, "\xc3\xbc\xc3\xa9");
        text_free(text);
    }
}
