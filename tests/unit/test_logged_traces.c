/* Traces as loggers and platforms print them. */
#include "base/json.h"
#include "trace_check.h"

static const struct {
    const char *text, *expected;
} samples[] = {
    {"Traceback (most recent call last):\n"
     "  File \"/app/a.py\", line 3, in get\n"
     "    cache[k]\n"
     "KeyError: 'k'\n",
     "KeyError: 'k' [get:3]"},
    {"  + Exception Group Traceback (most recent call last):\n"
     "  |   File \"/app/a.py\", line 8, in run\n"
     "  | ExceptionGroup: all\n"
     "  +-+---- 1 ----\n"
     "    | Traceback (most recent call last):\n"
     "    |   File \"/app/a.py\", line 2, in one\n"
     "    | ValueError: one\n",
     "ValueError: one [one:2] < ExceptionGroup: all [run:8]"},
    {"a.JobException: no\n"
     "\tat a.B.run(B.java:1)\n"
     "Caused by: a.Late: slow\n"
     "\tat a.B.pay(B.java:2)\n",
     "a.Late: slow [a.B.pay:2] < a.JobException: no [a.B.run:1]"},
    {"TypeError: bad\n"
     "    at pay (/app/a.js:2:9)\n",
     "TypeError: bad [pay:2]"},
    {"A.LateException: slow\n"
     "   at A.Job.Run() in /src/Job.cs:line 9\n",
     "A.LateException: slow [A.Job.Run:9]"},
    {"panic: no\n"
     "\n"
     "goroutine 1 [running]:\n"
     "main.pay()\n"
     "\t/app/main.go:3 +0x1d\n",
     "panic: no [main.pay:3]"},
    {"job.rb:4:in `pay': no (KeyError)\n"
     "\tfrom job.rb:9:in `run'\n",
     "KeyError: no [pay:4 run:9]"},
    {"PDOException: gone in /app/Job.php:3\n"
     "Stack trace:\n"
     "#0 /app/run.php(2): pay()\n",
     "PDOException: gone [pay:3]"},
    {"thread 'main' panicked at src/main.rs:4:5:\n"
     "no\n",
     "panic: no [src/main.rs:4]"},
};

#define SAMPLE_COUNT (sizeof samples / sizeof *samples)

/* Each "%" of the prefix becomes a number that changes from line to line. */
static void add_prefixed(const char *prefix, const char *text, struct buf *out) {
    for (const char *c = text; *c != '\0'; c++) {
        for (const char *p = prefix; (c == text || c[-1] == '\n') && *p != '\0'; p++) {
            if (*p == '%')
                buf_add_u64(out, out->n);
            else
                buf_add(out, p, 1);
        }
        buf_add(out, c, 1);
    }
}

static void every_line_may_have_a_prefix(void) {
    static const char *const prefixes[] = {"2026-01-02T12:00:00.%Z ",
                                           "worker-1  | ",
                                           "web | ",
                                           "Jan  2 12:00:00 host app[7]: ",
                                           "2026-01-02T12:00:00.%Z stderr F ",
                                           "[pod/shop-7d9/app] ",
                                           "0|shop  | 12:00:%: ",
                                           "\033[36mweb_1 |\033[0m ",
                                           "%\t",
                                           "shop-7d9 worker "};
    struct buf text = {.max = SIZE_MAX};
    for (size_t i = 0; i < SAMPLE_COUNT * (sizeof prefixes / sizeof *prefixes); i++) {
        buf_clear(&text);
        add_prefixed(prefixes[i / SAMPLE_COUNT], samples[i % SAMPLE_COUNT].text, &text);
        buf_add_byte(&text, 0);
        CHECK(reads_as((const char *)text.p, samples[i % SAMPLE_COUNT].expected));
    }
    buf_release(&text);
}

static void a_trace_may_be_inside_a_json_line(void) {
    for (size_t i = 0; i < SAMPLE_COUNT; i++) {
        struct buf text = {.max = SIZE_MAX};
        struct json_writer w;
        json_writer_init(&w, &text);
        buf_add_str(&text,
                    "{\"msg\":\"start\"}\n12:00:00 ERROR {\"msg\":\"failed\",\"err\":{\"x\":");
        json_put_str(&w, samples[i].text);
        buf_add(&text, "}}\n", sizeof "}}\n");
        CHECK(reads_as((const char *)text.p, samples[i].expected));
        buf_release(&text);
    }
}

static void a_long_wrapped_trace_keeps_its_cause(void) {
    struct buf text = {.max = SIZE_MAX}, storage = {.max = SIZE_MAX};
    add_prefixed("web | ", "TypeError: bad\n", &text);
    for (int i = 0; i < 2000; i++)
        add_prefixed("web | ",
                     i == 1000 ? "  at pay (/a.js:2:9)\n" : "  at f (/node_modules/f.js:1:1)\n",
                     &text);
    CHECK(trace_shorten(buf_span(&text), 4096, &storage));
    buf_add_byte(&text, 0);
    buf_add_byte(&storage, 0);
    CHECK(reads_as((const char *)text.p, "TypeError: bad [pay:2]"));
    CHECK(reads_as((const char *)storage.p, "TypeError: bad [pay:2]"));
    buf_release(&text);
    buf_release(&storage);
}

static void a_heading_may_follow_a_prefix(void) {
    CHECK(reads_as("Job failed: TypeError: bad\n"
                   "    at pay (/app/a.js:2:9)",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("Error: TypeError: bad\n"
                   "    at pay (/app/a.js:2:9)",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("ERROR: TypeError: bad\n"
                   "    at pay (/app/a.js:2:9)",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("\033[31mTypeError: bad\n"
                   "    at pay (/app/a.js:2:9)",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("Warning: slow\n"
                   "Server Error: TypeError: bad\n"
                   "    at pay (/app/a.js:2:9)",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("retry after RangeError: x\n"
                   "failed: TypeError: bad\n"
                   "    at pay (/app/a.js:2:9)",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("fail: A.Worker[0]\n"
                   "      Job failed\n"
                   "      A.LateException: slow\n"
                   "         at A.Job.Run() in /src/Job.cs:line 9",
                   "A.LateException: slow [A.Job.Run:9]"));
    CHECK(reads_as("[12:00:00 ERR] Job failed A.LateException: slow\n"
                   "   at A.Job.Run() in /src/Job.cs:line 9",
                   "A.LateException: slow [A.Job.Run:9]"));
    CHECK(reads_as("12:00:00 ERROR failed with IOException: x\n"
                   "a.Late: slow\n"
                   "\tat a.B.pay(B.java:2)",
                   "a.Late: slow [a.B.pay:2]"));
    CHECK(reads_as("[ERROR] KeyError: 'k'\r"
                   "Traceback (most recent call last):\r"
                   "\u00a0\u00a0File \"/var/task/a.py\", line 3, in get\r"
                   "\u00a0\u00a0\u00a0\u00a0cache[k]\n"
                   "END RequestId: 1",
                   "KeyError: 'k' [get:3]"));
}

static void ruby_loggers(void) {
    CHECK(reads_as("E, [2026-01-02T12:00:00 #1] ERROR -- : no (KeyError)\n"
                   "app/job.rb:4:in `pay'",
                   "KeyError: no [pay:4]"));
    CHECK(reads_as("2026-01-02T12:00:00Z pid=1 WARN: Net::ReadTimeout: no\n"
                   "2026-01-02T12:00:00Z pid=1 WARN: app/job.rb:4:in `pay'",
                   "Net::ReadTimeout: no [pay:4]"));
    CHECK(reads_as("KeyError (no):\n"
                   "\n"
                   "rack (2.0.5) lib/rack.rb:1:in `call'\n"
                   "app/job.rb:4:in `pay'",
                   "KeyError: no [pay:4]"));
}

static void the_heading_may_be_in_other_members(void) {
    CHECK(reads_as("{\n"
                   " \"errorMessage\": \"'k'\",\n"
                   " \"errorType\": \"KeyError\",\n"
                   " \"stackTrace\": [\n"
                   "  \"  File \\\"/var/task/a.py\\\", line 3, in get\\n    cache[k]\\n\"\n"
                   " ]\n"
                   "}",
                   "KeyError: 'k' [get:3]"));
    CHECK(reads_as(
        "{\"errorType\": \"KeyError\", \"errorMessage\": \"no\", \"stackTrace\": [\"app/job.rb:4:in `pay'\"]}",
        "KeyError: no [pay:4]"));
    CHECK(reads_as(
        "{\"errorType\": \"a.JobException\", \"stackTrace\": [\"a.B.run(B.java:1)\"], \"cause\": {\"errorType\": \"a.Late\", \"errorMessage\": \"slow\", \"stackTrace\": [\"a.B.pay(B.java:2)\"]}}",
        "a.Late: slow [a.B.pay:2] < a.JobException:  [a.B.run:1]"));
}

static void other_log_formats(void) {
    CHECK(reads_as("level=error stack=\"TypeError: bad\\n    at pay (/app/a.js:2:9)\" job=7",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("A.LateException: slow    at A.Job.Run() in /src/Job.cs:line 9",
                   "A.LateException: slow [A.Job.Run:9]"));
    CHECK(reads_as(
        "{\"Exception\": \"A.LateException: slow    at A.Job.Run() in /src/Job.cs:line 9\"}",
        "A.LateException: slow [A.Job.Run:9]"));
    CHECK(reads_as("{\"log\": \"TypeError: bad\\n\", \"stream\": \"stderr\"}\n"
                   "{\"log\": \"    at pay (/app/a.js:2:9)\\n\", \"stream\": \"stderr\"}",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("web-1 |   File \"/app/a.py\", line 3, in get\n"
                   "db-1  | LOG: ready\n"
                   "web-1 | KeyError: 'k'",
                   "KeyError: 'k' [get:3]"));
    CHECK(reads_as("File \"/app/a.py\", line 3, in get\n"
                   "cache[k]\n"
                   "KeyError: 'k'\n"
                   "[2026-01-02 12:00:00] next",
                   "KeyError: 'k' [get:3]"));
    CHECK(reads_as(
        "local.ERROR: no {\"exception\":\"[object] (App\\\\Failed(code: 0): no at /app/Job.php:9)\n"
        "[stacktrace]\n"
        "#0 {main}\n"
        "\n"
        "[previous exception] [object] (PDOException(code: 7): gone at /app/Db.php:3)\n"
        "[stacktrace]\n"
        "#0 /app/Job.php(7): App\\\\Db->save()\n"
        "\"}",
        "PDOException: gone [App\\Db->save:3] < App\\Failed: no [{main}:9]"));
    CHECK(reads_as("A.LateException: slow\n"
                   "   bei A.Job.Run() in C:\\Job.cs:Zeile 9.",
                   "A.LateException: slow [A.Job.Run:9]"));
    CHECK(reads_as("A.LateException: slow\n"
                   "   at async Task A.Job.Run(int id) in /Job.cs:line 9",
                   "A.LateException: slow [A.Job.Run:9]"));
    CHECK(reads_as("A.LateException: slow\n"
                   "   at A.Job.Run () [0x00001] in /Job.cs:9",
                   "A.LateException: slow [A.Job.Run:9]"));
}

static void quoted_exceptions_stay_in_the_message(void) {
    CHECK(reads_as("Error: got TypeError: x\n"
                   "and RangeError: y\n"
                   "    at pay (/app/a.js:2:9)",
                   "Error: got TypeError: x\n"
                   "and RangeError: y [pay:2]"));
    CHECK(reads_as("TypeError: bad\n"
                   "    at pay (/app/a.js:2:9)\n"
                   "{\"stack\":\"Error: remote\\n    at f (/b.js:1:1)\"}",
                   "TypeError: bad [pay:2]"));
    CHECK(reads_as("12:00:01 retry at 12:30\n"
                   "12:00:02 retry at 12:31\n"
                   "{\"error\":\"no\"}",
                   ""));
}

static void libraries_beside_the_application(void) {
    CHECK(reads_as("Traceback (most recent call last):\n"
                   "  File \"/var/task/a.py\", line 2, in get\n"
                   "  File \"/var/task/pymysql/err.py\", line 2, in a\n"
                   "  File \"/srv/x/urllib3/util.py\", line 2, in b\n"
                   "  File \"/var/runtime/bootstrap.py\", line 2, in c\n"
                   "  File \"<string>\", line 2, in _flush\n"
                   "OSError: no",
                   "OSError: no [get:2]"));
    CHECK(reads_as("Traceback (most recent call last):\n"
                   "  File \"/srv/django/shop/requests/views.py\", line 2, in get\n"
                   "  File \"/var/task/shop/stripe/pay.py\", line 2, in pay\n"
                   "OSError: no",
                   "OSError: no [pay:2 get:2]"));
}

static void a_celery_retry_wraps_the_handled_exception(void) {
    CHECK(reads_as("Traceback (most recent call last):\n"
                   "  File \"/app/a.py\", line 3, in get\n"
                   "    cache[k]\n"
                   "KeyError: 'k'\n"
                   "\n"
                   "During handling of the above exception, another exception occurred:\n"
                   "\n"
                   "  File \"/app/a.py\", line 5, in get\n"
                   "    raise self.retry(exc=e)\n"
                   "  File \"/site-packages/celery/task.py\", line 1, in retry\n"
                   "Retry: in 5s",
                   "KeyError: 'k' [get:3] < Retry: in 5s [get:5]"));
}

static void a_class_need_not_end_in_error(void) {
    CHECK(
        reads_as("Job failed: NoSuchKey: gone\n    at pay (/a.js:2:9)", "NoSuchKey: gone [pay:2]"));
    CHECK(
        reads_as("Job failed: error: no table\n    at pay (/a.js:2:9)", "error: no table [pay:2]"));
    CHECK(reads_as("12:00:00 ERROR a.JobRunner: failed a.NotFound: no\n\tat a.B.c(B.java:1)",
                   "a.NotFound: no [a.B.c:1]"));
    CHECK(reads_as("ERROR -- : no (CardDeclined)\na.rb:2:in `pay'", "CardDeclined: no [pay:2]"));
    CHECK(reads_as("ERROR -- : #<Net::Late: no>\na.rb:2:in `pay'", "Net::Late: no [pay:2]"));
}

static void a_python_trace_may_be_on_one_line(void) {
    CHECK(reads_as(
        "[ERROR] OSError: no Traceback (most recent call last):   File \"/srv/a.py\", line 3, in get     check()"
        "   File \"/srv/requests/models.py\", line 9, in raise_for_status     raise e",
        "OSError: no [get:3]"));
}

static void a_trace_may_be_printed_as_literals(void) {
    CHECK(reads_as(
        "can't run: id='1' tb='Traceback:\\n  File \"/a.py\", line 3, in get\\nKeyError: \\'k\\''",
        "KeyError: 'k' [get:3]"));
    CHECK(reads_as("['Traceback:\\n', '  File \"/a.py\", line 3, in get\\n', \"KeyError: 'k'\\n\"]",
                   "KeyError: 'k' [get:3]"));
    CHECK(reads_as("failed {\n"
                   "  stack: \"TypeError: no 'x'\\n\" +\n"
                   "    '    at pay (/a.js:2:9)\\n' +\n"
                   "    '    at run (/a.js:5:1)',\n"
                   "  level: 'error'\n}",
                   "TypeError: no 'x' [pay:2 run:5]"));
}

static void the_stack_of_a_logging_call_is_ignored(void) {
    CHECK(reads_as("Traceback:\n  File \"/a.py\", line 3, in get\nOSError: no\n"
                   "Stack (most recent call last):\n  File \"/a.py\", line 9, in log\n",
                   "OSError: no [get:3]"));
    CHECK(reads_as(
        "{\"exc_info\": \"Traceback:\\n  File \\\"/a.py\\\", line 3, in get\\nOSError: no\", "
        "\"stack_info\": \"Stack (most recent call last):\\n  File \\\"/a.py\\\", line 9, in log\"}",
        "OSError: no [get:3]"));
}

static void a_recovered_panic_keeps_its_message(void) {
#define STACK                                                                                      \
    "goroutine 1 [running]:\\npanic({0x1})\\n\\t/go/src/runtime/panic.go:8 +0x1\\nmain.pay()\\n\\t/a.go:3 +0x1"
    CHECK(reads_as("{\"msg\": \"recovered\", \"err\": \"no\", \"stack\": \"" STACK "\"}",
                   "panic: no [main.pay:3]"));
    CHECK(reads_as("msg=recovered err=\"runtime error: no\" stack=\"" STACK "\"",
                   "panic: runtime error: no [main.pay:3]"));
}

int main(void) {
    RUN(every_line_may_have_a_prefix);
    RUN(a_trace_may_be_inside_a_json_line);
    RUN(a_long_wrapped_trace_keeps_its_cause);
    RUN(a_heading_may_follow_a_prefix);
    RUN(ruby_loggers);
    RUN(the_heading_may_be_in_other_members);
    RUN(other_log_formats);
    RUN(quoted_exceptions_stay_in_the_message);
    RUN(libraries_beside_the_application);
    RUN(a_celery_retry_wraps_the_handled_exception);
    RUN(a_class_need_not_end_in_error);
    RUN(a_python_trace_may_be_on_one_line);
    RUN(a_trace_may_be_printed_as_literals);
    RUN(the_stack_of_a_logging_call_is_ignored);
    RUN(a_recovered_panic_keeps_its_message);
    return check_done();
}
