#include "cli/jobs/bulk.h"

#include "base/json_member.h"
#include "base/number.h"
#include "cli/ask.h"
#include "cli/edit/change.h"
#include "cli/jobs/job.h"
#include "cli/jobs/progress.h"
#include "cli/jobs/send_check.h"
#include "cli/out.h"
#include "cli/shared/ticker.h"
#include "cli/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

int bulk_check(const struct bulk *b, const struct cli *cli) {
    const char *filter = subject_filter(&b->subject);
    bool is_empty = filter[strspn(filter, " \t\n")] == '\0';
    if (is_empty && !b->is_all)
        return cli_usage_error(cli, "which %s? Give a filter, or --all for all %s of %s",
                               b->is_waiting ? "messages" : "letters",
                               b->is_waiting ? "pending messages" : "dead letters",
                               b->subject.queue);
    if (!is_empty && b->is_all)
        return cli_usage_error(cli, "a filter or --all, not both");
    return -1;
}

/* -- the plan in words ----------------------------------------------------------------------- */

/* "12,418 letters of orders" */
static void add_letters(const struct bulk *b, uint64_t n, struct buf *out) {
    text_add_grouped(n, out);
    buf_printf(out, " %s%s of ", b->is_waiting ? "message" : "letter", n == 1 ? "" : "s");
    text_escape(span_str(b->subject.queue), TEXT_ONE_LINE, out);
}

static void begin_row(const char *name, struct buf *out) {
    buf_printf(out, "  %-8s ", name);
}

static void add_text_row(const struct json *plan, const char *name, struct buf *out) {
    const struct json *v = json_get(plan, name);
    if (!json_is(v, JSON_STRING) || json_string(v).n == 0)
        return;
    begin_row(name, out);
    text_escape(json_string(v), TEXT_ONE_LINE, out);
    buf_add_byte(out, '\n');
}

static bool is_number(const struct json *v) {
    return json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL);
}

static void add_rate_row(const struct json *plan, struct buf *out) {
    const struct json *rate = json_get(plan, "rate");
    begin_row("rate", out);
    const uint64_t seconds = job_number(plan, "estimated_seconds");
    if (is_number(rate) && json_number(rate) > 0)
        buf_printf(out, "%g per second", json_number(rate));
    else
        buf_add_str(out, "unlimited");
    if (seconds > 0 && seconds < 1000000000) {
        const uint64_t min_seconds = job_number(plan, "estimated_min_seconds");
        buf_add_str(out, ", in about ");
        if (min_seconds > 0 && min_seconds < seconds) {
            text_add_duration(1000 * (int64_t)min_seconds, out);
            buf_add_str(out, " to ");
        }
        text_add_duration(1000 * (int64_t)seconds, out);
        buf_add_str(out, job_number(plan, "sample") > 0 ? " if the consumers keep up" : "");
    }
    buf_add_byte(out, '\n');
}

static void add_sample_row(const struct json *plan, struct buf *out) {
    const struct json *stop_if = json_get(plan, "stop_if");
    uint64_t sample = job_number(plan, "sample");
    begin_row("sample", out);
    if (sample > 0) {
        text_add_grouped(sample, out);
        buf_add_str(out, sample == 1 ? " message is sent first" : " messages are sent first");
    } else {
        buf_add_str(out, "none");
    }
    if (member_is_true(plan, "hold"))
        buf_add_str(out, ", and the rest when you resume the job");
    if (is_number(stop_if))
        buf_printf(out, "; the job stops if more than %g%% are dead-lettered again\n",
                   json_number(stop_if) * 100);
    else
        buf_add_str(out, "; the job never stops automatically\n");
}

static void add_evidence_row(const struct json *plan, struct buf *out) {
    if (!member_is_true(plan, "outbound") || job_number(plan, "sample") == 0)
        return;
    const bool is_blind = send_check_find(plan, "blind") != NULL;
    begin_row("evidence", out);
    buf_add_str(
        out,
        member_is_true(plan, "without_evidence")
            ? "not required: the sample passes even if no consumer takes it\n"
        : is_blind
            ? "no proof is possible, so the job will stop after the sample; --without-evidence overrides that\n"
            : "the job waits until the broker shows that a consumer settled the letters; a sample without proof holds it\n");
}

static void add_observation_row(const struct json *plan, struct buf *out) {
    const uint64_t seconds = job_number(plan, "observe_seconds");
    if (seconds == 0)
        return;
    begin_row("observe", out);
    buf_add_str(out, "failures may return for ");
    text_add_duration(1000 * (int64_t)seconds, out);
    buf_add_str(out, ", ");
    text_escape(reply_text(plan, "observe_note"), TEXT_ONE_LINE, out);
    buf_add_byte(out, '\n');
}

static void add_deployment_rows(const struct json *plan, struct buf *out) {
    const struct json *versions = json_get(plan, "versions");
    const bool probes = member_is_true(plan, "probes");
    if (!member_is_true(plan, "when_deployed") || (json_count(versions) == 0 && !probes))
        return;
    begin_row("starts", out);
    buf_add_str(out, probes ? "when a probe succeeds, because worker versions are unknown"
                            : "when there are active workers, and none runs version ");
    for (size_t i = 0; !probes && i < json_count(versions); i++) {
        buf_add_str(out, i > 0 ? " or " : "");
        text_escape(reply_text(json_at(versions, i), "version"), TEXT_ONE_LINE, out);
    }
    buf_add_byte(out, '\n');
    if (job_number(plan, "max_failed_samples") == 0)
        return;
    begin_row("probes", out);
    buf_printf(out, "%sone letter after ", probes ? "" : "if workers report no version: ");
    text_add_duration(1000 * (int64_t)job_number(plan, "quiet_seconds"), out);
    buf_printf(out, ", then at growing intervals, up to %s times\n",
               number_grouped(job_number(plan, "max_failed_samples")).text);
}

static void add_skip_row(const struct json *plan, struct buf *out) {
    if (job_number(plan, "skipped") == 0)
        return;
    begin_row("skipped", out);
    job_add_skips(plan, out);
    if (job_number(json_get(plan, "skipped_by"), "no_origin") > 0 && reply_text(plan, "to").n == 0)
        buf_add_str(out, "; name a destination with --to QUEUE");
    buf_add_byte(out, '\n');
}

static void add_unjudged_row(const struct json *plan, struct buf *out) {
    uint64_t n = job_number(plan, "unjudged");
    if (n == 0)
        return;
    begin_row("left", out);
    text_add_grouped(n, out);
    buf_add_str(out, " that the filter cannot evaluate, such as a payload that is not JSON\n");
}

/* -- what a patch does ----------------------------------------------------------------------- */

/* Headers of a side as JSON text; its payload decoded, or else as it is. */
static void add_member_text(const struct json *side, const char *name, struct buf *out) {
    const struct json *v = json_get(json_get(side, "decoded"), "value");
    if (v == NULL || strcmp(name, "payload") != 0)
        v = json_get(side, name);
    if (json_is(v, JSON_STRING))
        buf_add_span(out, json_string(v));
    else if (v != NULL && !json_is(v, JSON_NULL))
        json_dump_exact(v, out);
}

static void add_change(const struct json *example, const char *name, struct buf *out) {
    struct buf before, after;
    buf_init(&before, TEXT_BYTES_MAX);
    buf_init(&after, TEXT_BYTES_MAX);
    add_member_text(json_get(example, "before"), name, &before);
    add_member_text(json_get(example, "after"), name, &after);
    change_add(name, buf_span(&before), buf_span(&after), out);
    buf_release(&before);
    buf_release(&after);
}

static void add_examples(const struct json *plan, struct buf *out) {
    const struct json *examples = json_get(plan, "examples");
    for (size_t i = 0; json_is(examples, JSON_ARRAY) && i < json_count(examples); i++) {
        const struct json *example = json_at(examples, i), *error = json_get(example, "error");
        bool is_patched = json_get(example, "after") != NULL;
        if (!is_patched && !json_is(error, JSON_STRING))
            continue;
        buf_printf(out, "letter %llu", (unsigned long long)job_number(example, "id"));
        if (is_patched) {
            buf_add_str(out, " would change as follows:\n");
            add_change(example, "headers", out);
            add_change(example, "payload", out);
        } else {
            buf_add_str(out, ": ");
            text_escape(json_string(error), TEXT_ONE_LINE, out);
            buf_add_byte(out, '\n');
        }
    }
}

/* For a script that passes them to the real command. */
static void add_fence_row(const struct json *plan, struct buf *out) {
    begin_row("fence", out);
    buf_printf(out, "--fence %" PRIu64 " --ages-from-ms %" PRIu64 "\n", job_number(plan, "fence"),
               job_number(plan, "ages_from_ms"));
}

void bulk_show_plan(const struct bulk *b, const struct cli *cli, const struct json *plan,
                    struct warnings *warnings) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    add_letters(b, job_number(plan, "selected"), &text);
    const char *verb = job_number(plan, "selected") == 1 ? " matches\n" : " match\n";
    buf_add_str(&text, !b->is_all      ? verb
                       : b->is_waiting ? ", all currently pending\n"
                                       : ", all current dead letters\n");
    add_text_row(plan, "filter", &text);
    begin_row("cutoff", &text);
    buf_printf(&text, "any message that %s later is excluded\n",
               b->is_waiting ? "arrives" : "is dead-lettered");
    if (b->is_dry_run)
        add_fence_row(plan, &text);
    add_text_row(plan, "to", &text);
    send_check_add_topics(plan, &text);
    add_text_row(plan, "why", &text);
    if (job_is_redrive(plan)) {
        add_deployment_rows(plan, &text);
        add_rate_row(plan, &text);
        add_sample_row(plan, &text);
        add_evidence_row(plan, &text);
        add_observation_row(plan, &text);
    }
    add_skip_row(plan, &text);
    add_unjudged_row(plan, &text);
    add_examples(plan, &text);
    (void)fwrite(text.p, 1, text.n, b->is_dry_run ? stdout : stderr);
    buf_release(&text);
    warnings_say(warnings, cli, plan);
}

/* -- the way --------------------------------------------------------------------------------- */

void bulk_fetch_plan(struct remote *r) {
    struct ticker ticker;
    ticker_init(&ticker, r->cli, "scanned", 0);
    remote_header(r, "Nixie-Progress: ", "yes");
    remote_run(r, "POST", 0);
    int64_t scan;
    while (r->status == 202 && (scan = reply_number(r->reply, "scan", 0)) > 0) {
        ticker_count(&ticker, job_number(r->reply, "looked_at"));
        remote_begin(r);
        buf_printf(&r->path, "/scans/%lld", (long long)scan);
        remote_run(r, "GET", 0);
        if (r->status == 404) /* a lost scan must not exit like "no letter matches" */
            r->status = 503;
    }
    ticker_clear(&ticker);
}

int bulk_require_exact(const struct cli *cli, const struct json *plan) {
    if (!reply_is_incomplete(plan))
        return -1;
    cli_error(cli, "the server did not count all matches");
    return CLI_FAILED;
}

void bulk_begin_request(const struct bulk *b, struct remote *r, bool is_dry_run) {
    struct json_writer w;
    remote_begin(r);
    if (b->is_waiting)
        remote_begin_queue(r, b->subject.queue);
    else
        remote_set_queue(r, b->subject.queue);
    buf_add_str(&r->path, b->path);
    json_writer_init(&w, &r->body);
    json_begin(&w, '{');
    if (!b->is_waiting)
        body_put_text(&w, "queue", b->subject.queue);
    body_put_flag(&w, "all", b->is_all);
    body_put_text(&w, "filter", b->is_all ? NULL : subject_filter(&b->subject));
    b->write(&w);
    body_put_text(&w, "name", b->name);
    body_put_text(&w, "reason", b->reason);
    body_put_number(&w, "fence", b->fence);
    body_put_number(&w, "ages_from_ms", b->ages_from_ms);
    body_put_number(&w, "max_count", b->count_max);
    body_put_flag(&w, "dry_run", is_dry_run);
    json_end(&w, '}');
}

static void report_all_skipped(const struct bulk *b, const struct cli *cli,
                               const struct json *plan) {
    struct buf skips;
    buf_init(&skips, TEXT_BYTES_MAX);
    job_add_skips(plan, &skips);
    cli_error(cli, "%s: all matches would be skipped: %.*s", b->subject.queue, (int)skips.n,
              (const char *)skips.p);
    buf_release(&skips);
}

/* -1 when there is something to do, else the exit code, said. */
static int check_count(const struct bulk *b, const struct cli *cli, const struct json *plan) {
    const int code = plan_skip_code(plan, b->is_dry_run);
    if (code < 0)
        return -1;
    if (job_number(plan, "selected") == 0) {
        cli_error(cli, "%s: no %s %s", b->subject.queue,
                  b->is_waiting ? "pending message" : "dead letter",
                  b->is_all ? "found" : "matches");
        return CLI_NOT_FOUND;
    }
    report_all_skipped(b, cli, plan);
    return code;
}

static int ask(const struct bulk *b, const struct cli *cli, const struct json *plan) {
    const struct json *to = json_get(plan, "to");
    struct buf question;
    buf_init(&question, TEXT_BYTES_MAX);
    buf_printf(&question, "%s ", b->verb);
    add_letters(b, job_number(plan, "remaining"), &question);
    if (json_is(to, JSON_STRING)) {
        buf_add_str(&question, " to ");
        text_escape(json_string(to), TEXT_ONE_LINE, &question);
    }
    buf_add_str(&question, "?");
    buf_add_byte(&question, '\0');
    int code = ask_yes(cli, (const char *)question.p);
    buf_release(&question);
    return code;
}

bool dry_run_prints_table(struct cli *cli) {
    if (cli->format == FORMAT_TABLE && cli->format_name == NULL)
        cli->format = FORMAT_JSON;
    return cli->format == FORMAT_TABLE;
}

/* Returns the exit code with which the real command would refuse the plan, or end without having done anything. */
static int print_plan(const struct bulk *b, struct cli *cli, const struct json *plan) {
    if (dry_run_prints_table(cli))
        bulk_show_plan(b, cli, plan, &(struct warnings){.n = 0});
    else
        out_document(cli, plan);
    const bool is_nothing = job_number(plan, "selected") == 0;
    const int code = is_nothing ? CLI_NOT_FOUND : check_count(b, cli, plan);
    return out_check(cli, code < 0 ? CLI_DONE : code);
}

/* -1 when the job is to be made: then of what the plan told. */
static int prepare(struct bulk *b, struct cli *cli, struct remote *r, struct warnings *warnings) {
    bulk_begin_request(b, r, true);
    bulk_fetch_plan(r);
    int code = subject_check(&b->subject, r, b->subject.queue);
    if (code < 0)
        code = bulk_require_exact(cli, r->reply);
    if (code >= 0)
        return code;
    const bool is_empty = job_number(r->reply, "selected") == 0;
    const bool has_ambiguous = job_number(r->reply, "ambiguous_count") > 0 &&
                               subject_note_ambiguous(&b->subject, r, is_empty);
    if (b->is_dry_run)
        return print_plan(b, cli, r->reply);
    if (has_ambiguous && is_empty)
        return CLI_NOT_FOUND;
    b->planned = job_number(r->reply, "selected");
    b->is_refused = send_check_predicts_refusal(r->reply, member_is_true(r->reply, "force"));
    b->fence = reply_number(r->reply, "fence", OPTION_NOT_GIVEN);
    b->ages_from_ms = reply_number(r->reply, "ages_from_ms", OPTION_NOT_GIVEN);
    code = check_count(b, cli, r->reply);
    const struct json *skips = json_get(r->reply, "skipped_by");
    if (code >= 0 &&
        (json_get(skips, "unsendable") != NULL || json_get(skips, "no_origin") != NULL))
        warnings_say(warnings, cli, r->reply); /* they give the reason */
    if (code == CLI_NOT_FOUND && b->planned == 0)
        subject_suggest_class(&b->subject, r);
    if (code < 0 && !b->is_sure)
        b->count_max = reply_number(r->reply, "max_count", OPTION_NOT_GIVEN);
    if (code < 0 && (!b->is_sure || (!cli->quiet && b->progress == NULL)))
        bulk_show_plan(b, cli, r->reply, warnings);
    return code < 0 && !b->is_sure ? ask(b, cli, r->reply) : code;
}

static int print_started(const struct bulk *b, const struct cli *cli, const struct json *job) {
    if (cli->format != FORMAT_TABLE)
        return out_only(cli, job);
    job_print_counts(job);
    if (member_is_true(job, "selecting") && b->planned > 0)
        (void)printf("%11s in the plan\n", number_grouped(b->planned).text);
    cli_note(cli, "see its progress with nixie jobs %llu",
             (unsigned long long)job_number(job, "id"));
    return out_check(cli, CLI_DONE);
}

static int make(const struct bulk *b, const struct cli *cli, struct remote *r,
                const struct warnings *warnings) {
    struct progress progress;
    progress_begin(&progress, r, b->progress);
    progress.warnings = *warnings;
    bulk_begin_request(b, r, false);
    int code = progress_run(&progress, "POST");
    if (code < 0)
        code = subject_check(&b->subject, r, b->subject.queue);
    if (code < 0)
        code = b->is_not_waiting ? print_started(b, cli, r->reply) : progress_follow(&progress);
    if (code == CLI_DONE && b->is_not_waiting && b->is_refused)
        code = send_check_report_refusal(cli, b->subject.queue);
    return progress_end(&progress, code);
}

int bulk_run(struct bulk *b, struct cli *cli) {
    struct warnings warnings = {.n = 0};
    int code = prepare(b, cli, cli->remote, &warnings);
    return code < 0 ? make(b, cli, cli->remote, &warnings) : code;
}
