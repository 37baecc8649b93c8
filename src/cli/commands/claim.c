/* nixie claim. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "ATTEMPT", .member = "attempt", .is_right = true, .spare = 1},
    {.title = "LEASE", .member = "lease", .width_max = 64},
    {.title = "LEASE UNTIL", .member = "lease_expires_at", .spare = 2},
    {.title = "PAYLOAD", .cell = out_cell_payload, .width_max = 100},
};

struct claim {
    int64_t count, lease_s, wait_s;
    const char *worker, *worker_version;
};

static int claim(struct remote *r, const char *queue, const struct claim *c) {
    struct json_writer w;
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/claim");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_number(&w, "count", c->count);
    body_put_number(&w, "lease_seconds", c->lease_s);
    body_put_number(&w, "wait_seconds", c->wait_s);
    body_put_text(&w, "worker", c->worker);
    body_put_text(&w, "worker_version", c->worker_version);
    json_end(&w, '}');
    remote_run(r, "POST", c->wait_s != OPTION_NOT_GIVEN ? c->wait_s : 0);
    int code = remote_check(r, queue);
    if (code >= 0)
        return code;

    struct out o;
    out_begin(&o, r->cli, c->count != OPTION_NOT_GIVEN, OUT_COLUMNS(columns));
    const struct json *message = json_get(r->reply, "message");
    (void)out_items(&o, json_get(r->reply, "messages"));
    if (json_is(message, JSON_OBJECT))
        out_item(&o, message);
    if (o.items == 0)
        cli_note(r->cli, "%s: nothing to claim", queue);
    return out_finish(&o, o.items > 0 ? CLI_DONE : CLI_NOT_FOUND);
}

static struct claim given = {
    .count = OPTION_NOT_GIVEN, .lease_s = OPTION_NOT_GIVEN, .wait_s = OPTION_NOT_GIVEN};

static const struct option_spec options[] = {
    {.name = "count",
     .letter = 'n',
     .value = "N",
     .number = &given.count,
     .min = 1,
     .max = LIMIT_BATCH,
     .help = "claim up to N messages (default 1)"},
    {.name = "lease",
     .value = "S",
     .seconds = &given.lease_s,
     .min = 1,
     .max = LIMIT_LEASE_SECONDS,
     .help = "lease duration (visibility timeout) in seconds (default: from the queue policy)"},
    {.name = "wait",
     .letter = 'w',
     .value = "S",
     .seconds = &given.wait_s,
     .max = LIMIT_WAIT_SECONDS,
     .help = "wait up to S seconds for the first message"},
    {.name = "worker",
     .value = "NAME",
     .text = &given.worker,
     .max = LIMIT_WORKER,
     .help = "worker name to record in the attempt history"},
    {.name = "worker-version",
     .value = "V",
     .text = &given.worker_version,
     .max = LIMIT_WORKER,
     .help = "worker version to record in the attempt history"},
    OPTION_END,
};

static int run_claim(struct cli *cli, char **args) {
    return claim(cli->remote, args[0], &given);
}

const struct command claim_command = {
    .name = "claim",
    .summary = "Receive messages from a queue under a lease",
    .usage = "QUEUE [options]",
    .help =
        "Settle each message with succeed, fail or release. An expired lease counts as a failure.\n"
        "nixie work claims and settles automatically. The exit status is 4 if no message is available.\n",
    .examples = "  nixie claim emails\n"
                "  nixie claim emails --count 100 --lease 10m --wait 20 > claimed.ndjson\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_claim,
};
