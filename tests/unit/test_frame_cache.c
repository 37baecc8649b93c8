/* The traces of the other suites are compared too, in trace_check.h. */
#include "check.h"
#include "frame_cache_check.h"

#include <stdlib.h>

#define JVM_START "java.lang.Error: no\n\tat java.util.List.get(List.java:1)\n"
#define CHARGE "at com.shop.Billing.charge(Billing.java:41)"

static void a_cached_frame_points_into_the_new_text(void) {
    static const char first[] = JVM_START "\t" CHARGE "\n",
                      second[] = "a log line\n" JVM_START "\t" CHARGE "\n";
    struct frame_cache *cache = frame_cache_new(1);
    struct trace t;
    struct trace_frame frame;
    const struct frame_line line = frame_line_of(cache, TRACE_JVM, span_str(CHARGE), 1);
    CHECK(!frame_cache_get(cache, line, &frame));
    CHECK(trace_parse_cached(span_str(first), NULL, cache, &t));
    CHECK(frame_cache_get(cache, line, &frame) && frame.line == 41);

    frame.line = 42; /* shows that the line is not parsed again */
    frame_cache_put(cache, line, &frame);
    CHECK(trace_parse_cached(span_str(second), NULL, cache, &t));
    CHECK_EQ(trace_culprit(&t)->line, 42);
    CHECK((const char *)trace_culprit(&t)->function.p == strstr(second, "com.shop"));
    free(cache);
}

static void a_line_depends_on_its_language_and_indentation(void) {
    static const char *const texts[] = {
        JVM_START "\t" CHARGE "\n",
        "System.Exception: no\n\tat System.List.Get(Int32 i)\n\t" CHARGE "\n",
        "System.Exception: no\n   at System.List.Get(Int32 i)\n   bei Shop.Billing.Charge(Int32 id)\n",
        "System.Exception: no\n   at System.List.Get(Int32 i)\nbei Shop.Billing.Charge(Int32 id)\n",
    };
    for (size_t i = 0; i < sizeof texts / sizeof *texts; i++)
        CHECK(reads_alike_with_cache(span_str(texts[i])));
}

static void a_python_statement_is_not_cached(void) {
#define FRAMES "  File \"a.py\", line 1, in main\n  File \"a.py\", line 7, in charge\n"
    CHECK(reads_alike_with_cache(span_str(FRAMES "    rates[code]\nKeyError: 1\n")));
    CHECK(reads_alike_with_cache(span_str(FRAMES "    total / count\nKeyError: 1\n")));
    CHECK(reads_alike_with_cache(span_str(FRAMES "KeyError: 1\n")));
}

static void more_or_longer_lines_than_fit(void) {
    struct buf text = {.max = SIZE_MAX};
    for (int i = 0; i < 10000; i++) {
        buf_clear(&text);
        buf_printf(&text, JVM_START "\tat com.shop.Step%d.run(Step.java:%d)\n", i, i);
        CHECK(reads_alike_with_cache(buf_span(&text)));
    }
    buf_printf(&text, "\tat com.shop.Step%070000d.run(Step.java:1)\n", 0);
    CHECK(reads_alike_with_cache(buf_span(&text)));
    buf_release(&text);
}

int main(void) {
    RUN(a_cached_frame_points_into_the_new_text);
    RUN(a_line_depends_on_its_language_and_indentation);
    RUN(a_python_statement_is_not_cached);
    RUN(more_or_longer_lines_than_fit);
    return check_done();
}
