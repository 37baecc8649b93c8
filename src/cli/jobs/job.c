#include "cli/jobs/job.h"

#include "base/json_member.h"
#include "base/value_example.h"
#include "cli/out.h"
#include "cli/remote.h"
#include "cli/text.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

uint64_t job_number(const struct json *job, const char *name) {
    int64_t n = reply_number(job, name, 0);
    return n > 0 ? (uint64_t)n : 0;
}

int job_state(const struct json *job) {
    return job_state_parse(reply_text(job, "state"));
}

bool job_is_redrive(const struct json *job) {
    return span_equal_str(reply_text(job, "kind"), job_kind_name(JOB_REDRIVE));
}

const char *job_done_member(const struct json *job) {
    return !job_is_redrive(job)        ? "discarded"
           : json_get(job, "outbound") ? "not_returned"
                                       : "succeeded";
}

const char *job_done_words(const struct json *job) {
    return member_is_true(job, "return")     ? "put back"
           : member_is_true(job, "outbound") ? "not returned"
                                             : "ok";
}

uint64_t job_locally_unverified(const struct json *job) {
    return json_get(job, "outbound") ? 0 : job_number(job, "unverified");
}

bool plan_selects_letters(const struct json *plan) {
    return job_number(plan, "remaining") > 0 || job_number(plan, "max_count") > 0;
}

/* The originals of edited letters, whose copies were sent in their place. */
static uint64_t count_replaced(const struct json *job) {
    return job_is_redrive(job) ? job_number(json_get(job, "skipped_by"), "edited") : 0;
}

int plan_skip_code(const struct json *plan, bool is_dry_run) {
    if (count_replaced(plan) > 0 && count_replaced(plan) == job_number(plan, "selected"))
        return CLI_DONE;
    if (!plan_selects_letters(plan))
        return CLI_CONFLICT;
    return is_dry_run && job_number(plan, "remaining") == 0 ? CLI_PARTLY : -1;
}

bool job_is_over(const struct json *job) {
    int state = job_state(job);
    return state == JOB_STOPPED || state == JOB_CANCELLED || state == JOB_DONE;
}

/* -- words ----------------------------------------------------------------------------------- */

static void add_count(uint64_t n, const char *word, struct buf *out) {
    buf_add_str(out, " | ");
    text_add_grouped(n, out);
    buf_add_byte(out, ' ');
    buf_add_str(out, word);
}

static void add_rare(uint64_t n, const char *word, struct buf *out) {
    if (n > 0)
        add_count(n, word, out);
}

static uint64_t sent_and_open(const struct json *job) {
    uint64_t open = job_number(job, "open"), unsent = job_number(job, "unsent");
    return open > unsent ? open - unsent : 0;
}

/* NULL if the job has no such warning. */
static const struct json *find_warning(const struct json *job, const char *code) {
    const struct json *warnings = json_get(job, "warnings");
    for (size_t i = 0; json_is(warnings, JSON_ARRAY) && i < json_count(warnings); i++)
        if (span_equal_str(reply_text(json_at(warnings, i), "code"), code))
            return json_at(warnings, i);
    return NULL;
}

bool job_lacks_worker(const struct json *job) {
    return find_warning(job, "no_worker") != NULL && !job_is_over(job);
}

void job_add_counts(const struct json *job, struct buf *out) {
    text_add_grouped(job_number(job, "selected"), out);
    buf_add_str(out, " selected");
    if (job_is_redrive(job)) {
        add_count(job_number(job, "sent"), "sent", out);
        add_rare(job_number(job, "unsent"), "unsent", out);
        add_count(job_number(job, job_done_member(job)), job_done_words(job), out);
        add_rare(job_locally_unverified(job), "unverified", out);
        add_count(job_number(job, "died_again"), "died", out);
        add_rare(sent_and_open(job), "open", out);
        add_rare(job_number(job, "taken"), "taken", out);
        add_rare(job_number(job, "discarded"), "discarded", out);
    } else {
        add_count(job_number(job, "discarded"), "discarded", out);
    }
    add_rare(job_number(job, "skipped"), "skipped", out);
    if (job_lacks_worker(job))
        buf_add_str(out, " | no worker");
}

static const char *skip_words(const char *name) {
    static const char *const words[SKIP_COUNT] = {
        [SKIP_OTHER_JOB] = "taken by another job",
        [SKIP_REDRIVE_LIMIT] = "at their redrive limit",
        [SKIP_EDITED] = "replaced by an edited copy",
        [SKIP_REPLAYED] = "already replayed",
        [SKIP_UNPATCHABLE] = "that cannot be patched",
        [SKIP_HOMELESS] = "whose source queue was deleted or detached",
        [SKIP_TOO_LARGE] = "too large for their queue",
        [SKIP_TAKEN] = "already claimed by a worker",
        [SKIP_UNSENDABLE] = "that cannot be sent",
        [SKIP_NO_ORIGIN] = "without a source queue",
        [SKIP_REFUSED] = "refused",
        [SKIP_WITHDRAWN] = "withdrawn before they were sent or processed",
    };
    for (int i = 0; i < SKIP_COUNT; i++) {
        if (span_equal_str(span_str(name), job_skip_name((enum job_skip)i)))
            return words[i];
    }
    return name;
}

static bool add_skip(void *ctx, const char *name, const struct json *count) {
    struct buf *out = ctx;
    if (!json_is(count, JSON_INTEGER) || json_integer(count) <= 0)
        return true;
    if (out->n > 0)
        buf_add_str(out, ", ");
    text_add_grouped((uint64_t)json_integer(count), out);
    buf_add_byte(out, ' ');
    text_escape(span_str(skip_words(name)), TEXT_ONE_LINE, out);
    return true;
}

void job_add_skips(const struct json *job, struct buf *out) {
    const struct json *by = json_get(job, "skipped_by");
    struct buf skips;
    buf_init(&skips, TEXT_BYTES_MAX);
    if (json_is(by, JSON_OBJECT))
        (void)json_each(by, add_skip, &skips);
    buf_add_span(out, buf_span(&skips));
    buf_release(&skips);
    const struct json *others = json_get(job, "other_jobs"); /* only in a plan */
    for (size_t i = 0; json_is(others, JSON_ARRAY) && i < json_count(others); i++)
        buf_printf(out, "%s%" PRId64, i > 0 ? ", " : "; to release them, cancel job ",
                   json_integer(json_at(others, i)));
}

/* -- the end --------------------------------------------------------------------------------- */

/* A job without evidence asks only for the send. */
static uint64_t count_unproven(const struct json *job) {
    return member_is_true(job, "without_evidence") ? 0 : job_number(job, "unverified");
}

int job_exit_code(const struct json *job) {
    uint64_t selected = job_number(job, "selected");
    if (job_state(job) != JOB_DONE || reply_text(job, "suspected_failure").n > 0 ||
        count_unproven(job) > 0)
        return CLI_PARTLY;
    if (selected == 0)
        return CLI_NOT_FOUND;
    const uint64_t duplicates = member_is_true(job, "once") ? job_number(job, "discarded") : 0;
    const uint64_t done = job_number(job, job_done_member(job)) + job_locally_unverified(job) +
                          duplicates + count_replaced(job);
    return done == selected ? CLI_DONE : CLI_PARTLY;
}

static void add_escaped(const struct json *job, const char *name, const char *before,
                        struct buf *out) {
    struct span text = reply_text(job, name);
    if (text.n > 0) {
        buf_add_str(out, before);
        text_escape(text, TEXT_ONE_LINE, out);
    }
}

/* "  12,418 selected" */
static void add_row(uint64_t n, const char *words, struct buf *out) {
    struct buf number;
    buf_init(&number, 32);
    text_add_grouped(n, &number);
    buf_printf(out, "%11.*s %s\n", (int)number.n, (const char *)number.p, words);
    buf_release(&number);
}

static void add_rows(const struct json *job, struct buf *out) {
    if (member_is_true(job, "selecting") && !job_is_over(job)) {
        add_row(job_number(job, "selected"), "found so far; the job is still selecting", out);
        return;
    }
    const struct {
        uint64_t count;
        const char *words;
    } rows[] = {
        {job_number(job, "succeeded"), "succeeded"},
        {job_number(job, "not_returned") - job_number(job, "unverified"),
         member_is_true(job, "return") ? "put back" : "sent and not returned"},
        {job_number(job, "unverified") - job_locally_unverified(job),
         "sent and not returned, but unverified: no proof that a consumer processed them"},
        {job_locally_unverified(job),
         "unverified: delivered, but without proof that they succeeded"},
        {job_number(job, "died_again"), "died again"},
        {sent_and_open(job), "sent, and not finished yet"},
        {job_number(job, "unsent"), "unsent: not confirmed by the broker"},
        {job_number(job, "discarded"), "discarded"},
    };
    add_row(job_number(job, "selected"), "selected", out);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++)
        if (rows[i].count > 0)
            add_row(rows[i].count, rows[i].words, out);
    if (job_number(job, "remaining") > 0)
        add_row(job_number(job, "remaining"),
                job_is_over(job) ? "not reached: still dead letters" : "remaining", out);
    struct buf skips;
    buf_init(&skips, TEXT_BYTES_MAX);
    buf_add_str(&skips, "skipped: ");
    job_add_skips(job, &skips);
    buf_add_byte(&skips, '\0');
    if (job_number(job, "skipped") > 0)
        add_row(job_number(job, "skipped"), (const char *)skips.p, out);
    buf_release(&skips);
    if (job_number(job, "new_since") > 0)
        add_row(job_number(job, "new_since"), "newer matches, not included", out);
}

static void add_line(const struct json *job, const char *name, const char *before,
                     struct buf *out) {
    add_escaped(job, name, before, out);
    if (reply_text(job, name).n > 0)
        buf_add_byte(out, '\n');
}

void job_advise(const struct cli *cli, const struct json *job) {
    unsigned long long id = job_number(job, "id");
    const bool awaits_version = member_is_true(job, "when_deployed") &&
                                !member_is_true(job, "outbound") &&
                                json_is(json_get(job, "waiting_for"), JSON_STRING);
    if (job_state(job) == JOB_STOPPED && awaits_version)
        cli_note(
            cli,
            "the job stopped automatically, and continues with the next version; to send its letters now, redrive without --when-deployed");
    else if (job_state(job) == JOB_STOPPED)
        cli_note(cli, "the job %s; use nixie jobs %llu --resume to continue, or --cancel",
                 member_is_true(job, "awaiting_approval") ? "is held after its sample"
                                                          : "stopped automatically",
                 id);
    if (job_state(job) == JOB_STOPPED && member_is_true(job, "outbound") &&
        !member_is_true(job, "awaiting_approval")) {
        struct buf queue = {.max = TEXT_BYTES_MAX};
        add_escaped(job, "queue", " ", &queue);
        buf_add_byte(&queue, '\0');
        cli_note(cli, "check the consumer first, because resuming overrides the stop");
        if (job_number(job, "not_returned") > 0)
            cli_note(
                cli,
                "if the sent letters were lost, restore them with nixie source recall%s --job %llu",
                (const char *)queue.p, id);
        buf_release(&queue);
    }
    if (job_is_over(job) && member_is_true(job, "outbound") && job_number(job, "unverified") > 0)
        cli_note(cli, "the unverified letters can still fail; check nixie jobs %llu later", id);
    const struct json *returned = job_is_over(job) ? find_warning(job, "returned_copy") : NULL;
    if (returned != NULL) {
        struct buf text = {.max = TEXT_BYTES_MAX};
        add_escaped(returned, "message", "", &text);
        cli_note(cli, "%.*s", (int)text.n, (const char *)text.p);
        buf_release(&text);
    }
    if (job_number(json_get(job, "skipped_by"), "refused") > 0)
        cli_note(
            cli,
            "the refused letters are dead letters again; nixie show ID gives the broker's reason for each");
}

void job_print_counts(const struct json *job) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    if (member_is_true(job, "return"))
        buf_add_str(&text, "return");
    else
        add_escaped(job, "kind", "", &text);
    buf_printf(&text, " %llu", (unsigned long long)job_number(job, "id"));
    add_escaped(job, "queue", " of ", &text);
    add_escaped(job, "to", " to ", &text);
    add_escaped(job, "topic", " to ", &text);
    add_escaped(job, "state", ": ", &text);
    add_escaped(job, "stop_reason", ", ", &text);
    buf_add_byte(&text, '\n');
    add_rows(job, &text);
    add_line(job, "waiting_for",
             job_state(job) == JOB_WAITING    ? "Waiting for the deployment: "
             : job_state(job) == JOB_SAMPLING ? "The sample is waiting: "
                                              : "Waiting: ",
             &text);
    if (count_unproven(job) > 0 && job_state(job) != JOB_STOPPED) {
        buf_add_str(&text, "No proof for ");
        text_add_counted(count_unproven(job), "letter", "letters", &text);
        add_line(job, "missing_proof", ": ", &text);
    }
    add_line(job, "suspected_failure", "Unverified letters may have failed: ", &text);
    add_line(job, "refusal", "The latest refusal: ", &text);
    (void)fwrite(text.p, 1, text.n, stdout);
    buf_release(&text);
}

int job_print_end(const struct cli *cli, const struct json *job) {
    if (cli->format == FORMAT_TABLE)
        job_print_counts(job);
    else
        out_document(cli, job);
    return out_check(cli, job_exit_code(job));
}

/* -- the pace of a redrive, as options give it ----------------------------------------------------- */

#define RATE_MIN 0.001
#define RATE_MAX 1e6

/* Digits with at most one point between them, and then `unit` or nothing. */
static bool parse(const char *text, const char *unit, double *ret, bool *ret_has_unit) {
    size_t whole = strspn(text, "0123456789"), part = 0;
    const char *end = text + whole;
    if (*end == '.') {
        part = strspn(end + 1, "0123456789");
        end += 1 + part;
    }
    if (whole == 0 || (end[-1] == '.') || whole + part > 18)
        return false;
    *ret = strtod(text, NULL);
    *ret_has_unit = strcmp(end, unit) == 0;
    return *ret_has_unit || *end == '\0';
}

static bool parse_rate(const char *text, double *ret) {
    bool ignored;
    return parse(text, "/s", ret, &ignored) && *ret >= RATE_MIN && *ret <= RATE_MAX;
}

static bool parse_share(const char *text, double *ret) {
    bool is_percent = false;
    if (!parse(text, "%", ret, &is_percent))
        return false;
    if (is_percent)
        *ret /= 100;
    return *ret <= 1;
}

int job_check_rate(const struct cli *cli, const char *rate) {
    double v;
    if (rate == NULL || strcmp(rate, "none") == 0 || parse_rate(rate, &v))
        return -1;
    return cli_usage_error(
        cli, "--rate %s: must be messages per second, from 0.001 to 1000000, such as %s, or none",
        rate, value_example(VALUE_PER_SECOND, span_str(rate), RATE_MIN, RATE_MAX).text);
}

int job_check_stop_if(const struct cli *cli, const char *stop_if) {
    double v;
    if (stop_if == NULL || strcmp(stop_if, "never") == 0 || parse_share(stop_if, &v))
        return -1;
    const struct value_example example = value_example(VALUE_SHARE, span_str(stop_if), 0.001, 1);
    return cli_usage_error(cli, "--stop-if %s: must be a share such as %s or %g, or never", stop_if,
                           example.text, example.number);
}

void job_put_rate(struct json_writer *w, const char *rate) {
    double v;
    if (rate == NULL)
        return;
    json_name(w, "rate");
    if (parse_rate(rate, &v))
        json_put_double(w, v);
    else
        json_put_null(w);
}

void job_put_stop_if(struct json_writer *w, const char *stop_if) {
    double v;
    if (stop_if == NULL)
        return;
    json_name(w, "stop_if");
    if (parse_share(stop_if, &v))
        json_put_double(w, v);
    else
        json_put_null(w);
}
