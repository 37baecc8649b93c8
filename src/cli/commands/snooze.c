/* nixie snooze. */
#include "base/value_example.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"

static const struct column columns[] = {
    {.title = "SNOOZED UNTIL", .member = "alerts_snoozed_until"},
    {.title = "STATE", .member = "health.state"},
    {.title = "QUEUE", .member = "queue", .is_name = true},
};

static bool ends;

static const struct option_spec options[] = {
    {.name = "end", .flag = &ends, .help = "end the snooze now"},
    OPTION_END,
};

enum { EXAMPLE_SECONDS_MAX = 30 * 86400 }; /* the longest snooze that a server allows */

static int run_snooze(struct cli *cli, char **args) {
    const char *queue = args[0], *duration = args[1];
    int64_t seconds = 0;
    if (ends == (duration != NULL))
        return cli_usage_error(cli, "give either a duration, such as 2h, or --end");
    if (duration != NULL && text_seconds(duration, 0, INT32_MAX, &seconds) != OK)
        return cli_usage_error(
            cli, "%s: expected a duration, such as %s", duration,
            value_example(VALUE_SECONDS, span_str(duration), 1, EXAMPLE_SECONDS_MAX).text);
    struct remote *r = cli->remote;
    struct json_writer w;
    remote_begin_queue(r, queue);
    buf_add_str(&r->path, "/alerts/snooze");
    r->spelling = SPELLING_UNITS;
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_number(&w, "seconds", seconds);
    json_end(&w, '}');
    const int code = remote_call(r, "POST", queue);
    return code >= 0 ? code : out_one(cli, OUT_COLUMNS(columns), r->reply);
}

const struct command snooze_command = {
    .name = "snooze",
    .summary = "Silence a queue's alerts for a while",
    .usage = "QUEUE [DURATION | --end] [options]",
    .help =
        "Incidents still open and end. Those that are open after the snooze are reported then.\n"
        "A snooze lasts up to 30 days, and replaces an earlier one.\n",
    .examples = "  nixie snooze emails 2h\n"
                "  nixie snooze emails --end\n",
    .args_min = 1,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_snooze,
};
