/* nixie alerts test. */
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/remote.h"

#include <inttypes.h>
#include <string.h>

enum { WAIT_SECONDS = 35 }; /* more than the server's deadline */

static int64_t hold_seconds;

static const struct option_spec options[] = {
    {.name = "hold",
     .value = "DURATION",
     .seconds = &hold_seconds,
     .min = 1,
     .max = 3600,
     .help = "keep the page open this long, so that the pager has time to call somebody"},
    OPTION_END,
};

static const struct column columns[] = {
    {.title = "RECEIVER", .member = "setting"},
    {.title = "FORMAT", .member = "format"},
    {.title = "PAGE", .member = "page.result"},
    {.title = "RECOVERY", .member = "recovery.result"},
};

static void print_failure(const struct cli *cli, struct span setting, const char *name,
                          const struct json *step) {
    const struct span error = reply_text(step, "error"),
                      error_class = reply_text(step, "error_class");
    if (error_class.n > 0)
        cli_error(cli, "%.*s: the %s failed: %.*s: %.*s", (int)setting.n, (const char *)setting.p,
                  name, (int)error_class.n, (const char *)error_class.p, (int)error.n,
                  (const char *)error.p);
}

static bool has_result(const struct json *step, const char *result) {
    return span_equal_str(reply_text(step, "result"), result);
}

static void print_notes(const struct cli *cli, const struct json *reply) {
    const struct json *receivers = member_array(reply, "receivers"),
                      *heartbeat = json_get(reply, "heartbeat");
    bool is_held = false;
    for (size_t i = 0; i < json_count(receivers); i++) {
        const struct json *receiver = json_at(receivers, i),
                          *recovery = json_get(receiver, "recovery");
        print_failure(cli, reply_text(receiver, "setting"), "page", json_get(receiver, "page"));
        print_failure(cli, reply_text(receiver, "setting"), "recovery", recovery);
        is_held |= has_result(recovery, "held");
    }
    print_failure(cli, span_str("heartbeat"), "call", heartbeat);
    if (has_result(heartbeat, "accepted"))
        cli_note(cli, "the heartbeat was accepted");
    if (is_held)
        cli_note(cli, "the server sends the held recoveries in %" PRId64 " s", hold_seconds);
    if (span_equal_str(reply_text(json_at(receivers, 0), "setting"), "chat"))
        cli_note(cli, "the server has no pager, so a missed objective pages nobody");
}

static int run_alerts(struct cli *cli, char **args) {
    if (strcmp(args[0], "test") != 0)
        return cli_usage_error(cli, "%s: must be test", args[0]);
    struct remote *r = cli->remote;
    remote_begin(r);
    buf_add_str(&r->path, "/alerts/test");
    if (hold_seconds > 0)
        buf_printf(&r->body, "{\"hold_seconds\":%" PRId64 "}", hold_seconds);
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
    print_notes(cli, r->reply);
    return result;
}

const struct command alerts_command = {
    .name = "alerts",
    .summary = "Send a test page and its recovery to the server's receivers",
    .usage = "test [options]",
    .help =
        "The receivers are those of pager and chat, but not a queue's own. The page is a real one,\n"
        "so it may notify the person on call. The heartbeat is called too. Exits 0 only if there is a receiver, and every call\n"
        "is accepted. With --hold, the command does not wait for the recoveries.\n",
    .examples = "  nixie alerts test\n"
                "  nixie alerts test --hold 2m\n",
    .args_min = 1,
    .args_max = 1,
    .options = options,
    .run = run_alerts,
};
