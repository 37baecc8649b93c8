/* Tells application frames from those of libraries and the runtime: by the installation folder where a
 * trace has paths, and otherwise by well-known namespaces. */
#include "model/ascii.h"
#include "model/stacktrace/scan.h"

#define NAME(text)                                                                                 \
    { (const uint8_t *)(text), sizeof(text) - 1 }
#define HAS_PREFIX(s, names) has_prefix(s, names, sizeof(names) / sizeof *(names))

/* clang-format off */
static const struct span jvm_runtime[] = {
    NAME("java."), NAME("javax."), NAME("jdk."), NAME("sun."), NAME("com.sun."), NAME("kotlin."),
    NAME("kotlinx."), NAME("scala."), NAME("groovy."), NAME("clojure."), NAME("org.codehaus.groovy."),
};
static const struct span jvm_libraries[] = {
    NAME("org.springframework."), NAME("org.apache."), NAME("org.hibernate."), NAME("org.eclipse."),
    NAME("org.postgresql."), NAME("org.mariadb."), NAME("org.h2."), NAME("org.sqlite."), NAME("org.jooq."),
    NAME("org.mybatis."), NAME("org.jboss."), NAME("org.glassfish."), NAME("org.aspectj."), NAME("org.json."),
    NAME("org.junit."), NAME("org.slf4j."), NAME("org.yaml."), NAME("org.quartz."), NAME("org.redisson."),
    NAME("org.elasticsearch."), NAME("org.bson."), NAME("com.fasterxml."), NAME("com.google."),
    NAME("com.rabbitmq."), NAME("com.zaxxer."), NAME("com.mysql."), NAME("com.mongodb."), NAME("com.amazonaws."),
    NAME("com.azure."), NAME("com.microsoft."), NAME("com.squareup."), NAME("com.stripe."), NAME("io.netty."),
    NAME("io.grpc."), NAME("io.micrometer."), NAME("io.opentelemetry."), NAME("io.quarkus."), NAME("io.smallrye."),
    NAME("io.vertx."), NAME("io.micronaut."), NAME("io.awspring."), NAME("io.confluent."), NAME("io.lettuce."),
    NAME("io.reactivex."), NAME("io.undertow."), NAME("io.sentry."), NAME("io.ktor."),
    NAME("io.github.resilience4j."), NAME("software.amazon."), NAME("jakarta."), NAME("reactor."), NAME("akka."),
    NAME("okhttp3."), NAME("okio."), NAME("retrofit2."), NAME("feign."), NAME("redis.clients."), NAME("oracle."),
    NAME("javassist."), NAME("net.bytebuddy."), NAME("net.sf."), NAME("ch.qos."), NAME("tools.jackson."),
};
static const struct span dotnet_libraries[] = {
    NAME("Microsoft."), NAME("Azure."), NAME("Amazon."), NAME("Google."), NAME("Grpc."), NAME("Newtonsoft."),
    NAME("Npgsql."), NAME("MySqlConnector."), NAME("MongoDB."), NAME("StackExchange."), NAME("Dapper."),
    NAME("Polly."), NAME("MassTransit."), NAME("NServiceBus."), NAME("Rebus."), NAME("RabbitMQ."),
    NAME("Confluent."), NAME("MediatR."), NAME("AutoMapper."), NAME("FluentValidation."), NAME("Castle."),
    NAME("Autofac."), NAME("Hangfire."),
};
static const struct span node_runtime[] = {
    NAME("node:"), NAME("internal/"), NAME("<anonymous>"), NAME("native"), NAME("index "),
};
static const struct span rust_runtime[] = {
    NAME("std::"), NAME("core::"), NAME("alloc::"), NAME("rust_"), NAME("__"), NAME("_start"), NAME("unknown>"),
    NAME("fn("), NAME("&dyn "), NAME("F as "), NAME("T as "), NAME("E as "),
};
static const struct span rust_libraries[] = {
    NAME("tokio::"), NAME("futures_"), NAME("anyhow::"), NAME("eyre::"), NAME("backtrace::"), NAME("serde"),
};
/* clang-format on */

static bool has_prefix(struct span s, const struct span *names, size_t count) {
    for (const struct span *name = names; name < names + count; name++) {
        const size_t probe = name->n - 2; /* most names begin alike */
        if (s.n >= name->n && s.p[probe] == name->p[probe] && memcmp(s.p, name->p, name->n) == 0)
            return true;
    }
    return false;
}

static enum frame_origin choose(bool is_library, bool is_runtime) {
    return is_library ? FRAME_LIBRARY : is_runtime ? FRAME_RUNTIME : FRAME_APPLICATION;
}

/* Applications are packaged in versioned archives too, so the name must also suggest a public project. */
static bool is_published_jar(const struct trace_frame *f) {
    const size_t end = offset_of(f->archive, ".jar");
    return (span_starts_with(f->function, "org.") || span_starts_with(f->function, "io.")) &&
           end > 0 && end < f->archive.n && is_digit(f->archive.p[end - 1]);
}

static enum frame_origin jvm_origin(const struct trace_frame *f) {
    if (HAS_PREFIX(f->function, jvm_runtime))
        return FRAME_RUNTIME;
    /* Generated proxies and lambda classes have "$$" or "$Proxy" in their names. */
    return choose(HAS_PREFIX(f->function, jvm_libraries) || is_published_jar(f),
                  contains(f->function, "$$") || contains(f->function, "_$") ||
                      contains(f->function, "Proxy$") || contains(f->function, "$Proxy"));
}

/* Only the standard library and the main package have no dot in their first path element, apart from
 * modules with a bare name. The file tells those apart. */
static enum frame_origin go_origin(const struct trace_frame *f) {
    if (span_starts_with(f->function, "runtime.") || span_starts_with(f->function, "runtime/") ||
        span_equal_str(f->function, "panic") || contains(f->file, "/golang.org/toolchain@"))
        return FRAME_RUNTIME;
    const struct span root = before_word(before_word(f->function, "/"), ".");
    static const char *const standard[] = {
        "bufio", "bytes",    "context", "crypto", "database", "encoding", "errors",
        "fmt",   "internal", "io",      "log",    "maps",     "math",     "net",
        "os",    "reflect",  "regexp",  "slices", "sort",     "strconv",  "strings",
        "sync",  "syscall",  "testing", "text",   "time",     NULL};
    return choose(contains(f->file, "@v") || contains(f->file, "/vendor/"),
                  span_is_one_of(root, standard) || contains(f->file, "/local/go/src/") ||
                      contains(f->file, "/lib/go"));
}

static enum frame_origin rust_origin(const struct trace_frame *f) {
    static const char *const startup[] = {"main", "start_thread", "clone", "clone3", NULL};
    struct span name = f->function;
    (void)remove_prefix(&name, "<");
    return choose(contains(f->file, "/registry/src/") || contains(f->file, "/git/checkouts/") ||
                      HAS_PREFIX(name, rust_libraries),
                  span_starts_with(f->file, "/rustc/") || contains(f->file, "/rustlib/") ||
                      HAS_PREFIX(name, rust_runtime) || span_is_one_of(name, startup));
}

enum frame_origin frame_origin_of(enum trace_language language, const struct trace_frame *f) {
    const struct span file = f->file;
    switch (language) {
    case TRACE_PYTHON:
        return choose(contains(file, "-packages/") || contains(file, "-packages\\"),
                      span_starts_with(file, "<frozen ") || contains(file, "/lib/python") ||
                          contains(file, "/lib64/python") || contains(file, "\\Lib\\"));
    case TRACE_JVM:
        return jvm_origin(f);
    case TRACE_NODE:
        return choose(contains(file, "node_modules"), HAS_PREFIX(file, node_runtime));
    case TRACE_DOTNET:
        return choose(HAS_PREFIX(f->function, dotnet_libraries),
                      span_starts_with(f->function, "System.") ||
                          span_starts_with(f->function, "lambda_method"));
    case TRACE_GO:
        return go_origin(f);
    case TRACE_RUBY:
        return choose(contains(file, "/gems/"),
                      span_starts_with(file, "<internal:") || contains(file, "/lib/ruby/"));
    case TRACE_PHP:
        return choose(contains(file, "/vendor/"), span_equal_str(file, "[internal function]"));
    case TRACE_RUST:
        return rust_origin(f);
    case TRACE_NONE:
        break;
    }
    return FRAME_APPLICATION;
}
