/* nixie park and nixie unpark. */
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

#include "base/limits.h"

static const struct column columns[] = {
    {.title = "PARKED SINCE", .member = "since"},
    {.title = "BY", .member = "by", .width_max = 40},
    {.title = "MESSAGES", .member = "messages", .is_right = true},
    {.title = "KEY", .member = "key", .width_max = 80, .is_name = true},
    {.title = "REASON", .member = "reason", .width_max = 80},
};

static const char *reason;

static const struct option_spec options[] = {OPTION_REASON(&reason), OPTION_END};

/* All that is parked then. */
static int print_keys(struct remote *r) {
    struct out o;
    out_begin(&o, r->cli, true, OUT_COLUMNS(columns));
    (void)out_items(&o, json_get(r->reply, "keys"));
    return out_finish(&o, CLI_DONE);
}

static int change(struct remote *r, const char *queue, const char *key) {
    if (key[0] == '\0')
        return cli_usage_error(r->cli, "the key is empty");
    int wrong = input_check_text(r->cli, "the key", key, LIMIT_KEY);
    if (wrong >= 0)
        return wrong;
    struct json_writer w;
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/%s", r->cli->command->name);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_text(&w, "key", key);
    body_put_text(&w, "reason", reason);
    json_end(&w, '}');
    int code = remote_call(r, "POST", queue);
    return code < 0 ? print_keys(r) : code;
}

static int run_park(struct cli *cli, char **args) {
    if (args[1] != NULL)
        return change(cli->remote, args[0], args[1]);
    if (reason != NULL)
        return cli_usage_error(cli, "--reason: which key?");
    remote_begin_queue(cli->remote, args[0]);
    buf_add_str(&cli->remote->path, "/parked");
    int code = remote_call(cli->remote, "GET", args[0]);
    return code < 0 ? print_keys(cli->remote) : code;
}

const struct command park_command = {
    .name = "park",
    .summary = "Suspend delivery for one ordering key",
    .usage = "QUEUE [KEY] [options]",
    .help =
        "Existing and new messages with the key are held until nixie unpark. Their time to live keeps\n"
        "running. Other keys are unaffected. Without KEY, the command lists the parked keys.\n",
    .examples = "  nixie park orders customer-17 --reason 'ticket 812'\n"
                "  nixie park orders\n",
    .args_min = 1,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_park,
};

const struct command unpark_command = {
    .name = "unpark",
    .summary = "Resume delivery for a parked key",
    .usage = "QUEUE KEY [options]",
    .examples = "  nixie unpark orders customer-17\n",
    .args_min = 2,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_park,
};
