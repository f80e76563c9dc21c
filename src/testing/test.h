/*
 * Tests: TEST(name_is_the_claim) { ... } in x_test.c, on cmocka. A test binary is the tests it was linked with, plus test_main.c.
 * Usage of a binary: x_tests [part of a test's name]. TESTS_JOBS=8 divides the tests among eight processes.
 */
#ifndef TESTING_TEST_H
#define TESTING_TEST_H

#include <inttypes.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

void test_add(const char *name, CMUnitTestFunction run);

#define TEST(name) TEST_IF(true, name)

/* A test that takes about half a second of CPU time or more. TESTS_BRIEF=1, as in ./test, leaves it out. */
#define TEST_COSTLY(name) TEST_IF(test_number("TESTS_BRIEF", 0) == 0, name)

#define TEST_IF(is_wanted, name)                                     \
    static void test_##name(void **state);                           \
    __attribute__((constructor)) static void test_add_##name(void) { \
        if (is_wanted)                                               \
            test_add(#name, test_##name);                            \
    }                                                                \
    static void test_##name(void **state __attribute__((unused)))

#ifdef __clang_analyzer__ /* cmocka's header does not declare that a failed check ends the test */
#define CHECK(cond)    ((cond) ? (void)0 : __builtin_abort())
#define CHECK_EQ(a, b) CHECK((uintmax_t)(a) == (uintmax_t)(b))
#else
#define CHECK(cond)    assert_true(cond)
#define CHECK_EQ(a, b) assert_int_equal((a), (b))
#endif
#define CHECK_TEXT(a, b)   assert_string_equal((a), (b))
#define CHECK_MEM(a, b, n) assert_memory_equal((a), (b), (n))

/* The body runs again and again, with the 1st, 2nd, ... allocation failing, until one run needs no more. */
#define TEST_OOM(name)        TEST_OOM_AS(TEST, name)
#define TEST_OOM_COSTLY(name) TEST_OOM_AS(TEST_COSTLY, name)

#define TEST_OOM_AS(kind, name)        \
    static void oom_body_##name(void); \
    kind(name) {                       \
        test_oom(oom_body_##name);     \
    }                                  \
    static void oom_body_##name(void)
void test_oom(void (*body)(void));

/* The number in a variable of the environment: seeds, and how much to do. */
uint64_t test_number(const char *name, uint64_t otherwise);

/*
 * An expensive loop tries only a sample of its cases, unless the environment has TESTS_EXHAUSTIVE=1.
 * test_count returns the number of seeds or rounds. test_skips returns whether a case, from 0 to count - 1, is
 * left out: the sample has the first two, the last two, and each multiple of step.
 */
uint32_t test_count(uint32_t sample, uint32_t all);
bool test_skips(int64_t index, int64_t count, int64_t step);

/* Between the two calls, stderr goes to a file. The second returns its text, which is valid until the next one. */
void test_stderr_begin(void);
const char *test_stderr_end(void);

/* A new folder, removed with all in it when the binary ends; at most 512. Static text. */
const char *test_dir(void);

/* As test_dir, with a copy of the files and subdirectories in from. */
const char *test_dir_copy(const char *from);
#endif
