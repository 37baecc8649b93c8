/* The lines that a library puts before a trace. */
#include "model/stacktrace/preamble.h"
#include "trace_check.h"

#define SITE "/venv/lib/python3.12/site-packages"
#define SHOP "nixie-application " SITE "/shop/\n"
#define TRACE(file)                                                                                \
    "Traceback (most recent call last):\n  File \"" file "\", line 3, in run\nKeyError: 1\n"
#define APPLICATION "KeyError: 1 [run:3]"
#define LIBRARY "KeyError: 1 []"

static void declares_a_folder_or_one_file(void) {
    CHECK(reads_as(SHOP TRACE(SITE "/shop/a.py"), APPLICATION));
    CHECK(reads_as(SHOP TRACE(SITE "/shop/redis/a.py"), APPLICATION));
    CHECK(reads_as(SHOP TRACE(SITE "/shopify/a.py"), LIBRARY));
    CHECK(reads_as(SHOP TRACE("/app/main.py"), APPLICATION));
    CHECK(reads_as("nixie-application " SITE "/a.py\n" TRACE(SITE "/a.py"), APPLICATION));
    CHECK(reads_as("nixie-application " SITE "/a.py\n" TRACE(SITE "/a.py/b.py"), LIBRARY));
    CHECK(reads_as("nixie-application /opt/lib/python/shop/\n" TRACE("/opt/lib/python/shop/a.py"),
                   APPLICATION));
    CHECK(
        reads_as("nixie-application C:\\Lib\\shop\\\n" TRACE("C:\\Lib\\shop\\a.py"), APPLICATION));
    CHECK(reads_as("nixie-application \n" TRACE(SITE "/shop/a.py"), LIBRARY));
}

static void a_nested_dependency_stays_a_library(void) {
    CHECK(reads_as(SHOP TRACE(SITE "/shop/_vendor/six.py"), LIBRARY));
    CHECK(reads_as(SHOP TRACE(SITE "/shop/tools/vendor/six.py"), LIBRARY));
    CHECK(reads_as("nixie-application /lib/node_modules/shop/\nTypeError: bad\n"
                   "    at parse (/lib/node_modules/shop/node_modules/zod/a.js:1:1)\n"
                   "    at run (/lib/node_modules/shop/events.js:2:1)\n",
                   "TypeError: bad [run:2]"));
    CHECK(reads_as("nixie-application /mod/a.test/shop@v1.0.0/\npanic: bad\n\n"
                   "b.test/money.Add()\n\t/mod/b.test/money@v1.0.0/a.go:1 +0x1d\n"
                   "b.test/tax.Add()\n\t/mod/a.test/shop@v1.0.0/vendor/b.test/tax/a.go:2 +0x1d\n"
                   "main.run()\n\t/mod/a.test/shop@v1.0.0/main.go:3 +0x1d\n",
                   "panic: bad [main.run:3]"));
}

static void counts_only_at_the_start(void) {
    CHECK(reads_as("nixie-task shop.run\n" SHOP TRACE(SITE "/shop/a.py"), APPLICATION));
    CHECK(reads_as("failed\n" SHOP TRACE(SITE "/shop/a.py"), LIBRARY));
    CHECK(reads_as(" " SHOP TRACE(SITE "/shop/a.py"), LIBRARY));
    CHECK(reads_as(TRACE("/a.py") SHOP TRACE(SITE "/shop/a.py"), LIBRARY));
}

static void does_not_reach_other_traces_through_the_cache(void) {
#define TWO_FRAMES "  File \"/main.py\", line 1, in main\n" TRACE(SITE "/shop/cached.py")
    CHECK(reads_as(SHOP TWO_FRAMES, APPLICATION));
    CHECK(reads_as(TWO_FRAMES, LIBRARY));
}

static bool restores(const char *original, const char *masked, const char *expected) {
    struct buf out = {.max = SIZE_MAX};
    preamble_restore_labels(span_str(original), span_str(masked), &out);
    const bool is_equal = span_equal_str(buf_span(&out), expected);
    buf_release(&out);
    return is_equal;
}

static void only_the_labels_are_restored(void) {
    CHECK(restores("nixie-task a\nnixie-application /a/\nnixie", "*-task *\n*-application /*/\n*",
                   "nixie-task *\nnixie-application /*/\n*"));
    CHECK(restores("nixie-application /a/\nsome text", "*\nsome text", "*\nsome text"));
    CHECK(restores("nixie failed\n", "* failed\n", "* failed\n"));
}

int main(void) {
    RUN(declares_a_folder_or_one_file);
    RUN(a_nested_dependency_stays_a_library);
    RUN(counts_only_at_the_start);
    RUN(does_not_reach_other_traces_through_the_cache);
    RUN(only_the_labels_are_restored);
    return check_done();
}
