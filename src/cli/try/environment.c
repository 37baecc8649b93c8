#include "base/mem.h"
#include "cli/build_options.h"
#include "cli/servers.h"
#include "cli/settings.h"
#include "cli/text.h"
#include "cli/try/try.h"
#include "diagnosis/differences/mentions.h"
#include "model/scope.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#define USER_NAME "try"

/* The variables that tell workers where their broker is, and how to log in. */
enum address_form { HTTP_URL, HTTP_ADDRESS, TOKEN, AMQP_URL, SERVICEBUS_STRING };
static const struct {
    const char *name;
    enum address_form form;
} ADDRESSES[] = {
    {CLIENT_TRY_VARIABLE, HTTP_URL},
    {CLIENT_TRY_TOKEN_VARIABLE, TOKEN},
    {"NIXIE_SERVER", HTTP_URL},
    {"NIXIE_TOKEN", TOKEN},
    {"AWS_ENDPOINT_URL_SQS", HTTP_URL},
    {"PUBSUB_EMULATOR_HOST", HTTP_ADDRESS},
    {"AMQP_URL", AMQP_URL},
    {"CELERY_BROKER_URL", AMQP_URL},
    {"CELERY_BROKER_READ_URL", AMQP_URL},
    {"CELERY_BROKER_WRITE_URL", AMQP_URL},
    {"SERVICEBUS_CONNECTION_STRING", SERVICEBUS_STRING},
};
#define ADDRESS_COUNT (sizeof ADDRESSES / sizeof *ADDRESSES)
#define CELERY_EVENTS "CELERY_WORKER_TASK_EVENTS"

static bool has_prefix(const char *variable, const char *prefix) {
    return strncmp(variable, prefix, strlen(prefix)) == 0;
}

static bool has_name(const char *variable, const char *name) {
    return has_prefix(variable, name) && variable[strlen(name)] == '=';
}

/* A host without a port may be an ordinary word, so it counts only in a URL. */
static struct span address_of(const char *url) {
    const char *host = strstr(url, "//") + 2;
    const size_t n = strcspn(host, "/");
    return memchr(host, ':', n) != NULL ? span_of(host, n) : span_of(host - 2, n + 2);
}

bool environment_reveals_server(const struct cli *cli, const char *text) {
    for (unsigned i = 0; i < cli->servers->count; i++)
        if (text_quotes(span_str(text), address_of(cli->servers->urls[i])))
            return true;
    return cli->token != NULL && text_quotes(span_str(text), span_str(cli->token));
}

static char **environment_new(size_t added_count) {
    size_t n = 0;
    while (environ[n] != NULL)
        n++;
    return mem_alloc((n + added_count + 1) * sizeof(char *));
}

static char *__attribute__((format(printf, 1, 2))) variable_new(const char *format, ...) {
    char text[PATH_MAX + 64];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    return mem_strdup(text);
}

static bool consists_of(const char *text, const char *characters, size_t min, size_t max) {
    const size_t n = text != NULL ? strspn(text, characters) : 0;
    return n >= min && n <= max && text[n] == '\0';
}

/* True if the environment has an access key as AWS issues them. The handler may need it for other services, so the temporary server
 * accepts that key. A placeholder such as "test" could be guessed. */
static bool has_aws_key(void) {
#define ID_CHARACTERS "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZ"
    return consists_of(getenv("AWS_ACCESS_KEY_ID"), ID_CHARACTERS, 16, 32) &&
           consists_of(getenv("AWS_SECRET_ACCESS_KEY"),
                       ID_CHARACTERS "abcdefghijklmnopqrstuvwxyz+/", 40, 40);
}

char **environment_for_server(const struct try_server *t, size_t payload_bytes_max) {
    const char *user = NIXIE_HAS_AMQP ? ":" USER_NAME : "";
    char *settings[] = {
        variable_new("NIXIE_DATA=%s", t->directory),
        variable_new("NIXIE_PAYLOAD_MAX=%zu", payload_bytes_max),
        variable_new("NIXIE_HTTP=127.0.0.1:0"),
        variable_new("NIXIE_AMQP=%s", NIXIE_HAS_AMQP ? "127.0.0.1:0" : "off"),
        variable_new("NIXIE_TOKEN=%s", t->secret),
        variable_new("NIXIE_SQS_KEY=%s:%s%s",
                     has_aws_key() ? getenv("AWS_ACCESS_KEY_ID") : USER_NAME,
                     has_aws_key() ? getenv("AWS_SECRET_ACCESS_KEY") : t->secret, user),
#if NIXIE_HAS_AMQP
        variable_new("NIXIE_AMQP_USER=" USER_NAME ":%s", t->secret),
        variable_new("NIXIE_SERVICEBUS_KEY=" USER_NAME ":%s:" USER_NAME, t->secret),
#endif
        variable_new("NIXIE_OUTBOUND=off"),
        variable_new("NIXIE_DURABILITY=none"),
        variable_new("NIXIE_LOG_LEVEL=error"),
    };
    const size_t count = sizeof settings / sizeof *settings;
    char **env = environment_new(count), **next = env;
    for (size_t i = 0; i < count; i++)
        *next++ = settings[i];
    for (char **v = environ; *v != NULL; v++)
        if (!has_prefix(*v, "NIXIE_") && !has_name(*v, "NOTIFY_SOCKET"))
            *next++ = mem_strdup(*v);
    return env;
}

static void add_amqp_url(const struct try_server *t, const char *queue, struct buf *out) {
    struct span vhost, name;
    uint8_t plain[SCOPE_VHOST_BYTES];
    scope_split(span_str(queue), &vhost, &name);
    vhost = scope_vhost_plain(vhost, plain);
    char *text = strndup((const char *)vhost.p, vhost.n);
    buf_printf(out, "amqp://" USER_NAME ":%s@%s/", t->secret, t->amqp);
    text_add_segment(text, out);
    free(text);
}

static char *address_variable(size_t i, const struct try_server *t, const char *queue) {
    struct buf out = {.max = SIZE_MAX};
    buf_printf(&out, "%s=", ADDRESSES[i].name);
    switch (ADDRESSES[i].form) {
    case HTTP_URL:
        buf_printf(&out, "http://%s", t->http);
        break;
    case HTTP_ADDRESS:
        buf_add_str(&out, t->http);
        break;
    case TOKEN:
        buf_add_str(&out, t->secret);
        break;
    case AMQP_URL:
        add_amqp_url(t, queue, &out);
        break;
    case SERVICEBUS_STRING:
        buf_printf(&out,
                   "Endpoint=sb://%s;SharedAccessKeyName=" USER_NAME ";SharedAccessKey=%s;"
                   "UseDevelopmentEmulator=true",
                   t->amqp, t->secret);
        break;
    }
    buf_add_byte(&out, '\0');
    return (char *)out.p;
}

static bool is_replaced(const char *variable) {
    for (size_t i = 0; i < ADDRESS_COUNT; i++)
        if (has_name(variable, ADDRESSES[i].name))
            return true;
    return has_prefix(variable, "NIXIE_TOKEN") || has_name(variable, "NIXIE_CACERT") ||
           has_name(variable, CELERY_EVENTS);
}

static bool is_aws_credential(const char *variable) {
    return has_name(variable, "AWS_ACCESS_KEY_ID") || has_name(variable, "AWS_SECRET_ACCESS_KEY") ||
           has_name(variable, "AWS_SESSION_TOKEN") || has_name(variable, "AWS_SECURITY_TOKEN");
}

char **environment_for_worker(const struct cli *cli, const struct try_server *t,
                              const char *queue) {
    char **env = environment_new(ADDRESS_COUNT + 3), **next = env;
    for (size_t i = 0; i < ADDRESS_COUNT; i++)
        *next++ = address_variable(i, t, queue);
    *next++ = mem_strdup(CELERY_EVENTS "=true");
    const bool replaces_aws_key = !has_aws_key();
    if (replaces_aws_key) {
        *next++ = mem_strdup("AWS_ACCESS_KEY_ID=" USER_NAME);
        *next++ = variable_new("AWS_SECRET_ACCESS_KEY=%s", t->secret);
    }
    for (char **v = environ; *v != NULL; v++) {
        const size_t name_bytes = strcspn(*v, "=");
        if (is_replaced(*v) || (replaces_aws_key && is_aws_credential(*v)))
            continue;
        if (environment_reveals_server(cli, *v + name_bytes))
            cli_note(cli, "%.*s is not passed on: it has the real server's address or token",
                     (int)name_bytes, *v);
        else
            *next++ = mem_strdup(*v);
    }
    return env;
}

void environment_free(char **env) {
    for (char **v = env; *v != NULL; v++)
        free(*v);
    free(env);
}
