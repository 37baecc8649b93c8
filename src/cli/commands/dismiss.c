/* nixie dismiss. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static void add_dismissed(struct out *o, const struct json *queue) {
    out_cell(o, span_str(json_get(queue, "unseen_failures_dismissed") != NULL ? "yes" : "no"));
}

static const struct column columns[] = {
    {.title = "DISMISSED", .cell = add_dismissed},
    {.title = "QUEUE", .member = "queue", .is_name = true},
};

static bool undoes;

static const struct option_spec options[] = {
    {.name = "undo", .flag = &undoes, .help = "show the notice again"},
    OPTION_END,
};

static int run_dismiss(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    remote_begin_queue(r, args[0]);
    buf_add_str(&r->path, undoes ? "/unseen-failures/restore" : "/unseen-failures/dismiss");
    const int code = remote_call(r, "POST", args[0]);
    return code >= 0 ? code : out_one(cli, OUT_COLUMNS(columns), r->reply);
}

const struct command dismiss_command = {
    .name = "dismiss",
    .summary = "Dismiss the notice that Nixie cannot see a queue's failures",
    .usage = "QUEUE [--undo] [options]",
    .help = "The notice then appears neither beside the queue's health, nor in the doctor or the "
            "chat.\n",
    .examples = "  nixie dismiss metrics\n"
                "  nixie dismiss metrics --undo\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_dismiss,
};
