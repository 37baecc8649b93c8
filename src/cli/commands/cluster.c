/* nixie cluster: the members of a cluster, and which of them leads. `nixie cluster init` is the server's
 * (app/cluster_init.c). */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "cli/sleep.h"

#include <string.h>

enum {
    LEAD_MS = 30000, /* until another node must lead */
    LOOK_MS = 200,
    LIVE_MS = 5000,           /* for which a silent node counts as live */
    CONFIRMED_MOST_MS = 1500, /* then nobody is answered who asks for messages */
};

static void add_role(struct out *o, const struct json *node) {
    out_cell(o, span_str(member_is_true(node, "away")    ? "away"
                         : member_is_true(node, "leads") ? "leader"
                                                         : "standby"));
}

static void add_behind(struct out *o, const struct json *node) {
    static const char *const units[] = {"B", "KiB", "MiB", "GiB", "TiB"};
    int64_t bytes = reply_number(node, "behind_bytes", 0);
    size_t unit = 0;
    for (; bytes >= 10 * 1024 && unit + 1 < sizeof units / sizeof units[0]; unit++)
        bytes /= 1024;
    struct buf text;
    buf_init(&text, 64);
    buf_printf(&text, "%lld", (long long)bytes);
    if (bytes > 0)
        buf_printf(&text, " %s", units[unit]);
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static void add_disk(struct out *o, const struct json *node) {
    out_cell(o, span_str(member_is_true(node, "hung")   ? "hung"
                         : member_is_true(node, "full") ? "full"
                                                        : "ok"));
}

static void add_heard(struct out *o, const struct json *node) {
    struct buf text;
    int64_t ms = reply_number(node, "heard_ms_ago", 0);
    buf_init(&text, 64);
    text_add_duration(ms > 0 ? ms : 0, &text);
    buf_add_str(&text, " ago");
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

static const struct column columns[] = {
    {.title = "NODE", .member = "name", .width_max = 63},
    {.title = "ROLE", .cell = add_role},
    {.title = "BEHIND", .cell = add_behind, .is_right = true},
    {.title = "VERSION", .member = "version", .spare = 2},
    {.title = "DISK", .cell = add_disk},
    {.title = "HEARD", .cell = add_heard, .spare = 1},
};

static int print(const struct cli *cli, const struct json *cluster) {
    struct out o;
    out_begin(&o, cli, true, OUT_COLUMNS(columns));
    (void)out_items(&o, json_get(cluster, "nodes"));
    int64_t ms = reply_number(cluster, "confirmed_ms_ago", 0);
    int code = out_finish(&o, CLI_DONE);
    if (ms > CONFIRMED_MOST_MS)
        cli_note(
            cli,
            "Kafka has confirmed no writes for %lld s, so requests are blocked. Check that the "
            "leader can reach Kafka and that the topic has enough in-sync replicas",
            (long long)(ms / 1000));
    return code;
}

static void begin(struct remote *r, const char *path) {
    remote_begin(r);
    buf_add_str(&r->path, path);
}

static int show(struct remote *r) {
    begin(r, "/cluster");
    int code = remote_call(r, "GET", NULL);
    return code < 0 ? print(r->cli, r->reply) : code;
}

/* -- who leads ------------------------------------------------------------------------------- */

/* Until the lead has changed. Meanwhile a server may be gone, refuse, or not know who leads. */
static int wait_for(struct remote *r, const char *node, int64_t epoch) {
    int64_t end_us = clock_monotonic_us() + LEAD_MS * INT64_C(1000);
    while (clock_monotonic_us() < end_us) {
        int64_t left_s = (end_us - clock_monotonic_us()) / 1000000 + 1;
        sleep_ms(LOOK_MS);
        begin(r, "/cluster");
        remote_run(r, "GET", left_s < r->cli->timeout_s ? left_s - r->cli->timeout_s : 0);
        if (r->status == 401 || r->status == 403)
            return remote_check(r, "another node leads now, but its credentials differ");
        struct span leader = reply_text(r->reply, "leader");
        if (r->status != 200 || leader.n == 0 || reply_number(r->reply, "epoch", 0) <= epoch)
            continue;
        if (span_equal_str(leader, node))
            return print(r->cli, r->reply);
        cli_error(r->cli, "%s did not take over: %.*s is the leader", node, (int)leader.n,
                  (const char *)leader.p);
        return CLI_FAILED;
    }
    cli_error(r->cli, "%s is not the leader after %d s; run nixie cluster for the current state",
              node, LEAD_MS / 1000);
    return CLI_FAILED;
}

static const char *reason;
static bool is_not_waiting, is_confirmed;

static void post_node(struct remote *r, const char *path, const char *node) {
    struct json_writer w;
    begin(r, path);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "node", node);
    body_put_text(&w, "reason", reason);
    json_end(&w, '}');
    remote_run(r, "POST", 0);
}

static int lead(struct remote *r, const char *node) {
    post_node(r, "/cluster/lead", node);
    int code = remote_check(r, node);
    if (code >= 0)
        return code;
    return is_not_waiting ? print(r->cli, r->reply)
                          : wait_for(r, node, reply_number(r->reply, "epoch", 0));
}

/* -- removal --------------------------------------------------------------------------------- */

static const struct json *find_node(const struct json *cluster, const char *name) {
    const struct json *nodes = member_array(cluster, "nodes");
    for (size_t i = 0; i < json_count(nodes); i++) {
        if (span_equal_str(member_text(json_at(nodes, i), "name"), name))
            return json_at(nodes, i);
    }
    return NULL;
}

/* A node that has just stopped counts as live for a few seconds. Waits until they have passed, or the node reports again. */
static int wait_while_silent(struct remote *r, const char *name) {
    for (int64_t silent_ms = -1;; sleep_ms(LOOK_MS)) {
        begin(r, "/cluster");
        int code = remote_call(r, "GET", NULL);
        if (code >= 0)
            return code;
        const int64_t heard_ms_ago = member_integer(find_node(r->reply, name), "heard_ms_ago", -1);
        if (heard_ms_ago <= silent_ms || heard_ms_ago > LIVE_MS)
            return -1;
        silent_ms = heard_ms_ago;
    }
}

static int remove_node(struct remote *r, const char *node) {
    int code =
        is_confirmed
            ? -1
            : ask_yes(r->cli, "Remove this node, so that its absence is no longer reported?");
    if (code < 0)
        code = wait_while_silent(r, node);
    if (code >= 0)
        return code;
    post_node(r, "/cluster/remove", node);
    code = remote_check(r, node);
    return code < 0 ? print(r->cli, r->reply) : code;
}

/* -- the command ----------------------------------------------------------------------------- */

static const struct option_spec options[] = {
    OPTION_REASON(&reason),
    OPTION_YES(&is_confirmed),
    {.name = "no-wait",
     .flag = &is_not_waiting,
     .help = "do not wait for the node to become leader"},
    OPTION_END,
};

static int run_cluster(struct cli *cli, char **args) {
    const bool is_removal = args[0] != NULL && strcmp(args[0], "remove") == 0;
    if (is_confirmed && !is_removal)
        return cli_usage_error(cli, "--yes requires remove");
    if (is_not_waiting && is_removal)
        return cli_usage_error(cli, "--no-wait requires lead");
    if (args[0] == NULL)
        return reason != NULL || is_not_waiting
                   ? cli_usage_error(cli, "--reason and --no-wait require lead")
                   : show(cli->remote);
    if (strcmp(args[0], "init") == 0)
        return cli_usage_error(cli, "init comes first: nixie cluster init URL");
    if (strcmp(args[0], "leave") == 0)
        return cli_usage_error(cli, "leave comes first: nixie cluster leave DIR");
    if (strcmp(args[0], "lead") != 0 && !is_removal)
        return cli_usage_error(
            cli, "%s: must be lead or init (or remove or leave, for a stopped node)", args[0]);
    if (args[1] == NULL || args[1][0] == '\0')
        return cli_usage_error(cli, "%s needs the name of a node", args[0]);
    int code = input_check_text(cli, "the node's name", args[1], LIMIT_QUEUE_NAME);
    if (code >= 0)
        return code;
    return is_removal ? remove_node(cli->remote, args[1]) : lead(cli->remote, args[1]);
}

const struct command cluster_command = {
    .name = "cluster",
    .summary = "Show, create or leave a cluster, or trigger a failover",
    .usage = "[lead NODE | remove NODE | init URL] [options]",
    .help =
        "lead makes NODE the leader and waits up to 30 s. Requests may be briefly delayed or refused.\n"
        "remove ends the membership of a stopped node, so that its absence is no longer reported.\n"
        "init creates the cluster's Kafka topic; see nixie cluster init --help.\n"
        "leave DIR converts a stopped node into a standalone server; see nixie cluster leave --help.\n",
    .examples = "  nixie cluster\n"
                "  nixie cluster lead b --reason 'new kernel on a'\n"
                "  nixie cluster remove c --reason 'replaced by d'\n"
                "  nixie cluster init kafka://b1:9092,b2:9092,b3:9092/nixie\n",
    .args_max = 2,
    .options = options,
    .run = run_cluster,
};
