/* Tells application frames from those of libraries and the runtime: by the installation folder where a
 * trace has paths, and otherwise by well-known namespaces. */
#include "base/ascii.h"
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

bool frame_is_in_versioned_jar(const struct trace_frame *f) {
    const size_t end = offset_of(f->archive, ".jar");
    return end > 0 && end < f->archive.n && is_digit(f->archive.p[end - 1]);
}

/* Generated proxies and lambda classes have "$$" or "$Proxy" in their names. */
bool frame_is_generated_class(const struct trace_frame *f) {
    return contains(f->function, "$$") || contains(f->function, "_$") ||
           contains(f->function, "Proxy$") || contains(f->function, "$Proxy");
}

/* Applications are packaged in versioned archives too, so the name must also suggest a public project. */
static bool is_published_jar(const struct trace_frame *f) {
    return (span_starts_with(f->function, "org.") || span_starts_with(f->function, "io.")) &&
           frame_is_in_versioned_jar(f);
}

static enum frame_origin jvm_origin(const struct trace_frame *f) {
    if (HAS_PREFIX(f->function, jvm_runtime))
        return FRAME_RUNTIME;
    return choose(HAS_PREFIX(f->function, jvm_libraries) || is_published_jar(f),
                  frame_is_generated_class(f));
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

/* -- rules since release 0.4 ------------------------------------------------------------------- */

/* clang-format off */
static const struct span more_jvm_libraries[] = {
    NAME("android."), NAME("androidx."), NAME("com.android."), NAME("dalvik."), NAME("lambdainternal."),
    NAME("com.alibaba."), NAME("com.auth0."), NAME("com.baomidou."), NAME("com.clickhouse."), NAME("com.datastax."),
    NAME("com.github.benmanes."), NAME("com.hazelcast."), NAME("com.ibm.db2."), NAME("com.ibm.mq."),
    NAME("com.jayway."), NAME("com.jcraft."), NAME("com.mchange."), NAME("com.netflix."), NAME("com.networknt."),
    NAME("com.nimbusds."), NAME("com.opencsv."), NAME("com.querydsl."), NAME("com.sendgrid."),
    NAME("com.thoughtworks.xstream."), NAME("com.twilio."), NAME("com.typesafe."), NAME("co.elastic."), NAME("brave."),
    NAME("datadog."), NAME("freemarker."), NAME("graphql."), NAME("liquibase."), NAME("springfox."),
    NAME("io.debezium."), NAME("io.dropwizard."), NAME("io.fabric8."), NAME("io.jsonwebtoken."), NAME("io.minio."),
    NAME("io.nats."), NAME("io.r2dbc."), NAME("io.swagger."), NAME("io.temporal."), NAME("org.attoparser."),
    NAME("org.axonframework."), NAME("org.bouncycastle."), NAME("org.camunda."), NAME("org.codehaus."),
    NAME("org.flywaydb."), NAME("org.gradle."), NAME("org.hsqldb."), NAME("org.jdbi."), NAME("org.jetbrains."),
    NAME("org.joda."), NAME("org.jsoup."), NAME("org.mockito."), NAME("org.modelmapper."), NAME("org.neo4j."),
    NAME("org.opensearch."), NAME("org.springdoc."), NAME("org.testng."), NAME("org.thymeleaf."), NAME("org.wildfly."),
    NAME("org.xerial."), NAME("org.xnio."),
};
static const struct span more_dotnet_libraries[] = {
    NAME("EasyNetQ."), NAME("GreenPipes."), NAME("Wolverine."), NAME("DotNetCore.CAP."), NAME("Quartz."),
    NAME("Serilog."), NAME("NLog."), NAME("Sentry."), NAME("OpenTelemetry."), NAME("Swashbuckle."), NAME("MySql."),
    NAME("Oracle."), NAME("Pomelo."), NAME("NHibernate."), NAME("Marten."), NAME("LinqToDB."), NAME("Elasticsearch."),
    NAME("Elastic."), NAME("RestSharp."), NAME("Refit."), NAME("Flurl."), NAME("MailKit."), NAME("MimeKit."),
    NAME("SendGrid."), NAME("Stripe."), NAME("CsvHelper."), NAME("SixLabors."), NAME("Renci."), NAME("SimpleInjector."),
    NAME("Ninject."), NAME("Mono."), NAME("Interop."), NAME("Xunit."), NAME("NUnit."), NAME("Yarp."),
};
/* Applications use some of these names too, so they count only in an installation folder. */
static const char *const python_packages[] = {
    "PIL", "aiohttp", "amqp", "anthropic", "anyio", "asgiref", "asyncpg", "attr", "azure", "bs4", "bson", "celery",
    "cffi", "chalice", "click", "cryptography", "dateutil", "django", "dns", "dramatiq", "elasticsearch", "fastapi",
    "flask", "google", "grpc", "h11", "httpx", "jinja2", "jmespath", "jose", "jsonschema", "jwt", "langchain", "lxml",
    "mangum", "marshmallow", "mysql", "numpy", "openai", "openpyxl", "opentelemetry", "pandas", "paramiko", "pg8000",
    "pika", "psycopg", "pyarrow", "pydantic", "pymongo", "pymysql", "pynamodb", "pytz", "redis", "requests", "scipy",
    "simplejson", "sklearn", "snowflake", "sqlalchemy", "stripe", "tenacity", "torch", "twilio", "uvicorn", "wrapt",
    "yaml", "zappa", NULL,
};
static const char *const python_installation_folders[] = {
    "task", "package", "packages", "python", "lib", "libs", "deps", "dependencies", "wwwroot", NULL,
};
/* These count in any folder. */
static const struct span python_library_paths[] = {
    NAME("vendor/"), NAME("_vendor/"), NAME("vendored/"), NAME("aiobotocore/"), NAME("aws_lambda_powertools/"),
    NAME("aws_xray_sdk/"), NAME("awslambdaric/"), NAME("billiard/"), NAME("boto3/"), NAME("botocore/"),
    NAME("confluent_kafka/"), NAME("datadog_lambda/"), NAME("ddtrace/"), NAME("googleapiclient/"), NAME("httpcore/"),
    NAME("kombu/"), NAME("langchain_core/"), NAME("opensearchpy/"), NAME("psycopg2/"), NAME("pydantic_core/"),
    NAME("s3transfer/"), NAME("sentry_sdk/"), NAME("serverless_sdk/"), NAME("slack_sdk/"), NAME("starlette/"),
    NAME("urllib3/"), NAME("werkzeug/"), NAME("celery/app/"), NAME("django/db/"), NAME("httpx/_"), NAME("pandas/core/"),
    NAME("pydantic/main.py"), NAME("requests/adapters.py"), NAME("requests/api.py"), NAME("requests/sessions.py"),
    NAME("sqlalchemy/engine/"), NAME("sqlalchemy/orm/"), NAME("sqlalchemy/pool/"), NAME("sqlalchemy/sql/"),
    NAME("sqlalchemy/util/"),
};
/* A Django application may have a requests/models.py too. */
static const char *const requests_methods[] = {"raise_for_status", "json", "prepare", "prepare_url", "generate", NULL};
/* Before Node.js 16, built-in modules had no "node:". */
static const struct span node_builtins[] = {
    NAME("_stream_"), NAME("_http_"), NAME("_tls_"), NAME("assert.js"), NAME("buffer.js"), NAME("child_process.js"),
    NAME("dns.js"), NAME("domain.js"), NAME("events.js"), NAME("fs.js"), NAME("module.js"), NAME("net.js"),
    NAME("path.js"), NAME("timers.js"), NAME("url.js"), NAME("vm.js"), NAME("zlib.js"),
};
/* clang-format on */

/* Recognizes a library that `pip install --target` has put beside the application. */
static bool is_bundled_python(struct span path) {
    bool is_installation = false;
    for (size_t depth = 0; contains(path, "/"); path = after_word(path, "/"), depth++) {
        const struct span folder = before_word(path, "/");
        if (HAS_PREFIX(path, python_library_paths) ||
            ((depth == 0 || is_installation) && span_is_one_of(folder, python_packages)))
            return true;
        is_installation = span_is_one_of(folder, python_installation_folders) ||
                          span_ends_with(folder, ".zip") ||
                          (depth == 1 && span_equal_str(folder, "app"));
    }
    return false;
}

/* Decorators and data classes compile short functions from strings. `python -c` has the same file name. */
static bool is_generated_python(const struct trace_frame *f) {
    if (span_equal_str(f->file, "<string>"))
        return span_starts_with(f->function, "__") ||
               (f->line == 2 && !span_equal_str(f->function, "<module>"));
    return span_starts_with(f->file, "<") &&
           (contains(f->file, " ") || span_starts_with(f->file, "<decorator-gen"));
}

static bool is_windows_python(struct span file) {
    return span_starts_with(after_word(after_last_word(file, "\\Python"), "\\"), "lib\\");
}

/* Rails abbreviates the path of a gem: "rack (2.0.5) lib/rack/etag.rb". */
static bool is_abbreviated_gem(struct span file) {
    const struct span version = after_word(file, " (");
    return version.n > 0 && is_digit(version.p[0]) && contains(version, ") ");
}

enum frame_origin frame_origin_refine(enum trace_language language, const struct trace_frame *f) {
    const struct span file = f->file;
    if (span_starts_with(file, "/var/runtime/") || span_starts_with(file, "file:///var/runtime/"))
        return FRAME_LIBRARY; /* Lambda's bootstrap and SDK */
    bool is_library = false;
    switch (language) {
    case TRACE_PYTHON:
        is_library = is_bundled_python(file) || is_generated_python(f) || is_windows_python(file) ||
                     span_ends_with(file, ".pyx") || span_ends_with(file, ".pxi") ||
                     (span_ends_with(file, "requests/models.py") &&
                      span_is_one_of(f->function, requests_methods));
        break;
    case TRACE_JVM:
        is_library = HAS_PREFIX(f->function, more_jvm_libraries);
        break;
    case TRACE_NODE:
        is_library = HAS_PREFIX(file, node_builtins);
        break;
    case TRACE_DOTNET:
        is_library = HAS_PREFIX(f->function, more_dotnet_libraries);
        break;
    case TRACE_RUBY:
        is_library = is_abbreviated_gem(file) || span_ends_with(file, "bin/bundle") ||
                     span_ends_with(file, "bin/rails") || span_ends_with(file, "bin/sidekiq");
        break;
    case TRACE_PHP:
        is_library = contains(file, "\\vendor\\") || span_starts_with(file, "vendor/");
        break;
    case TRACE_GO:
    case TRACE_RUST:
    case TRACE_NONE:
        break;
    }
    return is_library ? FRAME_LIBRARY : FRAME_APPLICATION;
}
