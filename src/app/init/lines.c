#include "app/init/lines.h"

#include "app/init/files.h"
#include "cli/build_options.h"

#include <assert.h>

#define LINES_MAX 32

struct line {
    const char *name, *comment;
    const char *value;       /* NULL or empty: the line is not active */
    const char *example;     /* shown as a comment while it is not active; NULL omits the line */
    const char *alternative; /* a setting that serves as well */
};

struct lines {
    struct line items[LINES_MAX]; /* up to the first without a name */
};

/* Copies lines up to the first without a name. */
static void append(struct lines *lines, const struct line *added) {
    size_t count = 0;
    while (lines->items[count].name != NULL)
        count++;
    for (; added->name != NULL; added++) {
        assert(count + 1 < LINES_MAX);
        lines->items[count++] = *added;
    }
}

static void recommend_server(const struct setup *s, struct lines *ret) {
    const bool has_tls = s->tls_cert[0] != '\0';
    const struct line lines[] = {
        {.name = "data", .value = s->data, .comment = "Where the queues and messages are stored."},
        {.name = "require-data",
         .value = "true",
         .comment = "Refuse to start if that directory is empty, as after a missing mount."},
        {.name = "token-file",
         .value = s->token,
         .alternative = "token",
         .comment =
             "The administrator's token. Give each application its own with `nixie token create`."},
        {.name = "tls-cert",
         .value = s->tls_cert,
         .comment = "The certificate chain. Reload the server after a renewal."},
        {.name = "tls-key", .value = s->tls_key, .comment = "Its private key."},
        {.name = "http",
         .value = has_tls ? "0.0.0.0:8072" : NULL,
         .comment = "Serve HTTPS, SQS and Pub/Sub to other machines."},
        {.name = "amqps",
         .value = has_tls && NIXIE_HAS_AMQP ? "0.0.0.0:5671" : NULL,
         .comment = "Serve AMQP over TLS to other machines."},
        {.name = "desk-url",
         .value = has_tls ? s->url : NULL,
         .comment = "Alerts link to the web console at this address."},
        {.name = "default.protect",
         .value = "true",
         .comment = "During an outage, retries wait instead of using up their attempts."},
        {.name = "default.max_retries",
         .value = "8",
         .comment =
             "Eight attempts span four minutes, which outlasts a short partial outage. The price: a bad\n"
             "# job runs at least eight times, and its page and a failing sample take four minutes."},
        {0},
    };
    append(ret, lines);
}

static void recommend_node(const struct setup *s, struct lines *ret) {
    const bool has_tls = s->tls_cert[0] != '\0';
    const struct line lines[] = {
        {.name = "cluster",
         .value = s->cluster,
         .comment = "The Kafka topic that holds the cluster's log."},
        {.name = "node",
         .value = s->node,
         .comment = "This node's name, which is unique in the cluster."},
        {.name = "node-host",
         .value = s->node_host,
         .comment = "The other nodes relay their clients to this host while it leads."},
        {.name = "kafka-properties",
         .value = s->kafka_properties,
         .comment = "How this node logs in to Kafka."},
        {.name = "status-http",
         .value = has_tls ? "0.0.0.0:8073" : NULL,
         .comment = "This node's own health checks and metrics, over HTTPS."},
        {.name = "amqp",
         .value = has_tls ? "off" : NULL,
         .comment =
             "Other nodes cannot relay to loopback, and any other address would expose passwords."},
        {0},
    };
    append(ret, lines);
}

static void recommend_alerts(const struct setup *s, struct lines *ret) {
    const struct line lines[] = {
        {.name = "pager",
         .value = s->pager,
         .example = "pagerduty:KEY",
         .comment = "Receives missed objectives and the server's own problems."},
        {.name = "chat",
         .value = s->chat,
         .example = "slack:URL",
         .comment =
             "Receives earlier warnings, new causes of failure and the server's own problems."},
        {.name = "heartbeat",
         .value = s->heartbeat,
         .example = "URL",
         .comment =
             "Called every minute, so that another service can tell you when this server is down."},
        {.name = "backup-interval",
         .value = s->is_system ? "1h" : NULL,
         .example = "1h",
         .comment = "Page after three such intervals without a successful `nixie backup`."},
        {0},
    };
    append(ret, lines);
}

static struct lines recommend(const struct setup *s) {
    struct lines lines = {0};
    recommend_server(s, &lines);
    if (s->cluster != NULL)
        recommend_node(s, &lines);
    recommend_alerts(s, &lines);
    return lines;
}

static bool parse_line(struct span text, struct settings_line *ret) {
    struct settings_file file;
    settings_file_init(&file, text);
    return settings_file_next(&file, ret);
}

bool lines_find(struct span text, const char *name, struct settings_line *ret) {
    struct settings_line wanted, line;
    struct settings_file file;
    if (name == NULL || !parse_line(span_str(name), &wanted)) /* which normalizes its spelling */
        return false;
    settings_file_init(&file, text);
    while (settings_file_next(&file, &line)) {
        if (strcmp(line.name, wanted.name) != 0)
            continue;
        if (ret != NULL)
            *ret = line;
        return true;
    }
    return false;
}

static bool is_active(const struct line *l) {
    return l->value != NULL && l->value[0] != '\0';
}

/* Uses the first kind of quotes with which the server reads the same value. */
static bool write_setting(const struct line *l, struct buf *out) {
    static const char *const quotes[] = {"", "\"", "'"};
    if (!is_active(l)) {
        buf_printf(out, "#%s = %s\n", l->name, l->example);
        return true;
    }
    const size_t begin = out->n;
    for (size_t i = 0; i < sizeof quotes / sizeof *quotes; i++) {
        out->n = begin;
        buf_printf(out, "%s = %s%s%s\n", l->name, quotes[i], l->value, quotes[i]);
        struct settings_line read;
        if (parse_line(span_of(out->p + begin, out->n - begin), &read) &&
            span_equal_str(read.value, l->value))
            return true;
    }
    return init_fail(
        "the value of %s cannot be written in nixie.conf: it has a control character, or "
        "a comment sign and both kinds of quotes",
        l->name);
}

bool lines_write(const struct setup *s, struct buf *out) {
    const struct lines lines = recommend(s);
    buf_add_str(out, "# Written by `nixie init`. `nixie serve --help` lists all settings.\n");
    for (const struct line *l = lines.items; l->name != NULL; l++) {
        if (!is_active(l) && l->example == NULL)
            continue;
        buf_printf(out, "\n# %s\n", l->comment);
        if (!write_setting(l, out))
            return false;
    }
    return true;
}

bool lines_write_missing(const struct setup *s, struct span existing, struct buf *out) {
    const struct lines lines = recommend(s);
    for (const struct line *l = lines.items; l->name != NULL; l++) {
        if (!is_active(l) || lines_find(existing, l->name, NULL) ||
            lines_find(existing, l->alternative, NULL))
            continue;
        buf_printf(out, "\n# %s\n", l->comment);
        if (!write_setting(l, out))
            return false;
    }
    return true;
}
