/* nixie alerts test. */
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

#include <string.h>

enum { WAIT_SECONDS = 35 }; /* more than the server's deadline */

static const struct column columns[] = {
    {.title = "RECEIVER", .member = "setting"},
    {.title = "FORMAT", .member = "format"},
    {.title = "PAGE", .member = "page.result"},
    {.title = "RECOVERY", .member = "recovery.result"},
};

static void print_failure(const struct cli *cli, const struct json *receiver, const char *name) {
    const struct json *step = json_get(receiver, name);
    const struct span setting = reply_text(receiver, "setting"), error = reply_text(step, "error"),
                      error_class = reply_text(step, "error_class");
    if (error_class.n > 0)
        cli_error(cli, "%.*s: the %s failed: %.*s: %.*s", (int)setting.n, (const char *)setting.p,
                  name, (int)error_class.n, (const char *)error_class.p, (int)error.n,
                  (const char *)error.p);
}

static int run_alerts(struct cli *cli, char **args) {
    if (strcmp(args[0], "test") != 0)
        return cli_usage_error(cli, "%s: must be test", args[0]);
    struct remote *r = cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/alerts/test");
    remote_run(r, "POST", WAIT_SECONDS);
    const int code = remote_check(r, NULL);
    if (code >= 0)
        return code;
    const struct json *receivers = member_array(r->reply, "receivers");
    struct out o;
    out_begin(&o, cli, true, OUT_COLUMNS(columns));
    out_items(&o, receivers);
    const int result =
        out_finish(&o, member_is_true(r->reply, "succeeded") ? CLI_DONE : CLI_FAILED);
    for (size_t i = 0; i < json_count(receivers); i++) {
        print_failure(cli, json_at(receivers, i), "page");
        print_failure(cli, json_at(receivers, i), "recovery");
    }
    if (span_equal_str(reply_text(json_at(receivers, 0), "setting"), "chat"))
        cli_note(cli, "the server has no pager, so a missed objective pages nobody");
    return result;
}

const struct command alerts_command = {
    .name = "alerts",
    .summary = "Send a test page and its recovery to the server's receivers",
    .usage = "test [options]",
    .help =
        "The receivers are those of pager and chat, or of alerts-default and alerts-server, but not a queue's own. The page is a real one,\n"
        "so it may notify the person on call. Exits 0 only if there is a receiver, and each accepts both messages.\n",
    .examples = "  nixie alerts test\n",
    .args_min = 1,
    .args_max = 1,
    .run = run_alerts,
};
