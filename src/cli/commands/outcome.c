/* nixie outcome: the state or the result of the message with a uid. */
#include "base/clock.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/shared/uid.h"
#include "cli/sleep.h"

#include <sys/param.h>

enum { RETRY_MS = 500 };

static const struct column columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "OUTCOME", .member = "outcome"},
    {.title = "STATUS", .member = "status"},
    {.title = "RESULT", .member = "result", .width_max = 80},
    {.title = "ERROR", .cell = out_cell_error, .is_title = true, .width_max = 80},
};

static int64_t wait_s;
static bool prints_result;

static struct span outcome_of(const struct json *message) {
    return reply_text(message, "outcome");
}

static bool is_unavailable(const struct remote *r) {
    return r->status == 0 || (r->status >= 502 && r->status <= 504);
}

/* Leaves the message in r->reply. One request waits a minute at most, so a longer wait takes several, as does a restart of the server. */
static int fetch(struct remote *r, const char *queue, const char *uid) {
    const int64_t deadline_ms = clock_monotonic_us() / 1000 + wait_s * 1000;
    for (int64_t left_ms = wait_s * 1000;;) {
        const int64_t request_s = MIN((left_ms + 999) / 1000, LIMIT_OUTCOME_WAIT_SECONDS);
        uid_begin_request(r, queue, uid);
        remote_query_number(r, "wait", request_s);
        remote_run(r, "GET", request_s);
        left_ms = deadline_ms - clock_monotonic_us() / 1000;
        const bool is_unfinished =
            remote_is_success(r) && r->reply != NULL && outcome_of(r->reply).n == 0;
        if (left_ms <= 0 || !(is_unfinished || is_unavailable(r)))
            return remote_check(r, queue);
        if (is_unavailable(r))
            sleep_ms(RETRY_MS);
    }
}

/* Explains any outcome but a success, and returns the exit code. */
static int check_outcome(const struct cli *cli, const char *queue, const struct json *message) {
    const struct span outcome = outcome_of(message);
    const long long id = reply_number(message, "id", 0);
    if (span_equal_str(outcome, "succeeded"))
        return CLI_DONE;
    if (outcome.n == 0) {
        cli_error(cli, "%s: message %lld has not finished", queue, id);
        return CLI_CONFLICT;
    }
    cli_error(cli, "%s: message %lld %s", queue, id,
              span_equal_str(outcome, "dead") ? "is dead" : "was discarded");
    return CLI_FAILED;
}

static int print_result(const struct cli *cli, const char *queue, const struct json *message) {
    const struct span omission = reply_text(message, "result_omitted");
    const long long id = reply_number(message, "id", 0);
    if (json_get(message, "result") != NULL) {
        out_bytes(reply_text(message, "result"));
        return out_check(cli, CLI_DONE);
    }
    if (omission.n > 0)
        cli_error(cli, "%s: message %lld succeeded, but its result is omitted (%.*s)", queue, id,
                  (int)omission.n, (const char *)omission.p);
    else
        cli_error(cli, "%s: message %lld succeeded, but its worker reported no result", queue, id);
    return CLI_FAILED;
}

static int run_outcome(struct cli *cli, char **args) {
    struct remote *r = cli->remote;
    const char *queue = args[0], *uid = args[1];
    int code = uid_check_argument(cli, "UID", uid);
    if (code < 0)
        code = fetch(r, queue, uid);
    if (code >= 0)
        return code;
    if (json_get(r->reply, "outbox_behind") != NULL)
        cli_error(
            cli,
            "%s: an outbox has not been read to its end, and may hold a newer message with that uid",
            queue);
    if (prints_result) {
        code = check_outcome(cli, queue, r->reply);
        return code == CLI_DONE ? print_result(cli, queue, r->reply) : code;
    }
    code = out_one(cli, OUT_COLUMNS(columns), r->reply);
    return code == CLI_DONE ? check_outcome(cli, queue, r->reply) : code;
}

static const struct option_spec options[] = {
    {.name = "wait",
     .letter = 'w',
     .value = "S",
     .seconds = &wait_s,
     .max = LIMIT_DELAY_SECONDS,
     .help = "wait up to S seconds for the message to finish"},
    {.name = "result", .flag = &prints_result, .help = "print only the raw result of a success"},
    OPTION_END,
};

const struct command outcome_command = {
    .name = "outcome",
    .summary = "Show or wait for the outcome of the message with a uid",
    .usage = "QUEUE UID [options]",
    .help =
        "The exit status is 0 if the message has succeeded, 1 if it is dead or discarded, 4 if the queue\n"
        "stores no message with that uid, and 5 if it has not finished. With --result, a success without\n"
        "a result also has the status 1.\n",
    .examples = "  nixie outcome reports report-17\n"
                "  nixie outcome reports report-17 --wait 5m --result > report.json\n",
    .args_min = 2,
    .args_max = 2,
    .takes_queue = true,
    .options = options,
    .run = run_outcome,
};
