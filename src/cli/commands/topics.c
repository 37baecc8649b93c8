/* nixie topics, topic, subscribe and unsubscribe. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"
#include "model/predicate/attribute_filter.h"
#include "model/topic.h"

#include <stdio.h>
#include <string.h>

static struct {
    const char *type, *headers, *filter, *reason;
    bool is_delayed, force;
    int64_t window_s;
} given = {.window_s = OPTION_NOT_GIVEN};

/* -- listing --------------------------------------------------------------------------------- */

static const struct column topic_columns[] = {
    {.title = "TYPE", .member = "type"},
    {.title = "DELAYED", .member = "delayed", .spare = 1},
    {.title = "BINDINGS", .member = "bindings", .is_right = true},
    {.title = "TOPIC", .member = "topic", .is_name = true},
};

static void add_destination(struct out *o, const struct json *binding) {
    struct span topic = reply_text(binding, "to_topic");
    char text[LIMIT_QUEUE_NAME + sizeof " (topic)"];
    (void)snprintf(text, sizeof text, "%.*s (topic)", (int)topic.n,
                   topic.n > 0 ? (const char *)topic.p : "");
    out_cell(o, topic.n > 0 ? span_str(text) : reply_text(binding, "queue"));
}

static const struct column subscription_columns[] = {
    {.title = "QUEUE", .cell = add_destination, .is_name = true},
    {.title = "ROUTING KEY", .member = "routing_key", .width_max = 60},
    {.title = "HEADERS", .member = "headers"},
    {.title = "FILTER", .member = "filter"},
};

/* Lists the subscriptions of a topic, or with NULL the topics. */
static int list(struct remote *r, const char *topic, struct out *o) {
    const char *member = topic != NULL ? "subscriptions" : "topics";
    for (int64_t after = 0;;) {
        if (topic != NULL)
            remote_begin_topic(r, topic);
        else
            remote_begin(r);
        buf_printf(&r->path, "/%s", member);
        remote_query_number(r, "limit", 1000);
        remote_query_number(r, "after", after);
        int code = remote_call(r, "GET", topic);
        if (code >= 0)
            return code;
        (void)out_items(o, json_get(r->reply, member));
        int64_t next = reply_number(r->reply, "next", 0);
        if (next <= after)
            return -1;
        after = next;
    }
}

static int run_topics(struct cli *cli, char **args) {
    int code = args[0] != NULL ? input_check_topic(cli, args[0]) : -1;
    if (code >= 0)
        return code;
    struct out o;
    if (args[0] != NULL)
        out_begin(&o, cli, true, OUT_COLUMNS(subscription_columns));
    else
        out_begin(&o, cli, true, OUT_COLUMNS(topic_columns));
    code = list(cli->remote, args[0], &o);
    if (code < 0 && o.items == 0)
        cli_note(cli, "no %s", args[0] != NULL ? "subscriptions" : "topics");
    return out_finish_list(&o, code);
}

const struct command topics_command = {
    .name = "topics",
    .summary = "List topics, or the subscriptions of one topic",
    .usage = "[TOPIC] [options]",
    .examples = "  nixie topics\n"
                "  nixie topics orders\n",
    .args_max = 1,
    .run = run_topics,
};

/* -- topics ---------------------------------------------------------------------------------- */

static int send_put(struct remote *r, const char *topic) {
    int code = remote_call(r, "PUT", topic);
    return code < 0 ? out_only(r->cli, r->reply) : code;
}

static int send_delete(struct remote *r, const char *topic) {
    int code = remote_call(r, "DELETE", topic);
    return code < 0 ? CLI_DONE : code;
}

enum { SUB_CREATE, SUB_DELETE };

static int run_topic(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    bool is_create = cli->subcommand == SUB_CREATE;
    if (is_create && given.force)
        return cli_usage_error(cli, "--force applies only to delete");
    if (!is_create &&
        (given.type != NULL || given.is_delayed || given.window_s != OPTION_NOT_GIVEN))
        return cli_usage_error(cli,
                               "--type, --delayed and --idempotency-window apply only to create");
    int code = input_check_topic(cli, args[1]);
    if (code >= 0)
        return code;
    remote_begin_topic(r, args[1]);
    remote_query(r, "reason", given.reason);
    remote_query(r, "force", given.force ? "true" : NULL);
    if (!is_create)
        return send_delete(r, args[1]);
    struct json_writer w;
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "type", given.type);
    body_put_flag(&w, "delayed", given.is_delayed);
    body_put_number(&w, "idempotency_window_seconds", given.window_s);
    json_end(&w, '}');
    return send_put(r, args[1]);
}

static const struct option_spec topic_options[] = {
    {.name = "type",
     .value = "TYPE",
     .text = &given.type,
     .choices = OPTION_CHOICES("topic", "direct", "fanout", "headers"),
     .help = "how messages are routed: topic (default), direct, fanout or headers"},
    {.name = "delayed",
     .flag = &given.is_delayed,
     .help = "honor the header x-delay, as an x-delayed-message exchange"},
    {.name = "idempotency-window",
     .value = "S",
     .seconds = &given.window_s,
     .min = 1,
     .max = TOPIC_WINDOW_SECONDS_MAX,
     .help = "remember idempotency keys for S seconds (default 3600)"},
    {.name = "force",
     .flag = &given.force,
     .help = "delete the topic even if it has subscriptions"},
    OPTION_REASON(&given.reason),
    OPTION_END,
};

const struct command topic_command = {
    .name = "topic",
    .summary = "Create or delete a topic",
    .usage = "create TOPIC | delete TOPIC [options]",
    .help =
        "A topic copies each message to the subscribed queues. AMQP clients see it as an exchange.\n"
        "Deleting a topic keeps the queues and their messages.\n",
    .examples = "  nixie topic create orders\n"
                "  nixie topic delete orders --force\n",
    .args_min = 2,
    .args_max = 2,
    .options = topic_options,
    .subcommands = OPTION_CHOICES("create", "delete"),
    .run = run_topic,
};

/* -- subscriptions --------------------------------------------------------------------------- */

static int begin_subscription(struct remote *r, const char *topic, const char *queue) {
    int code = input_check_topic(r->cli, topic);
    if (code < 0)
        code = input_check_queue(r->cli, queue);
    if (code >= 0)
        return code;
    remote_begin_topic(r, topic);
    buf_add_str(&r->path, "/subscriptions/");
    text_add_segment(queue, &r->path);
    remote_query(r, "reason", given.reason);
    return -1;
}

static bool is_json_object(const char *text) {
    struct json_error error;
    struct json *v = json_parse(span_str(text), &error);
    bool is_object = json_is(v, JSON_OBJECT);
    json_free(v);
    return is_object;
}

static int run_subscribe(struct cli *cli, char **args) {
    if (given.headers != NULL && !is_json_object(given.headers))
        return cli_usage_error(cli,
                               "--headers: must be a JSON object, such as '{\"region\": \"eu\"}'");
    int code = begin_subscription(cli->remote, args[0], args[1]);
    for (char **key = args + 2; code < 0 && *key != NULL; key++)
        code = input_check_text(cli, "the routing key", *key, LIMIT_KEY);
    if (code >= 0)
        return code;
    struct json_writer w;
    json_writer_init(&w, &cli->remote->body);
    json_begin(&w, '{');
    if (args[2] != NULL) {
        json_name(&w, "routing_keys");
        json_begin(&w, '[');
        for (char **key = args + 2; *key != NULL; key++)
            json_put_str(&w, *key);
        json_end(&w, ']');
    }
    if (given.headers != NULL) {
        json_name(&w, "headers");
        json_put_raw(&w, span_str(given.headers));
    }
    body_put_text(&w, "filter", given.filter);
    json_end(&w, '}');
    return send_put(cli->remote, args[0]);
}

static const struct option_spec subscribe_options[] = {
    {.name = "headers",
     .value = "JSON",
     .text = &given.headers,
     .max = LIMIT_ARGUMENTS,
     .help = "the headers to match, for a topic of type headers"},
    {.name = "filter",
     .value = "FILTER",
     .text = &given.filter,
     .max = ATTRIBUTE_FILTER_BYTES_MAX,
     .help = "a condition on the headers, for a topic of any type"},
    OPTION_REASON(&given.reason),
    OPTION_END,
};

const struct command subscribe_command = {
    .name = "subscribe",
    .summary = "Subscribe a queue to a topic",
    .usage = "TOPIC QUEUE [ROUTING_KEY...] [options]",
    .help =
        "Creates the queue if needed, and replaces its previous filter. For a topic of the default type, a\n"
        "routing key is a pattern: * matches one word and # any number. Without one, every message matches.\n",
    .examples = "  nixie subscribe orders billing\n"
                "  nixie subscribe orders shipping-eu 'eu.*.paid' 'eu.*.refunded'\n"
                "  nixie subscribe orders express --filter 'attributes.speed = \"express\"'\n",
    .args_min = 2,
    .args_max = -1,
    .options = subscribe_options,
    .run = run_subscribe,
};

static int run_unsubscribe(struct cli *cli, char **args) {
    int code = begin_subscription(cli->remote, args[0], args[1]);
    return code < 0 ? send_delete(cli->remote, args[0]) : code;
}

static const struct option_spec unsubscribe_options[] = {OPTION_REASON(&given.reason), OPTION_END};

const struct command unsubscribe_command = {
    .name = "unsubscribe",
    .summary = "Unsubscribe a queue from a topic, keeping its messages",
    .usage = "TOPIC QUEUE [options]",
    .examples = "  nixie unsubscribe orders billing\n",
    .args_min = 2,
    .args_max = 2,
    .options = unsubscribe_options,
    .run = run_unsubscribe,
};
