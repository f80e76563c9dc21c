#include "cli/import/access/name_line.h"

#include "testing/test.h"

TEST(names_that_do_not_fit_into_a_line_are_counted) {
    char large[2 * NAME_LINE_BYTES] = "";
    memset(large, 'x', sizeof large - 1);
    struct name_line line = {0}, cut = {0};

    name_line_add(&line, "a");
    name_line_add(&line, "b");
    name_line_add(&line, large);
    name_line_add(&line, "c");
    CHECK_TEXT(line.text, "a, b and 2 more");

    name_line_add(&cut, large);
    name_line_add(&cut, "a");
    CHECK_TEXT(cut.text + NAME_LINE_BYTES - 1, "x and 1 more");
}
