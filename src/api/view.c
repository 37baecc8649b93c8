#include "api/view.h"

#include "api/messages/bodies.h"
#include "api/queues/queue_alerts.h"
#include "service/receipt.h"

#include "api/queues/attention.h"
#include "api/queues/queue_document.h"
#include "api/sources/origin_json.h"
#include "base/clock.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/health.h"
#include "model/content/content.h"
#include "model/metadata/metadata_json.h"
#include "model/metadata/trace.h"
#include "model/policy/defaults.h"
#include "model/schema/payload.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

/* -- members of any object ------------------------------------------------------------------- */

void view_time(struct json_writer *w, const char *name, int64_t ms) {
    char text[TIME_TEXT_SIZE];
    time_format(ms, text);
    json_name(w, name);
    json_put_string(w, span_of(text, TIME_TEXT_SIZE - 1));
}

void view_time_or_null(struct json_writer *w, const char *name, int64_t ms) {
    if (ms != 0) {
        view_time(w, name, ms);
        return;
    }
    json_name(w, name);
    json_put_null(w);
}

/* NAME_ms */
static void put_exact(struct json_writer *w, const char *name, int64_t ms) {
    char exact[32];
    int n = snprintf(exact, sizeof exact, "%s_ms", name);
    assert(n > 0 && (size_t)n < sizeof exact);
    json_name(w, exact);
    json_put_i64(w, ms);
}

void view_time_as(struct json_writer *w, const char *name, int64_t ms, unsigned flags) {
    view_time(w, name, ms);
    if ((flags & VIEW_EXACT) != 0)
        put_exact(w, name, ms);
}

static void put_time_or_null_as(struct json_writer *w, const char *name, int64_t ms,
                                unsigned flags) {
    if (ms != 0)
        view_time_as(w, name, ms, flags);
    else
        view_time_or_null(w, name, 0);
}

void view_text(struct json_writer *w, const char *name, struct span text) {
    json_name(w, name);
    json_put_string(w, text);
}

void view_text_or_null(struct json_writer *w, const char *name, struct span text) {
    json_name(w, name);
    if (text.n > 0)
        json_put_string(w, text);
    else
        json_put_null(w);
}

void view_texts(struct json_writer *w, const char *name, const struct span *texts, size_t count) {
    json_name(w, name);
    json_begin(w, '[');
    for (size_t i = 0; i < count; i++)
        json_put_string(w, texts[i]);
    json_end(w, ']');
}

void view_text_if_any(struct json_writer *w, const char *name, struct span text) {
    if (text.n > 0)
        view_text(w, name, text);
}

void view_number(struct json_writer *w, const char *name, uint64_t value) {
    json_name(w, name);
    json_put_u64(w, value);
}

void view_number_or_null(struct json_writer *w, const char *name, uint64_t value) {
    json_name(w, name);
    if (value != 0)
        json_put_u64(w, value);
    else
        json_put_null(w);
}

void view_str(struct json_writer *w, const char *name, const char *value) {
    json_name(w, name);
    json_put_str(w, value);
}

void view_flag(struct json_writer *w, const char *name, bool value) {
    json_name(w, name);
    json_put_bool(w, value);
}

/* Whether it is shown as text: a large one only where base64 would not be shorter. */
static bool is_text(struct span payload) {
    return payload.n <= LIMIT_PAYLOAD_ESCAPED ? span_is_utf8(payload) : payload_is_text(payload);
}

void view_payload(struct json_writer *w, struct span payload) {
    json_name(w, "payload");
    view_payload_value(w, payload);
}

void view_payload_value(struct json_writer *w, struct span payload) {
    if (is_text(payload)) {
        json_put_string(w, payload);
        return;
    }
    json_put_null(w);
    json_name(w, "payload_base64");
    json_put_base64(w, payload);
}

/* -- messages -------------------------------------------------------------------------------- */

static void put_payload(struct json_writer *w, const struct message_view *m) {
    if (m->payload_place == NULL) {
        view_payload(w, m->payload);
        return;
    }
    json_name(w, "payload");
    json_put_raw(w, (struct span){0});
    *m->payload_place = w->out->n;
}

void view_decoded(struct json_writer *w, const struct decoded_payload *p) {
    json_name(w, "decoded");
    json_begin(w, '{');
    view_text_or_null(w, "format", span_str(payload_format_name(p->format)));
    view_text_or_null(w, "schema", span_str(p->frame.schema_id));
    if (p->wrapped != NULL) {
        json_name(w, "wrappers");
        json_begin(w, '[');
        for (size_t i = 0; i + 1 < p->wrapped->count; i++)
            json_put_str(w, wrapper_name(p->wrapped->layers[i].wrapper));
        json_end(w, ']');
    }
    if (p->is_error) {
        view_text(w, "error", p->text);
    } else {
        json_name(w, "value");
        json_put_raw(w, p->text);
    }
    json_end(w, '}');
}

static void put_payload_gone(struct json_writer *w) {
    json_name(w, "payload");
    json_put_null(w);
    view_flag(w, "payload_gone", true);
}

static void put_lease(struct json_writer *w, const struct message_view *m) {
    char text[RECEIPT_BYTES_MAX];
    struct buf token = {.p = (uint8_t *)text, .cap = sizeof text, .max = sizeof text};
    receipt_write(m->id, m->deliveries, m->lease_origin, &token);
    view_text(w, "lease", buf_span(&token));
    view_time(w, "lease_expires_at", m->lease_expires_at);
    view_number(w, "attempt", m->deliveries);
    if (m->attempt_max_ms != 0)
        view_number(w, "max_attempt_seconds", (uint64_t)m->attempt_max_ms / 1000);
}

/* For others than the one who claimed it. */
static void put_holder(struct json_writer *w, const struct message_view *m) {
    view_text_if_any(w, "worker", m->holder);
    view_text_if_any(w, "worker_version", m->holder_version);
    if (m->lease_expires_at != 0)
        view_time(w, "lease_expires_at", m->lease_expires_at);
}

static void put_error(struct json_writer *w, const struct message_view *m, unsigned flags) {
    if (!m->has_error)
        return;
    view_text_if_any(w, "error_class", m->error_class);
    if ((flags & VIEW_DETAIL) != 0)
        view_text_if_any(w, "detail", m->detail);
}

/* The death record. */
static void put_death(struct json_writer *w, const struct message_view *m, unsigned flags) {
    json_name(w, "death");
    json_begin(w, '{');
    view_number(w, "dead_seq", m->dead_seq);
    view_str(w, "by", decider_name(reason_decider(m->reason)));
    view_time_as(w, "died_at", m->died_at, flags);
    put_time_or_null_as(w, "first_failed_at", m->first_failed_at, flags);
    put_time_or_null_as(w, "last_failed_at", m->has_error ? m->failed_at : 0, flags);
    view_time_as(w, "first_enqueued_at", m->created_at, flags);
    put_time_or_null_as(w, "expires_at", m->is_letter ? m->dead_expires_at : 0, flags);
    json_name(w, "origin");
    json_begin(w, '{');
    view_text(w, "queue", m->origin.n > 0 ? m->origin : m->queue);
    view_number(w, "id", m->origin_id != 0 ? m->origin_id : m->id);
    json_end(w, '}');
    view_number(w, "redrive_count", m->redrive_count);
    if (m->death.own_attempts != 0)
        view_number(w, "attempts", m->death.own_attempts);
    if (m->group_key != 0) {
        char key[GROUP_KEY_SIZE];
        group_key_write(m->group_key, key);
        view_str(w, "group", key);
    }
    view_text_if_any(w, "worker", m->worker);
    view_text_if_any(w, "worker_version", m->worker_version);
    if (m->is_unroutable)
        view_flag(w, "unroutable", true);
    char trace[TRACE_ID_SIZE];
    if (trace_id_of(m->headers, trace))
        view_str(w, "trace_id", trace);
    json_end(w, '}');
}

static void put_dead(struct json_writer *w, const struct message_view *m, unsigned flags) {
    view_str(w, "reason", reason_name(m->reason));
    view_time_as(w, "died_at", m->died_at, flags);
    put_death(w, m, flags);
    if (m->state != STATE_DISCARDED)
        return;
    json_name(w, "discarded");
    json_begin(w, '{');
    view_str(w, "reason", discard_reason_name(m->discard_reason));
    view_time_as(w, "gone_at", m->dead_expires_at, flags);
    json_end(w, '}');
}

/* Where it came from, and what was done with it since. */
static void put_lineage(struct json_writer *w, const struct message_view *m) {
    if (m->redrive_count != 0) {
        view_number(w, "redrive_count", m->redrive_count);
        view_number(w, "generation", (uint64_t)m->redrive_count + 1);
    }
    if (m->parent_id != 0)
        view_number(w, "parent_id", m->parent_id);
    if (m->publish_id != 0)
        view_number(w, "publish_id", m->publish_id);
    if (m->origin_id != 0)
        view_number(w, "origin_id", m->origin_id);
    if (m->edited_to != 0)
        view_number(w, "edited_to", m->edited_to);
    view_text_if_any(w, "origin_queue", m->origin);
    view_text_if_any(w, "source_queue", m->source);
    if (m->job != 0)
        view_number(w, "job", m->job);
}

/* An export carries the settings that a redrive would restore. */
static bool is_moved_export(const struct message_view *m, unsigned flags) {
    return (flags & VIEW_EXACT) != 0 && m->source.n > 0;
}

static void put_wait(struct json_writer *w, struct message_wait wait) {
    json_name(w, "waiting");
    json_begin(w, '{');
    view_str(w, "reason", wait_reason_name(wait.reason));
    view_str(w, "summary", wait_reason_summary(wait.reason));
    if (wait.until != 0)
        view_time(w, "ends_at", wait.until);
    json_end(w, '}');
}

/* What is only there when it says something. */
static void put_rare(struct json_writer *w, const struct message_view *m, unsigned flags,
                     int64_t now) {
    bool with_headers = (flags & VIEW_NO_HEADERS) == 0;
    if (m->headers.n > 0 && with_headers) {
        json_name(w, "headers");
        json_put_raw(w, m->headers);
    }
    metadata_view(m, with_headers, w);
    if (m->provenance.n > 0)
        origin_view(m->provenance, (flags & VIEW_EXACT) != 0, w);
    if (m->decoded != NULL && (flags & (VIEW_NO_PAYLOAD | VIEW_EXACT)) == 0)
        view_decoded(w, m->decoded);
    uint8_t priority = is_moved_export(m, flags) ? m->source_priority : m->priority;
    int64_t ttl_ms = is_moved_export(m, flags) ? m->source_ttl_ms : m->ttl_ms;
    if (is_moved_export(m, flags) ? m->source_has_own_max_retries : m->has_own_max_retries)
        view_flag(w, "has_own_max_retries", true);
    if (priority != 0)
        view_number(w, "priority", priority);
    if (m->state == STATE_PENDING && m->available_at > now)
        view_time_as(w, "available_at", m->available_at, flags);
    if (m->wait.reason != WAIT_NONE && (flags & VIEW_EXACT) == 0)
        put_wait(w, m->wait);
    if (m->is_deferred && (flags & VIEW_EXACT) == 0)
        view_flag(w, "deferred", true);
    if (m->state == STATE_PENDING && m->is_unroutable)
        view_flag(w, "unroutable", true);
    if (m->expires_at != 0)
        view_time_as(w, "expires_at", m->expires_at, flags);
    if ((flags & VIEW_EXACT) != 0 && ttl_ms != 0)
        put_exact(w, "ttl", ttl_ms);
    /* Even if empty, this member lets an import accept the larger headers and keys of other protocols. */
    if ((flags & VIEW_EXACT) != 0 &&
        (m->envelope.n > 0 || m->headers.n > LIMIT_HEADERS || m->key.n > LIMIT_KEY)) {
        json_name(w, "envelope_base64");
        json_put_base64(w, m->envelope);
    }
    if (m->kept_until != 0)
        view_time(w, "kept_until", m->kept_until);
    if (m->deliveries != 0)
        view_number(w, "deliveries", m->deliveries);
    if ((flags & VIEW_CLAIM) != 0)
        put_lease(w, m);
    else if (m->state == STATE_PROCESSING)
        put_holder(w, m);
    put_error(w, m, flags);
    if (m->result.kind == RESULT_STORED)
        view_text(w, "result", m->result.text);
    else if (result_omission_name(m->result.kind) != NULL)
        view_str(w, "result_omitted", result_omission_name(m->result.kind));
    put_lineage(w, m);
    if (m->candidate_count > 0 && (flags & VIEW_EXACT) == 0)
        view_texts(w, "candidate_queues", m->candidates, m->candidate_count);
    if (m->is_letter || m->state == STATE_DISCARDED)
        put_dead(w, m, flags);
}

void view_message_members(const struct message_view *m, unsigned flags, int64_t now,
                          struct json_writer *w) {
    view_number(w, "id", m->id);
    view_text(w, "queue", m->queue);
    if (m->is_emptied)
        put_payload_gone(w);
    else if ((flags & VIEW_NO_PAYLOAD) == 0)
        put_payload(w, m);
    if (m->is_damaged)
        view_flag(w, "damaged", true);
    if ((flags & VIEW_TRUNCATED) != 0)
        view_flag(w, "payload_truncated", true);
    if (m->is_masked)
        view_flag(w, "masked", true);
    view_str(w, "status", message_status_name(m));
    view_number(w, "retry_count", m->retry_count);
    view_number(w, "max_retries",
                is_moved_export(m, flags) ? m->source_max_retries : m->max_retries);
    put_time_or_null_as(w, "retry_after", m->retry_after, flags);
    json_name(w, "last_error");
    if (m->has_error && (m->error.n > 0 || m->provenance.n == 0))
        json_put_string(w, m->error);
    else
        json_put_null(w);
    view_time_as(w, "created_at", m->created_at, flags);
    view_time_as(w, "updated_at", m->updated_at, flags);
    json_name(w, "properties");
    view_envelope(m->envelope, w);
    put_rare(w, m, flags, now);
}

void view_message(const struct message_view *m, unsigned flags, int64_t now,
                  struct json_writer *w) {
    json_begin(w, '{');
    view_message_members(m, flags, now, w);
    json_end(w, '}');
}

/* -- queues ---------------------------------------------------------------------------------- */

void view_paused(const struct queue_view *q, struct json_writer *w) {
    if (q->paused_at == 0) {
        json_put_null(w);
        return;
    }
    json_begin(w, '{');
    view_time(w, "since", q->paused_at);
    view_text(w, "by", q->paused_by);
    view_text_or_null(w, "reason", q->pause_reason);
    json_end(w, '}');
}

void view_breaker(const struct queue_view *q, struct json_writer *w) {
    if (q->breaker_opened == 0) {
        json_put_null(w);
        return;
    }
    json_begin(w, '{');
    view_str(w, "state", breaker_state_name(q->breaker));
    view_time(w, "since", q->breaker_at);
    view_time_or_null(w, "until", q->breaker_until);
    view_text_or_null(w, "cause", q->breaker_cause);
    view_number(w, "opened_total", q->breaker_opened);
    json_end(w, '}');
}

static void put_slowdown(struct json_writer *w, const struct slowdown *s) {
    if (s->kind == SLOWDOWN_NONE)
        return;
    struct buf summary = {.max = SIZE_MAX};
    slowdown_describe(s, &summary);
    json_name(w, "slowdown");
    json_begin(w, '{');
    view_str(w, "kind", slowdown_kind_name(s->kind));
    view_time(w, "since", s->since);
    view_text(w, "summary", buf_span(&summary));
    json_end(w, '}');
    buf_release(&summary);
}

static void put_counts(struct json_writer *w, const struct queue_view *q) {
    json_name(w, "counts");
    json_begin(w, '{');
    view_number(w, "pending", q->count[STATE_PENDING]);
    view_number(w, "ready", q->ready);
    view_number(w, "held", q->held);
    view_number(w, "processing", q->count[STATE_PROCESSING]);
    view_number(w, "parked", q->count[STATE_PARKED]);
    view_number(w, "dead", q->count[STATE_DEAD]);
    view_number(w, "succeeded", q->count[STATE_SUCCEEDED]);
    if (q->not_returned > 0)
        view_number(w, "not_returned", q->not_returned);
    view_number(w, "discarded", q->count[STATE_DISCARDED]);
    json_end(w, '}');
}

static void put_letters(struct json_writer *w, const struct queue_view *q) {
    json_name(w, "dead_by_reason");
    json_begin(w, '{');
    for (int r = 0; r < REASON_COUNT; r++) {
        if (q->dead_by[r] != 0)
            view_number(w, reason_name((enum reason)r), q->dead_by[r]);
    }
    json_end(w, '}');
    view_number(w, "moved_letters", q->moved_letters);
    view_number(w, "dead_letters", q->dead_letters);
    if (q->dead_letters > 0) {
        json_name(w, "dead_letters_by_reason");
        json_begin(w, '{');
        for (int r = 0; r < REASON_COUNT; r++)
            if (q->letters_by[r] != 0)
                view_number(w, reason_name((enum reason)r), q->letters_by[r]);
        json_end(w, '}');
    }
    if (q->letters_in_flight > 0)
        view_number(w, "dead_letters_in_flight", q->letters_in_flight);
    view_number(w, "groups", q->groups);
    view_time_or_null(w, "oldest_death", q->oldest_death_at);
    view_time_or_null(w, "soonest_expiry", q->soonest_expiry);
    /* It is a part of discarded_total, which an undo lowers. */
    view_number(w, "expired_total", MIN(q->ledger.expired, q->ledger.discarded));
    view_number(w, "deaths_total", q->deaths);
}

static void put_drops(struct json_writer *w, const struct drop_counts *dropped) {
    if (dropped->expired + dropped->over_length == 0)
        return;
    json_name(w, "dropped_total");
    json_begin(w, '{');
    view_number(w, "expired", dropped->expired);
    view_number(w, "max_length", dropped->over_length);
    json_end(w, '}');
}

static void put_conservation(struct json_writer *w, const struct queue_view *q) {
    json_name(w, "conservation");
    json_begin(w, '{');
    view_number(w, "accepted", q->ledger.accepted);
    view_number(w, "moved_in", q->ledger.moved_in);
    view_number(w, "pending", q->count[STATE_PENDING]);
    view_number(w, "processing", q->count[STATE_PROCESSING]);
    view_number(w, "parked", q->count[STATE_PARKED]);
    view_number(w, "dead", q->count[STATE_DEAD]);
    view_number(w, "succeeded_total", q->ledger.succeeded);
    view_number(w, "discarded_total", q->ledger.discarded);
    view_number(w, "moved_out", q->ledger.moved_out);
    view_flag(w, "holds", queue_view_holds(q));
    json_end(w, '}');
}

static void put_health(struct json_writer *w, const struct queue_more *more) {
    const struct health *h = more->health;
    struct buf reason = {.max = SIZE_MAX};
    health_describe_with_error(h, more->health_error, &reason);
    json_name(w, "health");
    json_begin(w, '{');
    view_str(w, "state", health_state_name(h->state));
    view_text(w, "reason", buf_span(&reason));
    view_time_or_null(w, "since", h->since);
    if (h->cause != 0) {
        char key[GROUP_KEY_SIZE];
        group_key_write(h->cause, key);
        view_str(w, "cause", key);
    }
    if (more->incidents.n > 0) {
        json_name(w, "incidents");
        json_put_raw(w, more->incidents);
    }
    json_end(w, '}');
    buf_release(&reason);
}

static void put_unseen_failures(struct json_writer *w, struct unseen_failures u) {
    if (u.is_dismissed)
        view_flag(w, "unseen_failures_dismissed", true);
    if (!unseen_failures_has_notice(u))
        return;
    const struct unseen_failures_texts *texts = unseen_failures_texts(u.reason);
    json_name(w, "unseen_failures");
    json_begin(w, '{');
    view_str(w, "reason", texts->name);
    view_time(w, "since", u.changed_at);
    view_str(w, "summary", texts->summary);
    view_str(w, "fix", texts->fix);
    json_end(w, '}');
}

static void put_double_or_null(struct json_writer *w, const char *name, bool is_set, double value) {
    json_name(w, name);
    if (is_set)
        json_put_double(w, value);
    else
        json_put_null(w);
}

static void put_inherited_objectives(struct json_writer *w, const struct objectives *o) {
    const unsigned inherited = objectives_set(o) & o->inherited;
    json_name(w, "inherited");
    json_begin(w, '[');
    if (inherited & OBJECTIVE_FINISH)
        json_put_str(w, "finish_seconds");
    if (inherited & OBJECTIVE_DEAD_SHARE)
        json_put_str(w, "dead_share");
    if (inherited & OBJECTIVE_DEAD_PER_HOUR)
        json_put_str(w, "dead_per_hour");
    if (inherited & OBJECTIVE_SUCCESS)
        json_put_str(w, "success_seconds");
    if (inherited & OBJECTIVE_TRIAGE)
        json_put_str(w, "triage_seconds");
    json_end(w, ']');
}

static void put_objectives(struct json_writer *w, const struct objective_view *v,
                           const struct objectives *defaults) {
    const struct objectives *declared = &v->declared;
    const struct finish_counts hour = v->last_hour;
    json_name(w, "objectives");
    json_begin(w, '{');
    view_number_or_null(w, "finish_seconds", (uint64_t)declared->finish_ms / 1000);
    view_number(w, "oldest_unfinished_seconds", (uint64_t)v->oldest_due_ms / 1000);
    put_double_or_null(w, "dead_share", declared->has_dead_share, declared->dead_share);
    put_double_or_null(w, "dead_share_last_hour", hour.finished > 0,
                       hour.died > 0 ? (double)hour.died / (double)hour.finished : 0);
    put_double_or_null(w, "excess", v->limit.is_set, v->excess);
    if (v->limit.is_hourly || declared->has_dead_per_hour)
        put_double_or_null(w, "dead_per_hour", true,
                           v->limit.is_hourly ? v->limit.allowed : declared->dead_per_hour);
    if (objective_view_counts_deaths(v))
        view_number(w, "dead_last_hour", hour.died);
    if (declared->success_ms != 0) {
        view_number(w, "success_seconds", (uint64_t)declared->success_ms / 1000);
        view_number(w, "silent_seconds", (uint64_t)v->silent_ms / 1000);
    }
    if (declared->triage_ms != 0)
        view_number(w, "triage_seconds", (uint64_t)declared->triage_ms / 1000);
    json_name(w, "missed");
    json_begin(w, '[');
    if (v->misses_finish_time)
        json_put_str(w, "finish_seconds");
    if (v->misses_death_limit)
        json_put_str(w, v->limit.is_hourly ? "dead_per_hour" : "dead_share");
    if (v->misses_success_time)
        json_put_str(w, "success_seconds");
    if (v->misses_triage_time)
        json_put_str(w, "triage_seconds");
    json_end(w, ']');
    view_flag(w, "default",
              objectives_are_set(declared) &&
                  (objectives_set(declared) & ~(unsigned)declared->inherited) == 0);
    if (objectives_are_set(defaults))
        put_inherited_objectives(w, declared);
    json_end(w, '}');
}

void view_queue(const struct queue_view *q, const struct queue_more *more, struct json_writer *w) {
    json_begin(w, '{');
    view_text(w, "queue", q->name);
    view_time(w, "created_at", q->created_at);
    if (q->deleted_at != 0)
        view_time(w, "deleted_at", q->deleted_at);
    if (more->has_no_policy) {
        char etag[ETAG_BYTES];
        queue_etag(q, more->amqp, etag);
        view_str(w, "etag", etag);
    } else {
        view_queue_settings(q, more->amqp, w);
    }
    if (more->health != NULL)
        put_health(w, more);
    put_unseen_failures(w, more->unseen_failures);
    if (more->objectives != NULL)
        put_objectives(w, more->objectives, &q->effective->defaults->values.objectives);
    put_counts(w, q);
    if (q->retrying > 0)
        view_number(w, "retrying", q->retrying);
    if (q->suspended > 0)
        view_number(w, "suspended", q->suspended);
    if (q->scheduled > 0)
        view_number(w, "scheduled", q->scheduled);
    if (more->failing_causes > 0)
        view_number(w, "failing_causes", more->failing_causes);
    put_letters(w, q);
    put_drops(w, &q->dropped);
    json_name(w, "deaths_by_hour");
    json_begin(w, '[');
    for (size_t i = 0; i < HISTORY_HOURS; i++)
        json_put_u64(w, more->deaths[i]);
    json_end(w, ']');
    json_name(w, "breaker");
    view_breaker(q, w);
    view_number(w, "parked_keys", q->parked_keys);
    if (q->keys_parked_by_hand)
        view_number(w, "keys_parked_by_hand", q->keys_parked_by_hand);
    view_number(w, "alone_claims", q->alone_claims);
    json_name(w, "paused");
    view_paused(q, w);
    if (q->throttle.until != 0) {
        json_name(w, "throttled");
        json_begin(w, '{');
        view_time(w, "until", q->throttle.until);
        view_text(w, "cause", q->throttle.cause);
        json_end(w, '}');
    }
    if (q->effective->protects)
        view_flag(w, "protected", true);
    put_slowdown(w, &q->slowdown);
    view_time_or_null(w, "alerts_snoozed_until", more->snoozed_until);
    view_inherited_alerts(&more->inherited_alerts, w);
    if (more->role.reason != NULL) {
        view_str(w, "role", QUEUE_ROLE_NAMES[more->role.role]);
        view_str(w, "role_reason", more->role.reason);
    }
    view_number(w, "consumers", q->waiting);
    if (more->unattended_since != 0)
        view_time(w, "no_worker_since", more->unattended_since);
    view_attention(more->attention, w);
    view_number(w, "bytes", q->bytes);
    json_name(w, "amqp");
    view_queue_amqp(more->amqp, w);
    put_conservation(w, q);
    view_number(w, "fence", queue_view_fence(q));
    json_end(w, '}');
}
