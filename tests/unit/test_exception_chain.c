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

static void python_paths(void) {
    CHECK(reads_as("Traceback (most recent call last):\n"
                   "  File \"C:\\app\\worker.py\", line 3, in <module>\n"
                   "  File \"C:\\Python311\\Lib\\json\\decoder.py\", line 355, in raw_decode\n"
                   "ValueError: x\n",
                   "ValueError: x [<module>:3]"));
    CHECK(reads_as("Traceback (most recent call last):\n"
                   "  File \"<frozen runpy>\", line 198, in _run_module_as_main\n"
                   "  File \"/usr/lib/python3.11/json/decoder.py\", line 355, in raw_decode\n"
                   "ValueError: x\n",
                   "ValueError: x []"));
}

static void jvm_generated_and_reordered_frames(void) {
    CHECK(reads_as(
        "java.lang.IllegalStateException: could not process order 17\n"
        "\tat com.acme.OrderService.process(OrderService.java:42)\n"
        "\tat com.acme.Worker.run(Worker.java:10)\n"
        "\tat java.base/java.util.concurrent.ThreadPoolExecutor.runWorker("
        "ThreadPoolExecutor.java:1136)\n"
        "Caused by: java.sql.SQLException: deadlock\n"
        "\tat org.postgresql.core.v3.QueryExecutorImpl.execute(QueryExecutorImpl.java:35)\n"
        "\tat app//com.acme.Orders.lambda$save$0(Orders.java:77)\n"
        "\tat com.acme.Orders$1.save(Orders.java:70)\n"
        "\tat com.acme.Orders$$Lambda$123/0x0000000800c8.run(Unknown Source)\n"
        "\tat com.acme.Repo$$EnhancerBySpringCGLIB$$1a2b3c4.save(<generated>)\n"
        "\tat com.acme.OrderService.process(OrderService.java:40)\n"
        "\t... 12 more\n",
        "java.sql.SQLException: deadlock [com.acme.Orders.lambda$save$0:77 com.acme.Orders$1.save:70 com.acme.OrderService.process:40] < java.lang.IllegalStateException: could not process order 17 [com.acme.OrderService.process:42 com.acme.Worker.run:10]"));
    CHECK(
        reads_as("kotlin.KotlinNullPointerException\n"
                 "\tat kotlin.collections.CollectionsKt.first(Collections.kt:1)\n"
                 "\tat com.acme.MainKt$main$1.invokeSuspend(Main.kt:12)\n"
                 "\tat kotlinx.coroutines.DispatchedTask.run(DispatchedTask.kt:106)\n",
                 "kotlin.KotlinNullPointerException:  [com.acme.MainKt$main$1.invokeSuspend:12]"));
    CHECK(reads_as("com.acme.F: z\n\tat com.acme.B.b(B.java:3)\n"
                   "Wrapped by: com.acme.E: y\n\tat com.acme.A.a(A.java:3)\n",
                   "com.acme.F: z [com.acme.B.b:3] < com.acme.E: y [com.acme.A.a:3]"));
    CHECK(reads_as("java.lang.StackOverflowError\n\tat com.acme.T.walk(T.java:3)\n"
                   "\tat com.acme.T.walk(T.java:3)\n\tat com.acme.T.walk(T.java:3)\n"
                   "\tat com.acme.T.start(T.java:1)\n",
                   "java.lang.StackOverflowError:  [com.acme.T.walk:3 com.acme.T.start:1]"));
}

static void node_frames(void) {
    CHECK(reads_as(
        "TypeError: Cannot read properties of undefined (reading 'id')\n"
        "    at Array.map (<anonymous>)\n"
        "    at process (/app/src/orders.js:10:5)\n"
        "    at async Worker.handle [as run] (file:///app/src/worker.mjs:3:1)\n"
        "    at new Client (/app/node_modules/pg/lib/client.js:7:12)\n"
        "    at /app/dist/main.3f2a1b9c.js:1:77120\n"
        "    at Object.<anonymous> (C:\\app\\index.js:1:1)\n"
        "    at Module._compile (node:internal/modules/cjs/loader:1105:14)\n"
        "    at process.processTicksAndRejections (node:internal/process/task_queues:95:5)\n"
        "    at async Promise.all (index 0)\n",
        "TypeError: Cannot read properties of undefined (reading 'id') [process:10 Worker.handle:3 /app/dist/main.3f2a1b9c.js:1 Object.<anonymous>:1]"));
}

static void go_panics(void) {
    CHECK(reads_as(
        "panic: runtime error: invalid memory address or nil pointer dereference\n"
        "[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x45e1f2]\n"
        "\n"
        "goroutine 7 [running]:\n"
        "main.process(0xc000010000, {0x4a5b6c, 0x3})\n"
        "\t/app/main.go:42 +0x1d\n"
        "main.(*Worker).Handle(...)\n"
        "\t/app/worker.go:10\n"
        "main.main.func1()\n"
        "\t/app/main.go:12 +0x2a\n"
        "created by main.main in goroutine 1\n"
        "\t/app/main.go:11 +0x25\n"
        "\n"
        "goroutine 1 [chan receive]:\n"
        "main.main()\n"
        "\t/app/main.go:20 +0x99\n",
        "panic: runtime error: invalid memory address or nil pointer dereference [main.process:42 main.(*Worker).Handle:10 main.main.func1:12 main.main:11]"));
    CHECK(reads_as("goroutine 18 [running]:\n"
                   "runtime/debug.Stack()\n"
                   "\t/usr/local/go/src/runtime/debug/stack.go:24 +0x5e\n"
                   "main.guard.func1()\n"
                   "\t/build/guard.go:9 +0x3a\n"
                   "panic({0x47a6c0?, 0x4b8f10?})\n"
                   "\t/usr/local/go/src/runtime/panic.go:914 +0x21f\n"
                   "runtime.panicmem()\n"
                   "\t/usr/local/go/src/runtime/panic.go:260 +0x1\n"
                   "main.process(0xc0000a4000, {0x51b6c, 0x3})\n"
                   "\t/build/main.go:44 +0x1d\n"
                   "main.(*Worker).Handle(...)\n"
                   "\t/build/worker.go:11\n"
                   "main.main.func2()\n"
                   "\t/build/main.go:13 +0x2a\n",
                   ":  [main.process:44 main.(*Worker).Handle:11 main.main.func2:13]"));
    CHECK(reads_as("no rows\n"
                   "github.com/acme/orders/v2.Load\n"
                   "\t/app/orders/load.go:7\n"
                   "net/http.HandlerFunc.ServeHTTP\n"
                   "\t/usr/local/go/src/net/http/server.go:2136\n",
                   ":  [github.com/acme/orders/v2.Load:7]"));
}

static void ruby_backtraces(void) {
    CHECK(reads_as(
        "app/models/order.rb:42:in `process': undefined method `total' for nil:NilClass "
        "(NoMethodError)\n"
        "\tfrom app/workers/order_worker.rb:10:in `block in perform'\n"
        "\tfrom /usr/lib/ruby/3.0.0/monitor.rb:202:in `synchronize'\n"
        "\tfrom /usr/lib/ruby/gems/3.0.0/gems/sidekiq-6.5.1/lib/sidekiq/processor.rb:7:in "
        "`run'\n"
        "\tfrom <internal:kernel>:187:in `loop'\n",
        "NoMethodError: undefined method `total' for nil:NilClass [process:42 block in perform:10]"));
    CHECK(reads_as("/srv/app/models/order.rb:45:in 'Order#process'\n"
                   "/srv/app/workers/order_worker.rb:11:in 'block in OrderWorker#perform'\n",
                   ":  [Order#process:45 block in OrderWorker#perform:11]"));
    CHECK(reads_as(
        "a.rb:5:in `rescue in foo': outer (RuntimeError)\n"
        "\tfrom a.rb:2:in `foo'\n"
        "\tfrom a.rb:9:in `<main>'\n"
        "b.rb:3:in `divide': divided by 0 (ZeroDivisionError)\n"
        "\tfrom a.rb:3:in `foo'\n"
        "\tfrom a.rb:9:in `<main>'\n",
        "ZeroDivisionError: divided by 0 [divide:3 foo:3 <main>:9] < RuntimeError: outer [rescue in foo:5 foo:2 <main>:9]"));
}

static void php_internal_functions(void) {
    CHECK(reads_as(
        "PHP Fatal error:  Uncaught App\\OrderException: bad in /app/src/Orders.php:42\n"
        "Stack trace:\n"
        "#0 /app/src/Worker.php(10): App\\Orders->process(Object(App\\Message), 7)\n"
        "#1 [internal function]: App\\Worker->App\\{closure}('...')\n"
        "#2 /app/src/Worker.php(30): array_map(Object(Closure), Array)\n"
        "#3 /app/bin/worker(7): App\\Worker::run()\n"
        "#4 {main}\n"
        "  thrown in /app/src/Orders.php on line 42\n",
        "App\\OrderException: bad [App\\Orders->process:42 App\\Worker->App\\{closure}:10 {main}:30]"));
}

static void dotnet_closures(void) {
    CHECK(reads_as(
        "System.InvalidOperationException: Sequence contains no elements\n"
        "   at System.Linq.ThrowHelper.ThrowNoElementsException()\n"
        "   at System.Linq.Enumerable.First[TSource](IEnumerable`1 source)\n"
        "   at Acme.Orders.OrderService.<ProcessAsync>d__5.MoveNext() in "
        "/src/OrderService.cs:line 42\n"
        "--- End of stack trace from previous location where exception was thrown ---\n"
        "   at Acme.Orders.Worker.<>c__DisplayClass3_0.<Run>b__0(Int32 id)\n"
        "   at Acme.Orders.Worker.Handle(String a, Int32 b) in /src/Worker.cs:line 7\n",
        "System.InvalidOperationException: Sequence contains no elements [Acme.Orders.OrderService.<ProcessAsync>d__5.MoveNext:42 Acme.Orders.Worker.<>c__DisplayClass3_0.<Run>b__0:0 Acme.Orders.Worker.Handle:7]"));
}

static void rust_panics(void) {
    CHECK(reads_as(
        "thread 'main' panicked at src/main.rs:4:5:\n"
        "index out of bounds: the len is 3 but the index is 7\n"
        "stack backtrace:\n"
        "   0: rust_begin_unwind\n"
        "             at /rustc/82e1608dfa6e0b5569232559e3d385fea5a93112/library/std/src/"
        "panicking.rs:645:5\n"
        "   1: core::panicking::panic_fmt\n"
        "             at /rustc/82e1608dfa6e0b5569232559e3d385fea5a93112/library/core/src/"
        "panicking.rs:72:14\n"
        "   2: orders::process\n"
        "             at ./src/main.rs:4:5\n"
        "   3: <orders::Worker as orders::Run>::run\n"
        "             at ./src/worker.rs:9:9\n"
        "   4: orders::main\n"
        "             at ./src/main.rs:12:5\n"
        "   5: core::ops::function::FnOnce::call_once\n"
        "note: Some details are omitted\n",
        "panic: index out of bounds: the len is 3 but the index is 7 [orders::process:4 <orders::Worker as orders::Run>::run:9 orders::main:12]"));
}

static void other_text_is_no_trace(void) {
    CHECK(reads_as("at home (kitchen)\nat last.\nat", ""));
    CHECK(reads_as("File \"a.txt\" is gone\nmain.go: the file\nsee a.rb:x:in `y'", ""));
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
    RUN(python_paths);
    RUN(jvm_generated_and_reordered_frames);
    RUN(node_frames);
    RUN(go_panics);
    RUN(ruby_backtraces);
    RUN(php_internal_functions);
    RUN(dotnet_closures);
    RUN(rust_panics);
    RUN(other_text_is_no_trace);
    RUN(a_long_chain_keeps_both_ends);
    RUN(shortening_keeps_the_chain);
    RUN(other_text_loses_its_end);
    return check_done();
}
