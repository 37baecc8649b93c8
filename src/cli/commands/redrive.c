/* nixie redrive. */
#include "cli/commands/commands.h"
#include "cli/commands/replay.h"
#include "cli/edit/patch_args.h"
#include "cli/input.h"
#include "cli/jobs/bulk.h"
#include "cli/jobs/bulk_queues.h"
#include "cli/jobs/job.h"
#include "cli/jobs/send_check.h"
#include "cli/remote.h"
#include "cli/text.h"

#include <string.h>

/* What the options say. */
static struct {
    const char *to, *topic, *rate, *stop_if;
    int64_t sample, quiet_seconds, observe_seconds;
    bool force, clear_deaths, home, hold, bypass_pause, without_evidence, when_deployed, all_queues;
    bool adaptive, no_adaptive, once;
    struct patch_args patch_args;
    struct buf patch; /* JSON; empty: none */
} given = {.sample = OPTION_NOT_GIVEN,
           .quiet_seconds = OPTION_NOT_GIVEN,
           .observe_seconds = OPTION_NOT_GIVEN};

/* For struct bulk. */
static void write_redrive(struct json_writer *w) {
    body_put_text(w, "to", given.to);
    body_put_text(w, "topic", given.topic);
    body_put_number(w, "sample", given.sample);
    job_put_rate(w, given.rate);
    job_put_stop_if(w, given.stop_if);
    body_put_flag(w, "force", given.force);
    body_put_flag(w, "clear_deaths", given.clear_deaths);
    body_put_flag(w, "home", given.home);
    if (given.adaptive || given.no_adaptive) {
        json_name(w, "adaptive");
        json_put_bool(w, !given.no_adaptive);
    }
    body_put_flag(w, "hold", given.hold);
    body_put_flag(w, "bypass_pause", given.bypass_pause);
    body_put_flag(w, "without_evidence", given.without_evidence);
    body_put_flag(w, "when_deployed", given.when_deployed);
    body_put_number(w, "quiet_seconds", given.quiet_seconds);
    body_put_number(w, "observe_seconds", given.observe_seconds);
    body_put_flag(w, "once", given.once);
    if (given.patch.n > 0) {
        json_name(w, "patch");
        json_put_raw(w, buf_span(&given.patch));
    }
}

static struct bulk bulk = {
    .path = "/redrives", .verb = "Redrive", .write = write_redrive, BULK_NOT_GIVEN};

static int check(const struct cli *cli) {
    int code = bulk_check(&bulk, cli);
    if (code < 0 && given.to != NULL)
        code = input_check_queue(cli, given.to);
    if (code < 0)
        code = job_check_rate(cli, given.rate);
    if (code < 0)
        code = job_check_stop_if(cli, given.stop_if);
    if (code < 0 && patch_args_given(&given.patch_args))
        code = patch_args_build(&given.patch_args, cli, &given.patch);
    if (code < 0 && given.hold && given.sample == 0)
        cli_note(cli, "warning: --hold has no effect with --sample 0");
    /* The server's "no such queue" does not say which of the two it means. */
    cli->remote->may_name_new_queue = true;
    if (code < 0)
        code = remote_check_queue(cli->remote, given.to);
    cli->remote->may_name_new_queue = false;
    return code;
}

static const struct option_spec options[] = {
    {.name = "rate",
     .value = "N",
     .text = &given.rate,
     .help = "rate limit in messages per second (default: unlimited)"},
    {.name = "sample",
     .value = "N",
     .number = &given.sample,
     .max = JOB_SAMPLE_MAX,
     .help =
         "send N first and wait for their outcomes (default 10 if more than 100 match, or if a retry count would be reset)"},
    {.name = "adaptive",
     .flag = &given.adaptive,
     .help = "sample across causes and ages, start slowly, and wait for absent consumers"},
    {.name = "no-adaptive",
     .flag = &given.no_adaptive,
     .help = "turn off --adaptive, which is the default for a protected queue"},
    {.name = "hold",
     .flag = &given.hold,
     .help = "pause after the sample; continue with nixie jobs ID --resume"},
    {.name = "when-deployed",
     .flag = &given.when_deployed,
     .help = "wait for a new worker version, or probe for the fix if versions are unknown"},
    {.name = "quiet-seconds",
     .value = "N",
     .number = &given.quiet_seconds,
     .min = 1,
     .max = LIMIT_WORKER_KEPT_MS / 1000,
     .help = "with --when-deployed: an idle worker counts as stopped after N seconds (default 60)"},
    {.name = "bypass-pause",
     .flag = &given.bypass_pause,
     .help = "deliver the sample even if the destination is paused"},
    {.name = "without-evidence",
     .flag = &given.without_evidence,
     .help = "ask only for the send: the sample and the exit status need no proof"},
    {.name = "observe",
     .value = "DURATION",
     .seconds = &given.observe_seconds,
     .min = 1,
     .max = LIMIT_OBSERVE_SECONDS,
     .help =
         "for a source's dead letters: the time in which a failure can return (default: the source's)"},
    {.name = "once",
     .flag = &given.once,
     .help = "if several letters show one failure, send one and discard the others"},
    {.name = "stop-if",
     .value = "P",
     .text = &given.stop_if,
     .help = "stop if more than P (such as 5%) are dead-lettered again, or never (default 20%)"},
    {.name = "to",
     .value = "QUEUE",
     .text = &given.to,
     .help =
         "destination queue (default: the same queue; for a dead-letter queue, as with --home)"},
    OPTION_TOPIC(&given.topic),
    {.name = "home",
     .flag = &given.home,
     .help = "send each message to its original queue; useful with a shared dead-letter queue"},
    {.name = "force",
     .flag = &given.force,
     .help =
         "include letters that were edited, are ambiguous, are at the redrive limit, or go to a compacted topic"},
    {.name = "clear-deaths", .flag = &given.clear_deaths, .help = "reset the x-death header"},
    PATCH_OPTION_SET(given.patch_args),
    PATCH_OPTION_REMOVE(given.patch_args),
    {.name = "all-queues",
     .flag = &given.all_queues,
     .help = "apply FILTER to every queue, and start one job for each that has matches"},
    BULK_OPTIONS(bulk, "select all dead letters in the queue"),
    OPTION_END,
};

static int read_subject(const struct cli *cli, char **args) {
    if (!given.all_queues)
        return subject_read(&bulk.subject, cli, args[0], args + 1);
    int code = subject_read(&bulk.subject, cli, NULL, args);
    if (code < 0 && (args[0] == NULL || bulk.subject.queue != NULL || bulk.is_all))
        return cli_usage_error(
            cli, "--all-queues takes only a filter, such as error:Timeout or 'queue:*'");
    return code;
}

static bool is_id_argument(const char *arg) {
    uint64_t id;
    return arg != NULL && (strcmp(arg, "-") == 0 || input_parse_id(span_str(arg), &id));
}

static bool has_job_options(void) {
    return given.to != NULL || given.rate != NULL || given.stop_if != NULL ||
           given.sample != OPTION_NOT_GIVEN || given.quiet_seconds != OPTION_NOT_GIVEN ||
           given.observe_seconds != OPTION_NOT_GIVEN || given.once || given.adaptive ||
           given.no_adaptive || given.home || given.hold || given.bypass_pause ||
           given.without_evidence || given.when_deployed || patch_args_given(&given.patch_args) ||
           bulk.name != NULL || bulk.progress != NULL || bulk.fence != OPTION_NOT_GIVEN ||
           bulk.ages_from_ms != OPTION_NOT_GIVEN;
}

static int redrive_ids(struct cli *cli, char **args) {
    if (bulk.is_all)
        return cli_usage_error(cli, "ids or --all, not both");
    if (has_job_options())
        return cli_usage_error(cli, "job options such as --to, --rate and --set require a filter; "
                                    "write ids as id:42 or 'id:42 OR id:43'");
    const struct replay_options replay = {.topic = given.topic,
                                          .reason = bulk.reason,
                                          .is_forced = given.force,
                                          .clears_deaths = given.clear_deaths,
                                          .is_dry_run = bulk.is_dry_run,
                                          .is_not_waiting = bulk.is_not_waiting};
    return replay_ids(cli, args, &replay);
}

static int run_redrive(struct cli *cli, char **args) {
    if (!given.all_queues) {
        if (args[0] == NULL || (!bulk.is_all && args[1] == NULL && is_id_argument(args[0])))
            return cli_usage_error(cli, "too few arguments: QUEUE is missing");
        if (is_id_argument(args[1]))
            return redrive_ids(cli, args);
    }
    buf_init(&given.patch, TEXT_BYTES_MAX);
    int code = read_subject(cli, args);
    if (code < 0)
        code = check(cli);
    if (code < 0)
        code = given.all_queues ? bulk_queues_run(&bulk, cli) : bulk_run(&bulk, cli);
    subject_release(&bulk.subject);
    buf_release(&given.patch);
    return code;
}

const struct command redrive_command = {
    .name = "redrive",
    .summary = "Resend dead letters by id, or by filter with a canary sample",
    .usage = "QUEUE ID... | FILTER | --all [options]",
    .help =
        "With ids, resends those letters and does not wait for their outcomes. Use - as the id to\n"
        "read ids from standard input, one per line.\n\n"
        "With a filter or --all, the command shows the number of matches, asks for confirmation, and starts\n"
        "a server-side job. The job sends a sample first, then the rest unless too many are dead-lettered\n"
        "again. Later dead letters are excluded.\n"
        "--set and --remove send modified copies; removals are applied first. Ctrl-C stops\n"
        "watching but does not stop the job. The exit status is 0 if every letter has proof of\n"
        "its success, 4 if none matched, and 3 otherwise. See nixie-redrive(1).\n",
    .examples =
        "  nixie redrive emails 42 43\n"
        "  nixie redrive emails error:Timeout --sample 10 --rate 50 --stop-if 5% --reason 'fixed in 1.4.3'\n"
        "  nixie redrive emails error:KeyError --when-deployed --rate 50 --no-wait\n"
        "  nixie redrive --all-queues error:ConnectionRefused --rate 50\n"
        "  nixie redrive emails --all --to emails-slow --dry-run\n"
        "  nixie redrive emails payload.country:UK --set payload.country=GB\n",
    .args_max = -1,
    .takes_queue = true,
    .options = options,
    .run = run_redrive,
};
