#include "cli/try/try.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "cli/commands/commands.h"
#include "cli/input.h"
#include "cli/options.h"
#include "cli/out.h"
#include "cli/text.h"

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <unistd.h>

enum {
    POLL_MS = 100,
    LINGER_MS = 1000, /* for a late error report, and for the messages that the worker creates */
    WORKER_GRACE_MS = 3000,
};

static const char *const RESULT_NAMES[TRY_RESULT_COUNT] = {
    [TRY_FIXED] = "fixed",
    [TRY_FAILING_AS_BEFORE] = "failing as before",
    [TRY_FAILING_DIFFERENTLY] = "failing differently",
    [TRY_POSTPONED] = "postponed",
    [TRY_UNVERIFIED] = "unverified",
    [TRY_NO_OUTCOME] = "no outcome",
};

static const char *queue, *to;
static int64_t limit = 20, wait_s = 60;

static struct try_sample sample;
static struct follow_ups follow_ups;
static struct try_server server;
static struct supervisor worker = {.grace_ms = WORKER_GRACE_MS};

/* The supervisors clean up in any case. This makes the shell wait for them. */
static void on_signal(int number) {
    supervisor_stop(&worker);
    supervisor_stop(&server.process);
    (void)raise(number);
}

static void handle_signals(void) {
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP};
    struct sigaction action = {.sa_handler = on_signal, .sa_flags = (int)SA_RESETHAND};
    (void)sigfillset(&action.sa_mask);
    for (size_t i = 0; i < sizeof numbers / sizeof *numbers; i++)
        (void)sigaction(numbers[i], &action, NULL);
}

/* -- the worker ------------------------------------------------------------------------------ */

static void warn(const struct cli *cli) {
    size_t masked = 0;
    for (size_t i = 0; i < sample.count; i++)
        masked += member_is_true(sample.letters[i].exported, "masked");
    cli_error(cli, "warning: the handler's side effects are real, and clients other than Nixie's "
                   "own reach the real broker if they have its address");
    if (masked > 0)
        cli_error(cli, "warning: the handler gets placeholders for masked values in %zu letter%s",
                  masked, masked == 1 ? "" : "s");
}

static int start_worker(const struct cli *cli) {
    char **env = environment_for_worker(cli, &server, sample.letters[0].queue_name);
    const bool is_started =
        supervisor_start(&worker, cli->program[0], cli->program, env, STDERR_FILENO);
    if (!is_started)
        cli_error(cli, "%s: %s", cli->program[0], strerror(errno));
    environment_free(env);
    return is_started ? -1 : CLI_FAILED;
}

/* Waits until the worker has been idle for a moment. A job may enqueue its successor without end, so the total time has a limit. */
static int await_follow_ups(void) {
    const int64_t start_ms = clock_awake_ms();
    for (int64_t busy_ms = start_ms;;) {
        const size_t before = follow_ups.succeeded + follow_ups.failed;
        const bool has_ended = supervisor_has_ended(&worker);
        (void)poll(NULL, 0, POLL_MS);
        const int code = follow_ups_read(&server, &sample, &follow_ups);
        const int64_t now_ms = clock_awake_ms();
        if (follow_ups.running > 0 || follow_ups.succeeded + follow_ups.failed != before)
            busy_ms = now_ms;
        if (code >= 0 || has_ended || now_ms - busy_ms >= LINGER_MS ||
            now_ms - start_ms >= wait_s * 1000)
            return code;
    }
}

/* Waits until the worker has exited, all letters have an outcome, or none has had one for a while. */
static int await_outcomes(void) {
    int64_t progress_ms = clock_awake_ms();
    for (size_t settled = 0, before = 0;; before = settled) {
        const bool has_ended = supervisor_has_ended(&worker);
        (void)poll(NULL, 0, POLL_MS); /* the server may not have read the worker's last frames */
        const int code = outcomes_poll(&server, &sample, &settled);
        if (settled > before)
            progress_ms = clock_awake_ms();
        if (code >= 0 || has_ended || clock_awake_ms() - progress_ms >= wait_s * 1000)
            return code < 0 ? follow_ups_read(&server, &sample, &follow_ups) : code;
        if (settled == sample.count)
            return await_follow_ups();
    }
}

/* -- the report ------------------------------------------------------------------------------ */

static const struct column COLUMNS[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "RESULT", .member = "result"},
    {.title = "DETAIL", .member = "detail"},
};

static void print_letter(struct out *o, const struct try_letter *l) {
    struct buf text = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    body_put_number(&w, "id", reply_number(l->exported, "id", 0));
    body_put_text(&w, "result", RESULT_NAMES[l->result]);
    if (l->detail.n > 0)
        member_put_text(&w, "detail", buf_span(&l->detail));
    body_put_flag(&w, "masked", member_is_true(l->exported, "masked"));
    json_end(&w, '}');
    struct json *item = json_parse_stored(buf_span(&text));
    out_item(o, item);
    json_free(item);
    buf_release(&text);
}

/* They go to standard error, because programs take each row of the output for a letter. */
static void print_follow_ups(const struct cli *cli) {
    for (size_t at = 0; at < follow_ups.lines.n;) {
        const char *line = (const char *)follow_ups.lines.p + at;
        cli_note(cli, "the worker created message %s", line);
        at += strlen(line) + 1;
    }
    if (follow_ups.count > FOLLOW_UP_LINES_MAX)
        cli_note(cli, "the worker created %zu more messages",
                 follow_ups.count - FOLLOW_UP_LINES_MAX);
}

static int print_results(const struct cli *cli) {
    size_t counts[TRY_RESULT_COUNT] = {0};
    struct out o;
    out_begin(&o, cli, true, OUT_COLUMNS(COLUMNS));
    for (size_t i = 0; i < sample.count; i++) {
        counts[sample.letters[i].result]++;
        print_letter(&o, &sample.letters[i]);
    }
    const int code = out_finish(&o, counts[TRY_FIXED] == sample.count ? CLI_DONE : CLI_PARTLY);
    print_follow_ups(cli);
    struct buf text = {.max = SIZE_MAX};
    for (size_t i = 0; i < TRY_RESULT_COUNT; i++)
        if (i <= TRY_FAILING_DIFFERENTLY || counts[i] > 0)
            buf_printf(&text, "%s%zu %s", i > 0 ? ", " : "", counts[i], RESULT_NAMES[i]);
    cli_note(cli, "%.*s%s", (int)text.n, (const char *)text.p,
             sample.is_partial ? "; more letters match than were tried" : "");
    buf_release(&text);
    return code;
}

static int report(const struct cli *cli, bool has_exited) {
    if (has_exited && worker.status != 0)
        cli_error(cli, "%s exited with status %d", cli->program[0], worker.status);
    for (size_t i = 0; i < sample.count; i++)
        if (sample.letters[i].was_delivered)
            return print_results(cli);
    char when[48] = "before the command exited";
    if (!has_exited)
        (void)snprintf(when, sizeof when, "within %" PRId64 " s", wait_s);
    cli_error(
        cli,
        "no worker connected to the queue %s %s; the worker must take its address and credential from "
        "NIXIE_SERVER, AMQP_URL or another variable in `nixie help try`. With a fixed address, "
        "it may have run real jobs",
        sample.letters[0].queue_name, when);
    return CLI_FAILED;
}

/* -- the command ----------------------------------------------------------------------------- */

static int try_letters(const struct cli *cli) {
    handle_signals();
    int code = try_server_start(&server, cli, sample.letter_bytes_max);
    if (code < 0)
        code = try_server_load(&server, &sample);
    if (code < 0) {
        warn(cli);
        code = start_worker(cli);
    }
    if (code < 0)
        code = await_outcomes();
    /* Stopping the worker first would turn its unfinished letters into failures. */
    const bool has_exited = supervisor_has_ended(&worker);
    if (code < 0)
        code = outcomes_judge(&server, &sample, &follow_ups, has_exited && worker.status != 0);
    supervisor_stop(&worker);
    try_server_release(&server);
    return code < 0 ? report(cli, has_exited) : code;
}

static int check_program(const struct cli *cli) {
    if (cli->program[0] == NULL)
        return cli_usage_error(cli, "the worker's COMMAND is missing after --");
    for (char **argument = cli->program; *argument != NULL; argument++)
        if (environment_reveals_server(cli, *argument))
            return cli_usage_error(cli, "the COMMAND has the real server's address or token");
    return -1;
}

static int run_try(struct cli *cli, char **args) {
    struct subject subject;
    int code = subject_read(&subject, cli, queue, args);
    if (code < 0 && subject.queue == NULL)
        code = cli_usage_error(cli, "which queue?");
    if (code < 0 && to != NULL)
        code = input_check_queue(cli, to);
    if (code < 0)
        code = check_program(cli);
    if (code < 0)
        code = sample_read(&sample, cli->remote, &subject, (size_t)limit, to);
    if (code < 0 && sample.count == 0) {
        cli_error(cli, "%s: no dead letter matches%s", subject.queue,
                  sample.lacks_retrying ? "; retrying messages cannot be searched with this filter"
                                        : ", and no retrying message");
        subject_suggest_class(&subject, cli->remote);
        code = CLI_NOT_FOUND;
    }
    if (code < 0)
        code = try_letters(cli);
    buf_release(&follow_ups.lines);
    sample_release(&sample);
    subject_release(&subject);
    return code;
}

static const struct option_spec options[] = {
    OPTION_QUEUE(&queue),
    {.name = "limit",
     .letter = 'n',
     .value = "N",
     .number = &limit,
     .min = 1,
     .max = TRY_LETTERS_MAX,
     .help = "try at most N letters, up to 100 (default 20)"},
    {.name = "to",
     .value = "QUEUE",
     .text = &to,
     .help = "deliver the letters in QUEUE instead of the queue where they failed"},
    {.name = "wait",
     .value = "DURATION",
     .seconds = &wait_s,
     .min = 1,
     .max = 86400,
     .help = "give up after DURATION without an outcome (default 60s)"},
    OPTION_END,
};

const struct command try_command = {
    .name = "try",
    .summary = "Test a fix on copies of dead letters",
    .usage = "QUEUE [FILTER] [options] -- COMMAND [ARG...]",
    .help =
        "Copies a sample of the dead letters to a temporary server, and runs COMMAND as its worker. The real\n"
        "server is only read, but the handler's side effects are real. Exits with 0 only if all are fixed.\n"
        "If no dead letter matches, it takes messages that are being retried. It also lists the messages\n"
        "that the worker creates. If one of them fails, no letter counts as fixed.\n"
        "\n"
        "Nixie's libraries, their hooks and this command then reach only the temporary server, whatever address\n"
        "they are given. Other clients can still reach the real broker.\n"
        "They must take their address from NIXIE_SERVER, AMQP_URL, CELERY_BROKER_URL, AWS_ENDPOINT_URL_SQS,\n"
        "PUBSUB_EMULATOR_HOST or SERVICEBUS_CONNECTION_STRING. The server's random credential is part of the\n"
        "AMQP and Service Bus addresses. It is in NIXIE_TOKEN for HTTP and Pub/Sub, and in AWS_ACCESS_KEY_ID\n"
        "and AWS_SECRET_ACCESS_KEY for SQS, unless those already hold a key of AWS.\n",
    .examples = "  nixie try emails error:KeyError -- python3 worker.py\n"
                "  nixie try emails -n 5 -- nixie work emails -- ./send-mail\n"
                "  nixie try celery -- celery -A tasks worker\n",
    .args_max = -1,
    .runs_program = true,
    .options = options,
    .run = run_try,
};
