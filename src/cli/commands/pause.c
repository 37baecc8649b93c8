/* nixie pause and nixie resume. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static const struct column columns[] = {
    {.title = "PAUSED SINCE", .member = "paused.since"},
    {.title = "BY", .member = "paused.by", .width_max = 40},
    {.title = "READY", .member = "counts.ready", .is_right = true},
    {.title = "PROCESSING", .member = "counts.processing", .is_right = true, .spare = 1},
    {.title = "QUEUE", .member = "queue", .is_name = true},
    {.title = "REASON", .member = "paused.reason", .width_max = 80},
};

static int change(struct remote *r, const char *queue, const char *why) {
    struct json_writer w;
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/%s", r->cli->command->name);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "reason", why);
    json_end(&w, '}');
    int code = remote_call(r, "POST", queue);
    if (code >= 0)
        return code;
    return out_one(r->cli, OUT_COLUMNS(columns), r->reply);
}

static const char *reason;

static const struct option_spec options[] = {OPTION_REASON(&reason), OPTION_END};

static int run_pause(struct cli *cli, char **args) {
    cli->remote->may_name_new_queue = cli->command == &pause_command;
    return change(cli->remote, args[0], reason);
}

const struct command pause_command = {
    .name = "pause",
    .summary = "Suspend delivery from a queue",
    .usage = "QUEUE [options]",
    .help = "A paused queue still accepts new messages, and in-flight messages can be settled.\n",
    .examples = "  nixie pause emails --reason 'provider is down'\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_pause,
};

const struct command resume_command = {
    .name = "resume",
    .summary = "Resume a paused queue and close its circuit breaker",
    .usage = "QUEUE [options]",
    .help = "Delivery restarts immediately. The breaker opens again if messages keep failing.\n",
    .examples = "  nixie resume emails\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_pause,
};
