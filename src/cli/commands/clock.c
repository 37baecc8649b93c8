/* nixie clock: the server's time and the holds on retention (docs/operations/damaged-data.md#a-wrong-clock). */
#include "cli/ask.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

#include <string.h>

static const char *reason;
static bool is_confirmed;

static int call(struct remote *r, const char *action) {
    remote_begin(r);
    buf_add_str(&r->path, "/clock");
    if (action != NULL) {
        struct json_writer w;
        buf_printf(&r->path, "/%s", action);
        json_writer_init(&w, &r->body);
        json_begin(&w, '{');
        body_put_text(&w, "reason", reason);
        json_end(&w, '}');
    }
    int code = remote_call(r, action != NULL ? "POST" : "GET", NULL);
    if (code >= 0)
        return code;
    if (r->cli->format == FORMAT_TABLE)
        out_object(r->reply);
    else
        out_document(r->cli, r->reply);
    return CLI_DONE;
}

static int run_clock(struct cli *cli, char **args) {
    const char *action = args[0];
    if (action == NULL)
        return reason != NULL || is_confirmed
                   ? cli_usage_error(cli, "--reason and --yes require release or reset")
                   : call(cli->remote, NULL);
    bool is_release = strcmp(action, "release") == 0;
    if (!is_release && strcmp(action, "reset") != 0)
        return cli_usage_error(cli, "%s: must be release or reset", action);
    const char *question =
        is_release
            ? "Let retention permanently remove everything that has expired by server time, and start any held sources and webhooks?"
            : "Move server time back to the server's system clock, and rewrite later timestamps?";
    int code = is_confirmed ? -1 : ask_yes(cli, question);
    return code < 0 ? call(cli->remote, action) : code;
}

static const struct option_spec options[] = {
    OPTION_REASON(&reason),
    OPTION_YES(&is_confirmed),
    OPTION_END,
};

const struct command clock_command = {
    .name = "clock",
    .summary = "Show or reset server time, or release a hold",
    .usage = "[release | reset] [options]",
    .help =
        "release lets retention run after a clock jump, a long downtime or a restore. It also starts\n"
        "the sources and webhooks of a restored server.\n"
        "reset moves server time back to the system clock after that was corrected.\n",
    .examples = "  nixie clock\n"
                "  nixie clock release --reason 'the letters are exported'\n"
                "  nixie clock reset --reason 'NTP is fixed'\n",
    .args_max = 1,
    .options = options,
    .run = run_clock,
};
