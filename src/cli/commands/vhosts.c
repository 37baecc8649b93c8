/* nixie vhosts, nixie vhost: AMQP's vhosts and what is set for them. */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/shared/queue_walk.h"
#include "cli/text.h"
#include "model/scope.h"

#include <string.h>

/* -- the list -------------------------------------------------------------------------------- */

static const struct column columns[] = {
    {.title = "NAME", .member = "name", .width_max = 60},
    {.title = "CLIENT X-DEATH", .member = "client_x_death"},
};

static int list(struct remote *r) {
    remote_begin(r);
    buf_add_str(&r->path, "/vhosts");
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    (void)out_items(&o, json_get(r->reply, "vhosts"));
    return out_finish(&o, CLI_DONE);
}

static int run_vhosts(struct cli *cli, char **args) {
    (void)args;
    return list(cli->remote);
}

const struct command vhosts_command = {
    .name = "vhosts",
    .summary = "List AMQP virtual hosts",
    .usage = "[options]",
    .examples = "  nixie vhosts\n",
    .run = run_vhosts,
};

/* -- one ------------------------------------------------------------------------------------- */

struct change {
    const char *name, *client_x_death, *default_type, *reason;
    bool is_sure;
};

static int put(struct remote *r, const struct change *c) {
    struct json_writer w;
    remote_begin(r);
    buf_add_str(&r->path, "/vhosts/");
    text_add_segment(c->name, &r->path);
    remote_query(r, "reason", c->reason);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "client_x_death", c->client_x_death);
    body_put_text(&w, "default_queue_type", c->default_type);
    json_end(&w, '}');
    int code = remote_call(r, "PUT", c->name);
    return code < 0 ? out_only(r->cli, r->reply) : code;
}

/* -- deleting one: its queues go first, one after the other ---------------------------------------- */

struct content {
    struct buf prefix; /* of the names of its queues */
    struct buf queues; /* those names, each with a NUL behind it */
    uint64_t count;
    int64_t messages, dead;
};

static bool add_queue(void *ctx, const struct json *queue) {
    struct content *v = ctx;
    struct span name = reply_text(queue, "queue");
    if (name.n < v->prefix.n || memcmp(name.p, v->prefix.p, v->prefix.n) != 0)
        return true;
    const struct json *counts = json_get(queue, "counts");
    v->count++;
    v->dead += reply_number(counts, "dead", 0);
    v->messages += reply_number(counts, "pending", 0) + reply_number(counts, "processing", 0) +
                   reply_number(counts, "parked", 0);
    buf_add_span(&v->queues, name);
    buf_add_byte(&v->queues, '\0');
    return true;
}

static int confirm(const struct remote *r, const struct content *v, const char *name) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(span_str(name), TEXT_ONE_LINE, &text);
    buf_printf(
        &text,
        " has %llu queues with %lld messages and %lld dead letters, all of which will be discarded.\n"
        "Type the vhost's name to confirm: ",
        (unsigned long long)v->count, (long long)v->messages, (long long)v->dead);
    buf_add_byte(&text, '\0');
    int code = ask_name(r->cli, (const char *)text.p, name);
    buf_release(&text);
    return code;
}

static int delete_queues(struct remote *r, const struct content *v, const char *reason) {
    int code = -1;
    for (size_t at = 0; at < v->queues.n && code < 0;) {
        const char *queue = (const char *)v->queues.p + at;
        remote_begin_queue(r, queue);
        remote_query(r, "discard", "true");
        remote_query(r, "reason", reason);
        code = remote_call(r, "DELETE", queue);
        at += strlen(queue) + 1;
    }
    return code;
}

static int delete (struct remote *r, const struct change *c) {
    uint8_t text[SCOPE_VHOST_BYTES];
    struct content v = {0};
    buf_init(&v.prefix, TEXT_BYTES_MAX);
    buf_init(&v.queues, SIZE_MAX);
    buf_add_str(&v.prefix, "//");
    buf_add_span(&v.prefix, scope_vhost_of(span_str(c->name), text));
    buf_add_byte(&v.prefix, '/');
    int code = -1;
    if (strcmp(c->name, "/") != 0)
        code = queue_walk_brief(r, add_queue, &v);
    if (code < 0 && v.count > 0 && !c->is_sure)
        code = confirm(r, &v, c->name);
    if (code < 0)
        code = delete_queues(r, &v, c->reason);
    if (code < 0) {
        remote_begin(r);
        buf_add_str(&r->path, "/vhosts/");
        text_add_segment(c->name, &r->path);
        remote_query(r, "reason", c->reason);
        code = remote_call(r, "DELETE", c->name);
    }
    buf_release(&v.prefix);
    buf_release(&v.queues);
    return code < 0 ? CLI_DONE : code;
}

static struct change given;

static const struct option_spec options[] = {
    {.name = "client-x-death",
     .value = "HOW",
     .text = &given.client_x_death,
     .max = LIMIT_QUEUE_NAME,
     .help =
         "handling of a published x-death header: opaque (default), or read as history like RabbitMQ before 4.0"},
    {.name = "default-queue-type",
     .value = "TYPE",
     .text = &given.default_type,
     .max = LIMIT_QUEUE_NAME,
     .help = "type of AMQP queues declared without one: classic (default) or quorum"},
    OPTION_REASON(&given.reason),
    OPTION_YES(&given.is_sure),
    OPTION_END,
};

enum { SUB_PUT, SUB_DELETE };

static int run_vhost(struct cli *cli, char **args) {
    bool is_put = cli->subcommand == SUB_PUT;
    if (args[1][0] == '\0')
        return cli_usage_error(cli, "the vhost's name is empty");
    given.name = args[1];
    int code = input_check_text(cli, "the name", given.name, LIMIT_QUEUE_NAME);
    if (code >= 0)
        return code;
    return is_put ? put(cli->remote, &given) : delete (cli->remote, &given);
}

const struct command vhost_command = {
    .name = "vhost",
    .summary = "Create, update or delete a virtual host",
    .usage = "put|delete NAME [options]",
    .help =
        "put resets omitted settings to their defaults. delete shows the contents of the vhost and asks for\n"
        "confirmation.\n",
    .examples = "  nixie vhost put shop\n"
                "  nixie vhost put / --client-x-death read\n"
                "  nixie vhost delete shop\n",
    .args_min = 2,
    .args_max = 2,
    .options = options,
    .subcommands = OPTION_CHOICES("put", "delete"),
    .run = run_vhost,
};
