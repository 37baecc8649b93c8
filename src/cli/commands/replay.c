/* nixie replay. */
#include "cli/commands/replay.h"

#include "base/hash.h"
#include "cli/commands/commands.h"
#include "cli/jobs/bulk.h"
#include "cli/jobs/confirmations.h"
#include "cli/jobs/job.h"
#include "cli/jobs/send_check.h"
#include "cli/options.h"
#include "cli/shared/verb.h"

#include <string.h>

static struct replay_options given;

static struct buf checked = {.max = SIZE_MAX}; /* the hashes of the destinations that were shown */
static bool is_fully_checked, is_refused;
static struct buf unconfirmed = {.max = SIZE_MAX};

static void write_body(struct remote *r, bool is_dry_run) {
    struct json_writer w;
    buf_add_str(&r->path, "/replay");
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    body_put_flag(&w, "force", given.is_forced);
    body_put_flag(&w, "clear_deaths", given.clears_deaths);
    body_put_text(&w, "reason", given.reason);
    body_put_text(&w, "topic", given.topic);
    body_put_flag(&w, "dry_run", is_dry_run);
    json_end(&w, '}');
}

static void write_replay(struct remote *r, const struct input_id *id) {
    (void)id;
    write_body(r, given.is_dry_run);
}

static void begin_message(struct remote *r, const char *queue, uint64_t id) {
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/messages/%llu", (unsigned long long)id);
}

static bool was_checked(uint64_t hash) {
    for (size_t at = 0; at < checked.n; at += sizeof hash)
        if (memcmp(checked.p + at, &hash, sizeof hash) == 0)
            return true;
    return false;
}

/* Shows the check once for each destination. It leaves errors to the replay, and never asks, so scripts keep working. */
static void check_destination(struct remote *r, const char *queue, uint64_t id) {
    if (is_fully_checked)
        return;
    begin_message(r, queue, id);
    remote_run(r, "GET", 0);
    const struct json *origin = json_get(r->reply, "source");
    uint64_t hash =
        hash64(reply_text(origin, "consumer"),
               hash64(reply_text(origin, "topic"), json_get(origin, "possible_duplicate") != NULL));
    const struct span failed_in = reply_text(r->reply, "source_queue");
    const bool is_own = failed_in.n == 0 || span_equal_str(failed_in, queue);
    hash = hash64(is_own ? span_str(queue) : failed_in, hash);
    if (!remote_is_success(r) || was_checked(hash))
        return;
    begin_message(r, queue, id);
    write_body(r, true);
    remote_run(r, "POST", SEND_CHECK_WAIT_S);
    if (!remote_is_success(r))
        return;
    /* Only the letters of a source or a dead-letter queue have several destinations. */
    is_fully_checked = is_own && json_get(r->reply, "topics") == NULL;
    is_refused |= send_check_predicts_refusal(r->reply, given.is_forced);
    buf_add(&checked, &hash, sizeof hash);
    send_check_show(r->cli, r->reply);
}

static void note_sent(const struct remote *r) {
    confirmations_add(&unconfirmed, r);
}

static const struct column check_columns[] = {
    {.title = "ID", .member = "id", .is_right = true},
    {.title = "OUTBOUND", .member = "outbound"},
};

static int run_replay(struct cli *cli, char **args) {
    struct verb verb = {.method = "POST",
                        .write = write_replay,
                        .after = note_sent,
                        .columns = verb_columns,
                        .column_count = VERB_COLUMN_COUNT};
    const bool is_check_table = given.is_dry_run && dry_run_prints_table(cli);
    if (is_check_table) {
        verb.columns = check_columns;
        verb.column_count = sizeof check_columns / sizeof *check_columns;
    }
    if ((is_check_table || !given.is_dry_run) && (!cli->quiet || given.is_not_waiting))
        verb.before = check_destination;
    const int code = verb_run(&verb, cli, args);
    int sent = CLI_DONE;
    if (given.is_not_waiting && is_refused && !given.is_dry_run)
        sent = send_check_report_refusal(cli, args[0]);
    else if (!given.is_not_waiting && code != CLI_UNREACHABLE)
        sent = confirmations_await(cli->remote, args[0], buf_span(&unconfirmed));
    buf_release(&checked);
    buf_release(&unconfirmed);
    return code == CLI_DONE ? sent : code;
}

int replay_ids(struct cli *cli, char **args, const struct replay_options *replay) {
    given = *replay;
    return run_replay(cli, args);
}

static const struct option_spec options[] = {
    {.name = "force",
     .flag = &given.is_forced,
     .help =
         "replay even if redrive_limit is reached, an edited copy was sent, or the topic is compacted"},
    {.name = "clear-deaths", .flag = &given.clears_deaths, .help = "reset the x-death header"},
    OPTION_TOPIC(&given.topic),
    {.name = "dry-run",
     .flag = &given.is_dry_run,
     .help = "print the check of the destination, by default as JSON, and send nothing"},
    OPTION_REASON(&given.reason),
    OPTION_END,
};

const struct command replay_command = {
    .name = "replay",
    .summary = "Resend dead letters by id, resetting their retry count",
    .usage = "QUEUE ID... [options]",
    .help = "Use - as the id to read ids from standard input, one per line.\n",
    .examples = "  nixie replay emails 42\n"
                "  nixie dead emails error:Timeout -o ndjson | nixie replay emails -\n",
    .args_min = 2,
    .args_max = -1,
    .takes_queue = true,
    .options = options,
    .run = run_replay,
};
