/* nixie succeed, fail, release and extend. */
#include "base/encoding.h"
#include "cli/commands/commands.h"
#include "cli/options.h"
#include "cli/shared/verb.h"

/* What the options say: all that a request holds beside an id. */
static struct {
    const char *lease; /* for all ids; NULL: what was read with the id, if anything */
    const char *error, *error_class, *detail, *result;
    bool is_permanent, is_unstarted;
    int64_t retry_after_s, delay_s, lease_s;
} given = {
    .retry_after_s = OPTION_NOT_GIVEN, .delay_s = OPTION_NOT_GIVEN, .lease_s = OPTION_NOT_GIVEN};

/* Error texts are often cut from another program's output, so they may be invalid UTF-8. */
static void put_repaired(struct json_writer *w, const char *name, const char *text) {
    if (text == NULL)
        return;
    struct buf repaired;
    buf_init(&repaired, SIZE_MAX);
    encoding_repair(span_str(text), &repaired);
    buf_add_byte(&repaired, 0);
    body_put_text(w, name, (const char *)repaired.p);
    buf_release(&repaired);
}

static void write_settle(struct remote *r, const struct input_id *id) {
    struct span lease = given.lease != NULL ? span_str(given.lease) : id->lease;
    struct json_writer w;
    buf_printf(&r->path, "/%s", r->cli->command->name);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    if (lease.n > 0) {
        json_name(&w, "lease");
        json_put_string(&w, lease);
    }
    body_put_text(&w, "result", given.result);
    put_repaired(&w, "error", given.error);
    put_repaired(&w, "error_class", given.error_class);
    put_repaired(&w, "detail", given.detail);
    body_put_flag(&w, "permanent", given.is_permanent);
    body_put_flag(&w, "unstarted", given.is_unstarted);
    body_put_number(&w, "retry_after_seconds", given.retry_after_s);
    body_put_number(&w, "delay_seconds", given.delay_s);
    body_put_number(&w, "lease_seconds", given.lease_s);
    json_end(&w, '}');
}

static int settle(struct cli *cli, char **args) {
    struct verb verb = {.method = "POST",
                        .write = write_settle,
                        .columns = verb_columns,
                        .column_count = VERB_COLUMN_COUNT};
    return verb_run(&verb, cli, args);
}

/* -- the commands ---------------------------------------------------------------------------- */

#define OPTION_LEASE                                                                               \
    {                                                                                              \
        .name = "lease", .value = "TOKEN", .text = &given.lease, .max = LIMIT_KEY,                 \
        .help = "lease token of the claim; a stale token is refused"                               \
    }

static const struct option_spec succeed_options[] = {
    {.name = "result",
     .value = "TEXT",
     .text = &given.result,
     .max = LIMIT_RESULT,
     .help = "store a result, for nixie outcome"},
    OPTION_LEASE,
    OPTION_END,
};

const struct command succeed_command = {
    .name = "succeed",
    .summary = "Acknowledge claimed messages (ack)",
    .usage = "QUEUE ID... [options]",
    .help =
        "Use - as the id to read ids from standard input, one per line. The output of nixie claim is also\n"
        "accepted, in which case its lease tokens are used.\n",
    .examples = "  nixie succeed emails 42 43\n"
                "  nixie succeed emails - < claimed.ndjson\n",
    .args_min = 2,
    .args_max = -1,
    .takes_queue = true,
    .options = succeed_options,
    .run = settle,
};

static const struct option_spec fail_options[] = {
    {.name = "error",
     .letter = 'e',
     .value = "TEXT",
     .text = &given.error,
     .help = "error message"},
    {.name = "class",
     .letter = 'c',
     .value = "NAME",
     .text = &given.error_class,
     .help = "error class, such as Timeout; used to group dead letters"},
    {.name = "detail",
     .value = "TEXT",
     .text = &given.detail,
     .help = "error details, such as a stack trace"},
    {.name = "permanent",
     .flag = &given.is_permanent,
     .help = "dead-letter immediately, without retries"},
    {.name = "retry-after",
     .value = "S",
     .seconds = &given.retry_after_s,
     .max = LIMIT_DELAY_SECONDS,
     .help = "retry in S seconds instead of the queue's backoff"},
    OPTION_LEASE,
    OPTION_END,
};

const struct command fail_command = {
    .name = "fail",
    .summary = "Fail claimed messages, to retry or dead-letter them (nack)",
    .usage = "QUEUE ID... [options]",
    .help = "Use - as the id to read ids from standard input, one per line.\n",
    .examples = "  nixie fail emails 42 --class Timeout --error 'no answer from smtp.example.org'\n"
                "  nixie fail emails 42 --permanent --error 'no such address'\n",
    .args_min = 2,
    .args_max = -1,
    .takes_queue = true,
    .options = fail_options,
    .run = settle,
};

static const struct option_spec release_options[] = {
    {.name = "delay",
     .value = "S",
     .seconds = &given.delay_s,
     .max = LIMIT_DELAY_SECONDS,
     .help = "delay delivery by S seconds"},
    {.name = "unstarted",
     .flag = &given.is_unstarted,
     .help = "processing never began, so the delivery counts against no limit"},
    OPTION_LEASE,
    OPTION_END,
};

const struct command release_command = {
    .name = "release",
    .summary = "Requeue claimed messages without counting a failure",
    .usage = "QUEUE ID... [options]",
    .help = "Use - as the id to read ids from standard input, one per line.\n",
    .examples = "  nixie release emails 42 --delay 30\n",
    .args_min = 2,
    .args_max = -1,
    .takes_queue = true,
    .options = release_options,
    .run = settle,
};

static const struct option_spec extend_options[] = {
    {.name = "seconds",
     .letter = 's',
     .value = "S",
     .seconds = &given.lease_s,
     .min = 1,
     .max = LIMIT_LEASE_SECONDS,
     .help = "expire the lease S seconds from now (default: from the queue policy)"},
    OPTION_LEASE,
    OPTION_END,
};

const struct command extend_command = {
    .name = "extend",
    .summary = "Extend the lease (visibility timeout) of claimed messages",
    .usage = "QUEUE ID... [options]",
    .help = "Use - as the id to read ids from standard input, one per line.\n",
    .examples = "  nixie extend emails 42 --seconds 10m --lease 42-1\n",
    .args_min = 2,
    .args_max = -1,
    .takes_queue = true,
    .options = extend_options,
    .run = settle,
};
