#include "api/dead_letters/job_view.h"

#include "api/view.h"
#include "base/number.h"
#include "model/dialect/attempt.h"

#include <assert.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

enum { WARNING_SIZE = 512 + 2 * LIMIT_QUEUE_NAME };

static void put_counts(const struct job_counts *counts, bool is_outbound, struct json_writer *w) {
    view_number(w, "selected", counts->selected);
    const uint64_t not_returned = is_outbound ? counts->succeeded : counts->unverified;
    view_number(w, "succeeded", counts->succeeded - not_returned);
    if (is_outbound)
        view_flag(w, "outbound", true);
    if (is_outbound || not_returned > 0) {
        view_number(w, "not_returned", not_returned);
        view_number(w, "unverified", counts->unverified);
    }
    view_number(w, "died_again", counts->died_again);
    view_number(w, "open", counts->open);
    view_number(w, "discarded", counts->discarded);
    view_number(w, "skipped", job_skipped(counts));
    json_name(w, "skipped_by");
    json_begin(w, '{');
    for (int i = 0; i < SKIP_COUNT; i++) {
        if (counts->skipped[i] > 0)
            view_number(w, job_skip_name((enum job_skip)i), counts->skipped[i]);
    }
    json_end(w, '}');
    view_number(w, "remaining", counts->remaining);
}

/* What was asked for. */
static void put_settings(const struct job_view *j, struct json_writer *w) {
    view_text_or_null(w, "queue", j->queue);
    view_text_or_null(w, "to", j->to);
    view_text_if_any(w, "topic", j->topic);
    view_text_or_null(w, "filter", j->filter);
    view_text_or_null(w, "name", j->name);
    view_text_or_null(w, "actor", j->actor);
    view_text_or_null(w, "reason", j->reason);
    if (j->why != DISCARD_NONE)
        view_str(w, "why", discard_reason_name(j->why));
    view_number(w, "fence", j->fence);
    json_name(w, "ages_from_ms");
    json_put_i64(w, j->ages_from);
    view_number(w, "unjudged", j->unjudged);
    json_name(w, "rate");
    if (j->rate_milli != 0)
        json_put_double(w, (double)j->rate_milli / 1000);
    else
        json_put_null(w);
    view_number(w, "sample", j->sample);
    json_name(w, "stop_if");
    if (j->stop_if_ppm != STOP_NEVER)
        json_put_double(w, (double)j->stop_if_ppm / 1000000);
    else
        json_put_null(w);
    view_flag(w, "force", j->force);
    view_flag(w, "clear_deaths", j->clear_deaths);
    view_flag(w, "home", j->home);
    view_flag(w, "hold", j->hold);
    if (j->bypass_pause)
        view_flag(w, "bypass_pause", true);
    if (j->is_adaptive)
        view_flag(w, "adaptive", true);
    if (j->without_evidence)
        view_flag(w, "without_evidence", true);
    if (j->sends_once)
        view_flag(w, "once", true);
    if (j->is_return)
        view_flag(w, "return", true);
    if (j->when_deployed) {
        view_flag(w, "when_deployed", true);
        view_number(w, "quiet_seconds", (uint64_t)j->quiet_ms / 1000);
    }
    if (j->patch.n > 0) {
        json_name(w, "patch");
        json_put_raw(w, j->patch);
    }
}

static void put_warning(struct json_writer *w, const char *code, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void put_warning(struct json_writer *w, const char *code, const char *format, ...) {
    char text[WARNING_SIZE];
    va_list args;
    va_start(args, format);
    int n = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    assert(n > 0 && (size_t)n < sizeof text);
    json_begin(w, '{');
    view_str(w, "code", code);
    view_str(w, "message", text);
    json_end(w, '}');
}

static const char *was_or_were(uint64_t count) {
    return count == 1 ? "was" : "were";
}

static void put_broker_warnings(const struct job_view *j, struct json_writer *w) {
    const struct job_warnings *warnings = &j->warnings;
    if (warnings->notes.n > 0)
        json_put_raw(w, warnings->notes);
    if (warnings->broker_error)
        put_warning(w, "broker", "the destination could not be checked: %s",
                    warnings->broker_error);
    if (warnings->refusal)
        put_warning(w, "unsendable", "%s of these letters cannot be sent, the first because %s",
                    number_grouped(j->counts.skipped[SKIP_UNSENDABLE]).text, warnings->refusal);
    if (warnings->resent > 0)
        put_warning(w, "resent",
                    "%s of these letters may have reached the broker twice, because an earlier "
                    "attempt was not confirmed",
                    number_grouped(warnings->resent).text);
    if (warnings->equal_contents > 0)
        put_warning(w, "equal_content",
                    "%s of these letters have the content of a new dead letter of another topic, "
                    "which may be a later stage; they count as unverified",
                    number_grouped(warnings->equal_contents).text);
    if (warnings->is_source_paused && !j->is_return)
        put_warning(w, "paused", "the source %.*s is paused: letters will wait until it is resumed",
                    (int)warnings->queue.n, (const char *)warnings->queue.p);
    if (warnings->is_source_full && !j->is_return)
        put_warning(
            w, "no_room",
            "the server is full and cannot collect letters that return, so a sample cannot pass: "
            "free some space, or use a sample of 0");
}

static void put_content_warnings(const struct job_view *j, struct json_writer *w) {
    const struct job_warnings *warnings = &j->warnings;
    if (warnings->has_chord_member)
        put_warning(
            w, "chord",
            "if the Celery chord of a task has already failed, its callback runs only with the hook's reopen_chords "
            "and the Redis result backend: otherwise start the callback yourself");
    if (warnings->may_have_copies)
        put_warning(
            w, "possible_duplicate",
            "Symfony Messenger also rejects a message that it has sent to a retry or to its failure "
            "transport, so these letters may repeat work: redrive the failure transport's queue instead");
    if (warnings->duplicates > 0)
        put_warning(
            w, "same_failure", "%s of these letters seem to show the same failure as another one%s",
            number_grouped(warnings->duplicates).text,
            j->sends_once ? ", and will be discarded as duplicates"
                          : ", so their work would run again; --once sends one letter of each "
                            "failure and discards the others");
    const struct span options = warnings->counter_options;
    if (options.n > 0 || warnings->keeps_deaths)
        put_warning(w, "retry_counter", "some letters " ATTEMPT_COUNTER_ADVICE "%.*s%s",
                    (int)options.n, options.n > 0 ? (const char *)options.p : "",
                    warnings->keeps_deaths ? " --clear-deaths" : "");
}

static void add_other_origins(const struct job_ambiguity *a, struct buf *text) {
    if (a->skipped > 0)
        buf_printf(text, "%s of these letters %s ambiguous and will be skipped: they",
                   number_grouped(a->skipped).text, a->skipped == 1 ? "is" : "are");
    else
        buf_add_str(text, "these letters");
    buf_add_str(text, " may have failed in ");
    for (size_t i = 0; i < a->other_count; i++) {
        buf_add_str(text, i > 0 ? " or " : "");
        buf_add_span(text, a->others[i]);
    }
    buf_add_str(text, a->other_count > 0 ? "" : "another queue");
    buf_add_str(text,
                a->skipped > 0
                    ? "; declare the error queue's error_mapping (see nixie doctor), or use --to "
                      "with the cause of one handler, with id:ID, or with --force"
                    : " instead: select those of one subscriber, or declare error_mapping");
}

static void put_ambiguity(const struct job_ambiguity *a, struct json_writer *w) {
    if (a->letters + a->skipped + a->sent_twice == 0 && !a->mixes_handlers)
        return;
    struct buf text = {.max = SIZE_MAX};
    if (a->sent_twice > 0)
        buf_printf(&text,
                   "%s message%s would be sent twice, because several subscribers parked a copy; ",
                   number_grouped(a->sent_twice).text, a->sent_twice == 1 ? "" : "s");
    if (a->mixes_handlers)
        buf_add_str(&text, "these letters failed in several handlers: select the cause of one, or "
                           "set the source's option queues");
    else
        add_other_origins(a, &text);
    json_begin(w, '{');
    view_str(w, "code", "ambiguous_origin");
    view_text(w, "message", buf_span(&text));
    view_texts(w, "candidate_queues", a->others, a->other_count);
    view_number(w, "sent_twice", a->sent_twice);
    json_end(w, '}');
    buf_release(&text);
}

static void put_address_warnings(const struct job_warnings *warnings, struct json_writer *w) {
    const struct span lost = warnings->lost_address, foreign = warnings->foreign_address;
    if (lost.n > 0)
        put_warning(
            w, "address",
            "AMQP consumers of %.*s will see some letters with the default exchange and the queue's name as the "
            "routing key, because the original ones are unknown or do not lead there",
            (int)lost.n, (const char *)lost.p);
    if (foreign.n > 0)
        put_warning(
            w, "address",
            "AMQP consumers of %.*s will see some letters with their original exchange and routing key, which "
            "do not lead to that queue",
            (int)foreign.n, (const char *)foreign.p);
}

void view_warnings(const struct job_view *j, struct json_writer *w) {
    const struct job_warnings *warnings = &j->warnings;
    const char *some = j->is_selecting ? "at least " : "";
    struct span queue = warnings->queue;
    const int n = (int)queue.n;
    const char *p = (const char *)queue.p;
    json_name(w, "warnings");
    json_begin(w, '[');
    const bool warns_of_workers = !j->when_deployed; /* such a job waits for the right ones */
    for (size_t i = 0; warns_of_workers && warnings->old_version_claims && i < j->version_count;
         i++) {
        const struct job_version *v = &j->versions[i];
        if (v->is_claiming)
            put_warning(
                w, "old_version",
                "workers of version %.*s, which failed %s%s of these letters, still claim from %.*s",
                (int)v->name.n, (const char *)v->name.p, some, number_grouped(v->count).text, n, p);
    }
    put_ambiguity(&warnings->ambiguity, w);
    put_broker_warnings(j, w);
    put_content_warnings(j, w);
    put_address_warnings(warnings, w);
    if (warnings->is_paused)
        put_warning(w, "paused", "%.*s is paused: messages will wait until it is resumed", n, p);
    if (warnings->is_breaker_open)
        put_warning(w, "breaker_open",
                    "the circuit breaker of %.*s is open: messages will wait until it closes", n,
                    p);
    if (warns_of_workers && warnings->has_no_worker)
        put_warning(
            w, "no_worker",
            "no worker asked %.*s for work in the last %d seconds, unless before a restart or failover: "
            "messages will wait for one",
            n, p, LIMIT_WORKER_SEEN_MS / 1000);
    if (warnings->full.n > 0)
        put_warning(
            w, "no_room",
            "%.*s has no room for more redriven messages, which may use 10%% of its capacity; "
            "the job waits until some are processed",
            (int)warnings->full.n, (const char *)warnings->full.p);
    if (warnings->returned_to.n > 0)
        put_warning(
            w, "returned_copy",
            "a consumer published letters unchanged to %.*s, from which the job took them, so they count as died again; "
            "if a repair queue passes its results there, declare role: work on %.*s",
            (int)warnings->returned_to.n, (const char *)warnings->returned_to.p,
            (int)warnings->returned_to.n, (const char *)warnings->returned_to.p);
    uint64_t again = warnings->redriven_before, at_limit = warnings->at_limit;
    if (again > 0)
        put_warning(w, "redriven_before", "%s%s of these letters %s redriven before", some,
                    number_grouped(again).text, was_or_were(again));
    if (at_limit > 0)
        put_warning(w, "at_limit",
                    "%s%s of these letters %s redriven as often as redrive_limit allows: %s", some,
                    number_grouped(at_limit).text, was_or_were(at_limit),
                    j->force ? "force sends them anyway" : "they are skipped, unless forced");
    json_end(w, ']');
}

static void put_versions(const struct job_view *j, struct json_writer *w) {
    json_name(w, "versions");
    json_begin(w, '[');
    for (size_t i = 0; i < j->version_count; i++) {
        json_begin(w, '{');
        view_text(w, "version", j->versions[i].name);
        view_number(w, "count", j->versions[i].count);
        view_flag(w, "claiming", j->versions[i].is_claiming);
        json_end(w, '}');
    }
    json_end(w, ']');
}

static void put_pace(const struct job_view *j, bool is_plan, struct json_writer *w) {
    const int64_t ms = is_plan ? job_plan_duration_ms(j, j->backlog_ms) : j->estimated_ms;
    const int64_t min_ms = is_plan ? job_plan_duration_ms(j, j->backlog_min_ms) : 0;
    if (ms >= 500)
        view_number(w, "estimated_seconds", (uint64_t)(ms + 500) / 1000);
    if (min_ms >= 500 && min_ms + 1000 <= ms)
        view_number(w, "estimated_min_seconds", (uint64_t)(min_ms + 500) / 1000);
    if (j->window > 0)
        view_number(w, "window", j->window);
    if (j->when_deployed) {
        view_flag(w, "probes", j->lacks_versions);
        view_number(w, "failed_samples", j->failed_samples);
        view_number(w, "max_failed_samples", LIMIT_PROBES);
    }
}

static void put_observation(const struct job_view *j, struct json_writer *w) {
    if (j->observe_seconds > 0)
        view_number(w, "observe_seconds", j->observe_seconds);
    if (j->taken > 0)
        view_number(w, "taken", j->taken);
    if (j->wait_ms > 0)
        view_number(w, "wait_seconds", (uint64_t)(j->wait_ms + 999) / 1000);
}

void view_job(const struct job_view *j, enum job_shown shown, struct json_writer *w) {
    bool is_plan = shown == SHOWN_PLAN;
    if (!is_plan)
        view_number(w, "id", j->number);
    view_str(w, "kind", job_kind_name(j->kind));
    if (!is_plan)
        view_str(w, "state", job_state_name(j->state));
    view_flag(w, "selecting", j->is_selecting);
    put_settings(j, w);
    put_counts(&j->counts, j->is_outbound, w);
    view_number(w, "sent", j->sent);
    put_pace(j, is_plan, w);
    if (j->is_outbound && !is_plan) {
        view_number(w, "unsent", j->unsent);
        view_text_or_null(w, "waiting_for", j->waiting_for);
        view_text_or_null(w, "refusal", j->refusal);
        put_observation(j, w);
    } else if (j->state == JOB_WAITING || j->waiting_for.n > 0) {
        view_text_or_null(w, "waiting_for", j->waiting_for);
    }
    view_text_if_any(w, "missing_proof", j->missing_proof);
    if (j->suspected_failure.n > 0)
        view_text_or_null(w, "suspected_failure", j->suspected_failure);
    if (shown != SHOWN_LISTED) {
        view_number(w, "new_since", j->new_since);
        view_flag(w, "new_since_complete", j->new_since_is_complete);
    }
    view_time_or_null(w, "created_at", j->created_at);
    view_time_or_null(w, "changed_at", j->changed_at);
    view_time_or_null(w, "ended_at", j->ended_at);
    view_text_or_null(w, "stop_reason", j->stop_reason);
    if (j->is_awaiting_approval)
        view_flag(w, "awaiting_approval", true);
    view_warnings(j, w);
    put_versions(j, w);
}
