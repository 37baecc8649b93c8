/* nixie classify: which rule of a queue would take a failure. */
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

static const struct column columns[] = {
    {.title = "ACTION", .member = "action"},
    {.title = "RULE", .member = "rule", .is_right = true},
    {.title = "DELAY", .member = "delay_seconds", .is_right = true},
    {.title = "LIMIT", .member = "max_retries", .is_right = true},
    {.title = "BACKOFF", .member = "backoff.kind"},
    {.title = "WHY", .member = "why", .width_max = 120},
};

static int classify(struct remote *r, const char *queue, const char *error_class,
                    const char *message) {
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/classify");
    remote_query(r, "class", error_class);
    remote_query(r, "message", message);
    int code = remote_call(r, "GET", queue);
    if (code >= 0)
        return code;
    return out_one(r->cli, OUT_COLUMNS(columns), r->reply);
}

static const char *error_class = "", *message = "";

static const struct option_spec options[] = {
    {.name = "class",
     .value = "C",
     .text = &error_class,
     .max = LIMIT_ERROR_CLASS,
     .help = "error class to test (default empty)"},
    {.name = "message",
     .value = "M",
     .text = &message,
     .max = LIMIT_ERROR,
     .help = "error message to test (default empty)"},
    OPTION_END,
};

static int run_classify(struct cli *cli, char **args) {
    return classify(cli->remote, args[0], error_class, message);
}

const struct command classify_command = {
    .name = "classify",
    .summary = "Show which retry rule matches an error, and why",
    .usage = "QUEUE [--class C] [--message M] [options]",
    .help =
        "The queue's rules are matched in order against the error class and message. If none matches,\n"
        "the queue's default backoff and retry limit apply.\n",
    .examples = "  nixie classify emails --class Http429 --message 'too many requests'\n"
                "  nixie classify emails --class DatabaseDown -o json\n",
    .args_min = 1,
    .args_max = 1,
    .takes_queue = true,
    .options = options,
    .run = run_classify,
};
