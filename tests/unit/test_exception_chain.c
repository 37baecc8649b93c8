/* Reading and shortening stack traces. tests/api/dead_letters/causes/test_causes.py has recorded ones. */
#include "trace_check.h"

#define TRACEBACK "Traceback (most recent call last):\n"
#define LOOKUP TRACEBACK "  File \"/app/a.py\", line 3, in get\n    cache[k]\nKeyError: 'k'\n"
#define DURING "\nDuring handling of the above exception, another exception occurred:\n\n"

static void python(void) {
    CHECK(reads_as("_RemoteTraceback: \n\"\"\"\n" LOOKUP "\"\"\"\n", "KeyError: 'k' [get:3]"));
    CHECK(reads_as(LOOKUP DURING TRACEBACK
                   "  File \"/app/a.py\", line 9, in run\n    get()\n"
                   "  File \"/app/a.py\", line 5, in get\n    raise Failed()\nFailed\n",
                   "KeyError: 'k' [get:3] < Failed:  [get:5 run:9]"));
    CHECK(reads_as(LOOKUP DURING TRACEBACK
                   "  File \"/app/a.py\", line 5, in get\n    load()\n"
                   "  File \"/venv/lib/python3.12/site-packages/db.py\", line 7, in load\n"
                   "    raise Down(text)\ndb.Down: first\nsecond\n",
                   "db.Down: first\nsecond [get:5]"));
    CHECK(reads_as("retrying\n" LOOKUP "retrying\n" TRACEBACK
                   "  File \"/app/b.py\", line 1, in last\nOSError: full",
                   "OSError: full [last:1]"));
    CHECK(reads_as("  + Exception Group " TRACEBACK "  |   File \"/app/a.py\", line 8, in run\n"
                   "  | ExceptionGroup: tasks (2 sub-exceptions)\n"
                   "  +-+---------------- 1 ----------------\n    | " TRACEBACK
                   "    |   File \"/app/a.py\", line 2, in one\n    | ValueError: one\n"
                   "    +---------------- 2 ----------------\n    | " TRACEBACK
                   "    |   File \"/app/a.py\", line 4, in two\n    | TypeError: two\n"
                   "    +------------------------------------\n",
                   "ValueError: one [one:2] < ExceptionGroup: tasks (2 sub-exceptions) [run:8]"));
}

static void jvm(void) {
    CHECK(reads_as(
        "12:00:00 ERROR listener failed\norg.springframework.Failed: Listener threw exception\n"
        "\tat org.springframework.Container.run(Container.java:1) ~[spring-6.1.jar:6.1]\n"
        "\tSuppressed: java.io.IOException: close\n\t\tat com.shop.Db.close(Db.java:2)\n"
        "\tCaused by: java.io.EOFException\n\t\t... 1 more\n"
        "Caused by: java.lang.IllegalStateException: no currency\n"
        "\tat java.base/java.util.Objects.check(Objects.java:3)\n"
        "\tat app//com.shop.Billing.charge(Billing.java:4) ~[shop-1.4.jar:1.4]\n"
        "\tat com.shop.Billing$$SpringCGLIB$$0.charge(<generated>)\n"
        "\tat com.shop.Billing_$$_jvst8a3_12.charge(Billing_$$_jvst8a3_12.java)\n"
        "\tat jdk.proxy2/jdk.proxy2.$Proxy81.charge(Unknown Source)\n\t... 12 more\n"
        "Caused by: java.net.SocketException: reset\n\t... 14 more\n",
        "java.net.SocketException: reset [] < "
        "java.lang.IllegalStateException: no currency [com.shop.Billing.charge:4] < "
        "org.springframework.Failed: Listener threw exception []"));
}

static void node(void) {
    CHECK(reads_as("/app/job.js:2\n  throw e;\n  ^\n\nError: cannot pay\n"
                   "    at async pay (file:///app/job.js:2:9)\n"
                   "    at Module._compile (node:internal/modules/cjs/loader:1521:14) {\n"
                   "  [cause]: TypeError [ERR_X]: bad\n"
                   "      at get (/app/node_modules/got/index.js:1:1)\n      at /app/api.js:7:3\n"
                   "      at Array.map (<anonymous>)\n}\n\nNode.js v20.20.2\n",
                   "TypeError: bad [/app/api.js:7] < Error: cannot pay [pay:2]"));
}

#define UNCAUGHT(value) "/app/job.js:2\n  throw e;\n  ^\n" value "\n\nNode.js v20.20.2\n"

static void node_without_frames(void) {
    CHECK(reads_as(UNCAUGHT("db is locked\n(Use `node --trace-uncaught ...` to show where)"),
                   "uncaught: db is locked []"));
    CHECK(reads_as("Error: logged\n    at f (/app/a.js:1:1)\n" UNCAUGHT(
                       "\n[Error: ENOENT: open 'a'] {\n  errno: -2\n}"),
                   "Error: ENOENT: open 'a' []"));
    CHECK(reads_as("Error: no\n    at f (/app/a.js:1:1) {\n  [cause]: [Error: EACCES] {\n  }\n}",
                   "Error: EACCES [] < Error: no [f:1]"));
    CHECK(reads_as("  ^\nno version follows\n", ""));
}

static void the_first_member_of_an_aggregate_error_is_its_cause(void) {
#define MEMBERS                                                                                      \
    " {\n  [errors]: [\n    Error: one\n        at a (/app/a.js:1:1) {\n      errno: -111\n    },\n" \
    "    Error: two\n        at b (/app/a.js:2:1) {\n      [cause]: Error: three\n    }\n  ]\n}"
    CHECK(reads_as("AggregateError: all\n    at f (/app/a.js:3:1)" MEMBERS,
                   "Error: one [a:1] < AggregateError: all [f:3]"));
    CHECK(reads_as(UNCAUGHT("\n[AggregateError: all]" MEMBERS), "Error: one [a:1]"));
}

static void dotnet(void) {
    const char *expected = "Npgsql.PostgresException: down [Shop.Db.Save:5] < "
                           "Shop.Failed: not saved [Shop.Job.Run:9 Shop.Program.Main:0]";
#define DOTNET_FRAMES                                                                              \
    "Npgsql.PostgresException (0x80004005): down\r\n   at Npgsql.Command.Run(Boolean async)\r\n"   \
    "   at Shop.Db.Save(Order o) in C:\\src\\Db.cs:line 5\r\n"                                     \
    "   --- End of inner exception stack trace ---\r\n"                                            \
    "   at Shop.Job.Run() in C:\\src\\Job.cs:line 9\r\n"                                           \
    "--- End of stack trace from previous location ---\r\n"                                        \
    "   at System.Threading.Tasks.Task.Wait()\r\n   at Shop.Program.Main(String[] args)"
    CHECK(
        reads_as("Unhandled exception. Shop.Failed: not saved\r\n ---> " DOTNET_FRAMES, expected));
    CHECK(reads_as("Shop.Failed: not saved ---> " DOTNET_FRAMES, expected));
    CHECK(reads_as("   at Shop.Job.Run() in /src/Job.cs:line 9", ":  [Shop.Job.Run:9]"));
}

static void go(void) {
    CHECK(
        reads_as("panic: no currency [recovered]\n\tpanic: again\n\ngoroutine 7 [running]:\n"
                 "main.guard.func1()\n\t/app/main.go:3 +0x1d\n"
                 "panic({0x4a5b6c, 0x3})\n\t/opt/go1.22/src/runtime/panic.go:770 +0x132\n"
                 "encoding/json.Marshal(...)\n\t/opt/go1.22/src/encoding/json/encode.go:1\n"
                 "github.com/lib/pq.Open()\n\t/go/pkg/mod/github.com/lib/pq@v1.10.9/conn.go:2\n"
                 "shop/billing.(*Job).Run(0xc000010000)\n\t/app/billing/job.go:42 +0x1d\n\n"
                 "goroutine 1 [chan receive]:\nmain.main()\n\t/app/main.go:9 +0x1\nexit status 2\n",
                 "panic: no currency [shop/billing.(*Job).Run:42]"));
}

static void ruby(void) {
    CHECK(reads_as(
        "job.rb:9:in 'Job#run': import failed (Shop::Failed)\n"
        "\tfrom /var/lib/gems/3.3.0/gems/sidekiq-7/lib/a.rb:1:in 'call'\n"
        "job.rb:4:in `/': divided by 0 (ZeroDivisionError)\n\tfrom job.rb:4:in `share'\n",
        "ZeroDivisionError: divided by 0 [share:4] < Shop::Failed: import failed [Job#run:9]"));
}

static void php(void) {
    CHECK(reads_as(
        "PHP Fatal error:  Uncaught PDOException: gone in /app/vendor/db/Db.php:3\n"
        "Stack trace:\n#0 /app/src/Job.php(7): Db->query('x')\n"
        "#1 /app/run.php(2): App\\Job->run()\n#2 {main}\n\n"
        "Next App\\Failed: not in stock in /app/src/Job.php:9\nStack trace:\n"
        "#0 /app/run.php(2): App\\Job->run()\n#1 {main}\n  thrown in /app/src/Job.php on line 9",
        "PDOException: gone [App\\Job->run:7 {main}:2] < "
        "App\\Failed: not in stock [App\\Job->run:9 {main}:2]"));
}

static void rust(void) {
    CHECK(
        reads_as("thread 'main' panicked at src/main.rs:4:5:\nno currency\n"
                 "note: run with `RUST_BACKTRACE=1` environment variable to display a backtrace\n",
                 "panic: no currency [src/main.rs:4]"));
    CHECK(reads_as("thread 'main' panicked at 'no currency', src/main.rs:4:5\n",
                   "panic: no currency [src/main.rs:4]"));
    CHECK(reads_as(
        "Error: cannot load\n\nCaused by:\n    0: cannot read\n    1: not found\n\n"
        "Stack backtrace:\n   0: anyhow::error::new\n   1: shop::load::h0123456789abcdef\n"
        "             at ./src/load.rs:8:5\n   2: std::rt::lang_start\n",
        "Error: not found [shop::load:8] < Error: cannot read [] < Error: cannot load []"));
}

static void other_text_is_no_trace(void) {
    CHECK(reads_as("", ""));
    CHECK(reads_as(
        "Error: no\n  at least 3 (three) are needed\nat noon\nat about 12:30\n#1 priority\n1: one",
        ""));
}

static void a_long_chain_keeps_both_ends(void) {
    struct buf text = {.max = SIZE_MAX};
    for (int i = 0; i < 30; i++)
        buf_printf(&text, "%sa.E%dError: x\n\tat a.B.c(B.java:1)\n", i > 0 ? "Caused by: " : "", i);
    struct trace t;
    CHECK(trace_parse(buf_span(&text), &t) && t.count == TRACE_CHAIN_MAX);
    CHECK(span_equal_str(t.chain[0].type, "a.E29Error"));
    CHECK(span_equal_str(t.chain[TRACE_CHAIN_MAX - 1].type, "a.E0Error"));
    buf_release(&text);
}

/* Repeats `filler` at each "@" of `form`, and checks that the shortened text reads like the whole. */
static void check_shortening(const char *form, const char *filler, const char *mark) {
    struct buf text = {.max = SIZE_MAX}, storage = {.max = 4096};
    struct buf whole = {.max = SIZE_MAX}, shortened = {.max = SIZE_MAX};
    for (const char *c = form; *c != '\0'; c++) {
        for (int i = 0; *c == '@' && i < 300; i++)
            buf_add_str(&text, filler);
        buf_add(&text, c, *c != '@');
    }
    const struct span result = trace_fit(buf_span(&text), 4096, &storage);
    describe(buf_span(&text), &whole);
    describe(result, &shortened);
    CHECK(text.n > 4096 && result.n <= 4096 && memmem(result.p, result.n, mark, strlen(mark)));
    CHECK(whole.n > 0 && span_equal(buf_span(&whole), buf_span(&shortened)));
    buf_release(&text);
    buf_release(&storage);
    buf_release(&whole);
    buf_release(&shortened);
}

static void shortening_keeps_the_chain(void) {
    check_shortening("a.OuterError: x\n@Caused by: a.RootError: y\n@\tat com.shop.B.c(B.java:1)\n@",
                     "\tat org.apache.Filter.run(Filter.java:1)\n", "... 294 frames omitted");
    check_shortening(TRACEBACK "@  File \"/app/a.py\", line 3, in get\n    x\n@KeyError: 'k'\n",
                     "  File \"/lib/site-packages/a.py\", line 1, in f\n    g()\n",
                     "frames omitted");
    check_shortening("RangeError: deep\n@", "    at walk (/app/tree.js:1:1)\n", "frames omitted");
    check_shortening("a.rb:1:in `f': outer (A)\n@a.rb:2:in `g': root (B)\n@",
                     "\tfrom /gems/x.rb:1:in `call'\n", "frames omitted");
    check_shortening("@" LOOKUP "\n@", "INFO another log line\n", "lines omitted");
}

static void other_text_loses_its_end(void) {
    static char text[5000];
    struct buf storage = {.max = 4096};
    memset(text, 'x', sizeof text);
    CHECK(span_equal(trace_fit(span_of(text, sizeof text), 4096, &storage), span_of(text, 4096)));
    buf_release(&storage);
}

int main(void) {
    RUN(python);
    RUN(jvm);
    RUN(node);
    RUN(node_without_frames);
    RUN(the_first_member_of_an_aggregate_error_is_its_cause);
    RUN(dotnet);
    RUN(go);
    RUN(ruby);
    RUN(php);
    RUN(rust);
    RUN(other_text_is_no_trace);
    RUN(a_long_chain_keeps_both_ends);
    RUN(shortening_keeps_the_chain);
    RUN(other_text_loses_its_end);
    return check_done();
}
