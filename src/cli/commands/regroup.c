/* nixie regroup: applies the current grouping to stored dead letters. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static const struct column columns[] = {
    {.title = "CAUSES TO REGROUP", .member = "causes", .is_right = true},
    {.title = "QUEUE", .member = "queue", .is_name = true},
};

static const char *reason;

static const struct option_spec options[] = {OPTION_REASON(&reason), OPTION_END};

static int run_regroup(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    struct json_writer w;
    remote_begin_queue(r, args[0]);
    buf_add_str(&r->path, "/regroup");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "reason", reason);
    json_end(&w, '}');
    const int code = remote_call(r, "POST", args[0]);
    return code >= 0 ? code : out_one(cli, OUT_COLUMNS(columns), r->reply);
}

const struct command regroup_command = {
    .name = "regroup",
    .summary = "Apply the current grouping to a queue's stored dead letters",
    .usage = "QUEUE [options]",
    .help =
        "The server moves the letters in the background; 'nixie groups' marks the unfinished causes as\n"
        "regrouping. New causes inherit the state, owner and note, and an old key names its successors.\n",
    .examples = "  nixie regroup emails\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_regroup,
};
