#include "alerts/watch.h"

#include "alerts/causes.h"
#include "alerts/digest.h"
#include "alerts/source_alerts.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "engine/alert_state.h"
#include "engine/health.h"
#include "engine/letters.h"
#include "engine/sources.h"
#include "model/policy/push_policy.h"

#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define MINUTE_MS 60000
#define SAMPLE_MS 2000
#define MILLION 1000000
#define APPROVAL_TITLE "the sample passed; resume the job to send the rest"

struct alert_list *alert_list_new(struct span text) {
    struct alert_list *list = mem_alloc(sizeof *list);
    struct alert *all = mem_alloc(ALERTS_EFFECTIVE_MAX * sizeof *all);
    list->references = 1;
    list->count = alerts_read(text, all, ALERTS_EFFECTIVE_MAX);
    list->items = mem_grow(all, MAX(list->count, 1) * sizeof *all);
    for (size_t i = 0; i < list->count; i++)
        list->receivers[i] = alert_receiver_id(&list->items[i]);
    buf_init(&list->text, SIZE_MAX);
    buf_add_span(&list->text, text);
    return list;
}

void alert_list_unref(struct alert_list *list) {
    if (list == NULL || --list->references > 0)
        return;
    buf_release(&list->text);
    free(list->items);
    free(list);
}

int alert_list_find(const struct alert_list *list, enum alert_kind kind, uint64_t receiver) {
    for (size_t i = 0; list != NULL && i < list->count; i++) {
        if (list->items[i].kind == kind && list->receivers[i] == receiver)
            return (int)i;
    }
    return -1;
}

const struct alert *alert_list_find_receiver(const struct alert_list *list, uint64_t receiver) {
    for (size_t i = 0; i < list->count; i++) {
        if (list->receivers[i] == receiver)
            return &list->items[i];
    }
    return NULL;
}

struct watch *watch_new(const struct queue_view *q) {
    struct watch *w = mem_alloc(sizeof *w);
    assert(q->name.n <= sizeof w->name);
    memcpy(w->name, q->name.p, q->name.n);
    w->name_bytes = q->name.n;
    alert_state_read(q->alert_state, &w->state);
    return w;
}

void watch_free(struct watch *w) {
    alert_list_unref(w->alerts);
    alert_state_release(&w->state);
    free(w);
}

struct span watch_name(const struct watch *w) {
    return span_of(w->name, w->name_bytes);
}

bool watch_tells_chat(const struct watch *w, size_t i) {
    const struct alert *a = &w->alerts->items[i];
    return alert_is_for_chat(a) || (a->format == ALERT_JSON && watch_inherits(w, a->kind));
}

/* The stored cursor of alert i, or else one that starts at `since`. */
static struct alert_cursor cursor_of(const struct alert_state *s, const struct alert_list *list,
                                     size_t i, int64_t since) {
    for (const struct alert_cursor *c = s->cursors; c < s->cursors + ALERTS_EFFECTIVE_MAX; c++) {
        if (c->kind == list->items[i].kind && c->receiver == list->receivers[i])
            return *c;
    }
    return (struct alert_cursor){list->receivers[i], list->items[i].kind, since};
}

void watch_set_alerts(struct watch *w, struct alert_list *list, int64_t since, uint64_t opened) {
    struct alert_told told[ALERTS_EFFECTIVE_MAX] = {0};
    struct alert_cursor cursors[ALERTS_EFFECTIVE_MAX] = {0};
    for (size_t i = 0; i < list->count; i++) {
        int before = alert_list_find(w->alerts, list->items[i].kind, list->receivers[i]);
        told[i] = before >= 0 ? w->told[before] : (struct alert_told){.opened = opened};
        if (alert_is_about_causes(list->items[i].kind) || list->items[i].kind == ALERT_UNHEALTHY)
            cursors[i] =
                cursor_of(&w->state, list, i, MAX(since, 1)); /* a test clock starts at 0 */
    }
    memcpy(w->told, told, sizeof told);
    memcpy(w->state.cursors, cursors, sizeof cursors);
    w->state.is_changed = true;
    list->references++;
    alert_list_unref(w->alerts);
    w->alerts = list;
}

/* -- a look ---------------------------------------------------------------------------------- */

static const struct deaths_sample *sample_back(const struct watch *w, size_t n) {
    return &w->samples[(w->sample_next + WATCH_SAMPLES - 1 - n) % WATCH_SAMPLES];
}

void watch_look(struct watch *w, struct deaths_sample sample) {
    if (sample.at < w->latest.at || sample.deaths < w->latest.deaths ||
        sample.muted < w->latest.muted)
        w->sample_count = 0; /* a test's clock, or a new queue with the same name */
    if (w->sample_count == 0 || sample.at - sample_back(w, 0)->at >= SAMPLE_MS) {
        w->samples[w->sample_next] = sample;
        w->sample_next = (w->sample_next + 1) % WATCH_SAMPLES;
        if (w->sample_count < WATCH_SAMPLES)
            w->sample_count++;
    }
    w->latest = sample;
}

void watch_sample_deaths(struct watch *w, const struct engine *e, const struct queue_view *q,
                         int64_t now) {
    watch_look(w, (struct deaths_sample){now, q->deaths + engine_adopted_letters(e, q->name),
                                         engine_muted_deaths(e, q->name)});
}

/* The newest sample that is a minute old, or the oldest there is. */
static const struct deaths_sample *minute_ago(const struct watch *w) {
    size_t i = 0;
    while (i + 1 < w->sample_count && w->latest.at - sample_back(w, i)->at < MINUTE_MS)
        i++;
    return sample_back(w, i);
}

static uint64_t deaths_a_minute(const struct watch *w) {
    return w->latest.deaths - minute_ago(w)->deaths;
}

/* A late error can mute a death of an earlier minute. */
static uint64_t unmuted_deaths_a_minute(const struct watch *w) {
    const uint64_t deaths = deaths_a_minute(w), muted = w->latest.muted - minute_ago(w)->muted;
    return deaths - MIN(muted, deaths);
}

/* -- redrives -------------------------------------------------------------------------------- */

struct job_walk {
    struct stopped_jobs *stopped;
    uint64_t left; /* of the jobs that have not ended */
};

static bool note_job(void *ctx, const struct job_view *job) {
    struct job_walk *walk = ctx;
    if (job->state == JOB_STOPPED)
        walk->stopped->numbers[walk->stopped->n++] = job->number;
    if (job->state != JOB_DONE && job->state != JOB_CANCELLED)
        walk->left--;
    return walk->left > 0;
}

static void find_stopped(struct stopped_jobs *stopped, struct engine *e, int64_t now) {
    if (stopped->is_known)
        return;
    stopped->is_known = true;
    struct job_walk walk = {.stopped = stopped, .left = engine_stats(e).jobs_active};
    if (walk.left > 0)
        engine_jobs(e, now, 0, 0, note_job, &walk);
}

static bool copy_job(void *ret, const struct job_view *job) {
    *(struct job_view *)ret = *job;
    return false;
}

static void add_stopped(struct causes *c, const struct watch *w, struct engine *e,
                        struct stopped_jobs *stopped, int64_t now) {
    find_stopped(stopped, e, now);
    struct job_view job = {0};
    for (size_t i = 0; i < stopped->n; i++) {
        engine_jobs(e, now, 0, stopped->numbers[i] + 1, copy_job,
                    &job); /* never reads uncached data */
        if (!span_equal(job.queue, watch_name(w)) || job.is_awaiting_approval != c->is_approval)
            continue;
        c->last_stopped_at = MAX(c->last_stopped_at, job.changed_at);
        if (++c->n > ALERT_CAUSES_SHOWN)
            continue;
        json_begin(&c->w, '{');
        char number[24];
        snprintf(number, sizeof number, "%" PRIu32, job.number);
        member_put_number(&c->w, "redrive", job.number);
        alert_put_link(&c->w, w->desk_url, "redrive", span_str(number));
        member_put_text(&c->w, "title",
                        c->is_approval ? span_str(APPROVAL_TITLE)
                                       : span_cut_utf8(job.stop_reason, ALERT_TITLE_BYTES_MAX));
        member_put_number(&c->w, "sent", job.sent);
        member_put_number(&c->w, "died_again", job.counts.died_again);
        member_put_number(&c->w, "remaining", job.counts.remaining);
        alert_put_time(&c->w, "stopped_at", job.changed_at);
        json_end(&c->w, '}');
    }
}

/* -- asking ---------------------------------------------------------------------------------- */

static bool is_endpoint_gone(const struct queue_view *q) {
    return span_equal_str(q->pause_reason, PUSH_GONE_REASON);
}

static bool is_all_muted(const struct causes *c) {
    return c->kind == ALERT_RATE && c->n == 0 && c->muted > 0;
}

/* Delivery has stopped or slowed down by itself, which no dead letter will report. */
static bool is_holding_back(const struct queue_view *q) {
    return q->breaker != BREAKER_CLOSED || is_endpoint_gone(q) ||
           slowdown_is_by_protect(&q->slowdown);
}

static bool has_old_letter(const struct engine *e, const struct alert *a,
                           const struct queue_view *q, int64_t now) {
    const int64_t oldest = engine_oldest_unmuted_death(e, q->name);
    return oldest != 0 && now - oldest >= a->after_ms;
}

/* Whether it has something to tell, as far as the queue itself shows. */
static bool may_hold(const struct watch *w, const struct engine *e, const struct alert *a,
                     struct alert_told *t, const struct queue_view *q, int64_t now) {
    int64_t kept_from = q->oldest_retained_at;
    switch (a->kind) {
    case ALERT_DEAD_LETTER:
        return has_old_letter(e, a, q, now);
    case ALERT_RATE:
        return unmuted_deaths_a_minute(w) >= a->per_minute;
    case ALERT_OLDEST_AGE:
        return kept_from != 0 && (double)(now - kept_from) * MILLION >=
                                     (double)q->policy->keep_dead_ms * a->share_ppm;
    case ALERT_SOONEST_EXPIRY:
        return q->soonest_expiry != 0 && q->soonest_expiry - now <= a->within_ms;
    case ALERT_BREAKER_OPENED:
        return is_holding_back(q) || q->breaker_opened > t->opened;
    case ALERT_NEW_GROUP:
    case ALERT_REGRESSED_GROUP:
    case ALERT_REDRIVE_STOPPED:
    case ALERT_FAILING:
    case ALERT_UNHEALTHY:
    case ALERT_OBJECTIVE:
        return true;
    case ALERT_WAITING:
        return waiting_is_due(&t->backlog, e, a, q, now);
    case ALERT_SOURCE_FAILING:
    case ALERT_SOURCE_LAG:
    case ALERT_SOURCE_LOST:
    case ALERT_CONSUMER_STALLED:
        return source_alert_is_due(a, t, w->source, now);
    }
    assert(false && "no such kind");
    return false;
}

static void say_held_back(struct buf *out, const struct alert *a, const struct queue_view *q) {
    if (is_endpoint_gone(q)) {
        buf_add_str(out, ": paused because " PUSH_GONE_REASON);
        return;
    }
    if (!slowdown_is_by_protect(&q->slowdown))
        buf_printf(out, ": the circuit breaker opened and is now %s",
                   breaker_state_name(q->breaker));
    if (q->slowdown.kind != SLOWDOWN_NONE) {
        struct slowdown slowdown = q->slowdown;
        if (slowdown.kind == SLOWDOWN_KEY && !a->quotes_values)
            slowdown.name = (struct span){0};
        buf_add_str(out, ": ");
        slowdown_describe(&slowdown, out);
    }
}

static void say_health(struct buf *out, const struct watch *w, const struct health *h,
                       const struct causes *c) {
    alert_add_top_error(c, out);
    buf_add_span(out, watch_name(w));
    if (!health_is_bad(h)) {
        buf_add_str(out, h->is_muted ? " still fails, but its causes are muted" : " has recovered");
        return;
    }
    buf_printf(out, " is %s: ", health_state_name(h->state));
    health_describe(h, out);
}

static void say(struct buf *out, const struct watch *w, const struct alert *a,
                const struct queue_view *q, const struct causes *c, int64_t now) {
    const size_t causes = c->n;
    buf_add(out, w->name, w->name_bytes);
    int64_t age_s = (now - q->oldest_death_at) / 1000, keep_s = q->policy->keep_dead_ms / 1000;
    int64_t left_s = q->soonest_expiry > now ? (q->soonest_expiry - now) / 1000 : 0;
    switch (a->kind) {
    case ALERT_DEAD_LETTER:
        buf_printf(out, ": dead letters: %" PRIu64 ", the oldest for %" PRId64 " seconds",
                   q->dead_letters, age_s);
        break;
    case ALERT_RATE: {
        const uint64_t count = unmuted_deaths_a_minute(w);
        buf_printf(out, ": %" PRIu64 " %s dead-lettered within a minute", count,
                   count == 1 ? "message" : "messages");
        break;
    }
    case ALERT_NEW_GROUP:
        buf_printf(out, ": new failure causes: %zu", causes);
        break;
    case ALERT_REGRESSED_GROUP:
        buf_printf(out, ": resolved causes that recurred: %zu", causes);
        break;
    case ALERT_OLDEST_AGE:
        buf_printf(out,
                   ": the oldest dead letter has used %" PRId64 " of its %" PRId64
                   " seconds of retention",
                   (now - q->oldest_retained_at) / 1000, keep_s);
        break;
    case ALERT_SOONEST_EXPIRY:
        buf_printf(out, ": retention discards a dead letter in %" PRId64 " seconds", left_s);
        break;
    case ALERT_BREAKER_OPENED:
        say_held_back(out, a, q);
        break;
    case ALERT_REDRIVE_STOPPED:
        buf_printf(out, ": %s: %zu",
                   c->is_approval ? "redrives awaiting approval"
                                  : "dead-letter jobs that stopped automatically",
                   causes);
        break;
    case ALERT_SOURCE_FAILING:
    case ALERT_SOURCE_LAG:
    case ALERT_SOURCE_LOST:
    case ALERT_CONSUMER_STALLED:
        source_alert_summary(a, w->source, causes, out);
        break;
    case ALERT_FAILING:
        buf_printf(out, ": failing causes: %zu, retrying messages: %" PRIu64, causes, c->retrying);
        break;
    case ALERT_WAITING:
        buf_printf(out, ": waiting messages: %" PRIu64 ", the oldest for %" PRId64 " seconds",
                   q->ready, (now - q->oldest_ready_at) / 1000);
        break;
    case ALERT_UNHEALTHY: /* say_health */
    case ALERT_OBJECTIVE: /* objective.c */
        break;
    }
}

/* The members that only some kinds have. */
static void put_details(const struct watch *w, struct engine *e, const struct queue_view *q,
                        const struct causes *c, int64_t now, struct json_writer *out) {
    if (c->kind == ALERT_BREAKER_OPENED) {
        member_put_text(out, "breaker", span_str(breaker_state_name(q->breaker)));
        member_put_text(out, "breaker_cause",
                        slowdown_is_by_protect(&q->slowdown) ? q->slowdown.error
                                                             : q->breaker_cause);
        alert_causes_put_retrying(c, w, e, now, out);
    } else if (c->kind == ALERT_WAITING) {
        member_put_number(out, "ready", q->ready);
        alert_put_time(out, "oldest_ready", q->oldest_ready_at);
    } else if (c->is_approval) {
        json_name(out, "awaiting_approval");
        json_put_bool(out, true);
    } else if (alert_is_about_source(c->kind)) {
        source_alert_put_status(w->source, out);
    }
}

void watch_write_verdict(const struct watch *w, struct engine *e, const struct queue_view *q,
                         const struct causes *c, const struct alert_verdict *verdict, int64_t now,
                         struct buf *body) {
    struct json_writer writer, *out = &writer;
    json_writer_init(out, body);
    json_begin(out, '{');
    member_put_text(out, "kind", span_str(alert_kind_name(c->kind)));
    member_put_text(out, "queue", watch_name(w));
    if (c->n == 1 && (alert_is_about_causes(c->kind) || c->incident != 0))
        alert_put_link(out, w->desk_url, "cause", span_str(c->key));
    else
        alert_put_link(out, w->desk_url, "queue", watch_name(w));
    json_name(out, "owner");
    if (q->texts->owner.n > 0)
        json_put_string(out, q->texts->owner);
    else
        json_put_null(out);
    alert_put_time(out, "at", now);
    member_put_text(out, "summary", verdict->summary);
    member_put_number(out, "dead", q->dead_letters);
    alert_put_time(out, "oldest_death", q->oldest_death_at);
    alert_put_time(out, "soonest_expiry", q->soonest_expiry);
    member_put_number(out, "deaths_a_minute", deaths_a_minute(w));
    if (alert_reports_recovery(c->kind)) {
        member_put_text(out, "state", span_str(health_state_name(verdict->state)));
        alert_put_time(out, "since", verdict->since);
    }
    if (verdict->incident.n > 0) {
        json_name(out, "incident");
        json_put_raw(out, verdict->incident);
    }
    put_details(w, e, q, c, now, out);
    member_put_number(out, "causes_total", c->n);
    json_name(out, "causes");
    json_put_raw(out, buf_span(&c->out));
    json_end(out, '}');
}

static void write_body(const struct watch *w, struct engine *e, size_t i,
                       const struct queue_view *q, const struct causes *c, int64_t now,
                       struct buf *body) {
    const struct alert *a = &w->alerts->items[i];
    struct buf summary;
    buf_init(&summary, LIMIT_QUEUE_NAME + 1024);
    const struct health health = engine_health(e, now, watch_name(w));
    if (a->kind == ALERT_UNHEALTHY)
        say_health(&summary, w, &health, c);
    else
        say(&summary, w, a, q, c, now);
    const struct alert_verdict verdict = {
        .summary = buf_span(&summary), .state = health.state, .since = health.since};
    watch_write_verdict(w, e, q, c, &verdict, now, body);
    buf_release(&summary);
}

void watch_write_notice(const char *kind, struct span queue, struct span summary,
                        struct span desk_url, int64_t now, struct buf *body) {
    struct json_writer w;
    json_writer_init(&w, body);
    json_begin(&w, '{');
    member_put_text(&w, "kind", span_str(kind));
    member_put_text(&w, "queue", queue);
    alert_put_link(&w, desk_url, "queue", queue);
    alert_put_time(&w, "at", now);
    member_put_text(&w, "summary", summary);
    member_put_number(&w, "causes_total", 0);
    json_name(&w, "causes");
    json_put_raw(&w, span_str("[]"));
    json_end(&w, '}');
}

void watch_write_test(struct span queue, enum alert_kind kind, struct span desk_url, int64_t now,
                      struct buf *body) {
    char summary[LIMIT_QUEUE_NAME + 64];
    snprintf(summary, sizeof summary, "%.*s: test of the alert %s", (int)queue.n,
             (const char *)queue.p, alert_kind_name(kind));
    watch_write_notice("test", queue, span_str(summary), desk_url, now, body);
}

static void move_cursor(struct watch *w, size_t i, int64_t now) {
    w->state.is_changed |= w->state.cursors[i].since != now;
    w->state.cursors[i].since = now;
}

bool watch_has_news(struct watch *w, size_t i, int64_t now) {
    if (w->state.cursors[i].since > now) /* the clock was set back */
        move_cursor(w, i, now);
    return w->cause_event_at >= w->state.cursors[i].since;
}

bool watch_ask(struct watch *w, struct engine *e, size_t i, const struct queue_view *q,
               struct stopped_jobs *stopped, bool is_due, int64_t now, struct buf *body) {
    const struct alert *a = &w->alerts->items[i];
    if (!may_hold(w, e, a, &w->told[i], q, now) || !is_due)
        return false;
    struct causes c;
    alert_causes_init(&c, a->kind, w->state.cursors[i].since, now);
    c.quotes_values = a->quotes_values;
    c.is_for_chat = watch_tells_chat(w, i);
    if (a->kind == ALERT_REDRIVE_STOPPED)
        add_stopped(&c, w, e, stopped, now);
    else if (a->kind == ALERT_CONSUMER_STALLED)
        c.n = source_alert_put_stalls(w->source, ALERT_CAUSES_SHOWN, &c.w);
    else if (!alert_is_about_source(a->kind))
        alert_causes_put(&c, w, e, now);
    json_end(&c.w, ']');
    bool is_news = alert_is_about_causes(a->kind);
    bool holds = c.n > 0 || !(is_news || a->kind == ALERT_REDRIVE_STOPPED || is_all_muted(&c));
    struct queue_view again; /* looking at groups ended what q's texts were valid for */
    if (holds && engine_queue(e, watch_name(w), &again) == OK)
        write_body(w, e, i, &again, &c, now, body);
    else if (is_news)
        move_cursor(w, i, now);
    buf_release(&c.out);
    return holds;
}

size_t watch_ask_approval(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, struct stopped_jobs *stopped, bool is_due,
                          int64_t now, struct buf *body) {
    const struct alert *a = &w->alerts->items[i];
    const struct alert_told *t = &w->told[i];
    struct causes c;
    alert_causes_init(&c, a->kind, 0, now);
    c.is_approval = true;
    add_stopped(&c, w, e, stopped, now);
    json_end(&c.w, ']');
    const bool has_new_job = c.last_stopped_at > t->approval_at || c.n > t->approvals;
    const bool must_send = c.n > 0 && (has_new_job || is_due);
    if (must_send)
        write_body(w, e, i, q, &c, now, body);
    buf_release(&c.out);
    return must_send ? c.n : 0;
}

void watch_write_incident(const struct watch *w, struct engine *e, size_t i,
                          const struct queue_view *q, uint64_t incident, int64_t now,
                          struct buf *body) {
    struct causes c;
    alert_causes_init(&c, w->alerts->items[i].kind, 0, now);
    c.incident = incident;
    c.quotes_values = w->alerts->items[i].quotes_values;
    alert_causes_put(&c, w, e, now);
    json_end(&c.w, ']');
    write_body(w, e, i, q, &c, now, body);
    buf_release(&c.out);
}

bool watch_persists(const struct watch *w, struct engine *e, size_t i, const struct queue_view *q,
                    const struct incident *incident, struct stopped_jobs *stopped, int64_t now) {
    const struct alert *a = &w->alerts->items[i];
    struct alert_told t = w->told[i];
    if (incident->is_approval && !a->reports_approvals)
        return false;
    if (a->kind == ALERT_SOURCE_LOST) /* a loss is an event, so it lasts for one repeat interval */
        return now - incident->until < a->repeat_ms;
    if (alert_is_about_source(a->kind))
        return source_alert_is_due(a, &t, w->source, now) || t.met_since != 0;
    if (a->kind == ALERT_BREAKER_OPENED)
        return is_holding_back(q);
    if (a->kind == ALERT_WAITING)
        return waiting_exceeds(e, q, a->after_ms, now);
    const bool is_about_queue = a->kind != ALERT_REDRIVE_STOPPED && !alert_is_about_causes(a->kind);
    if (is_about_queue && !may_hold(w, e, a, &t, q, now))
        return false;
    struct causes c;
    alert_causes_init(&c, a->kind, incident->since, incident->until);
    c.is_approval = incident->is_approval;
    if (a->kind == ALERT_REDRIVE_STOPPED)
        add_stopped(&c, w, e, stopped, now);
    else
        alert_causes_count(&c, w, e, now);
    buf_release(&c.out);
    if (is_about_queue)
        return !is_all_muted(&c);
    return a->kind == ALERT_REDRIVE_STOPPED ? c.n > 0 : c.unresolved > 0;
}

void watch_told(struct watch *w, size_t i, const struct queue_view *q, int64_t now) {
    w->told[i].at = now;
    w->told[i].opened = q->breaker_opened;
    w->told[i].lost = w->source != NULL ? w->source->totals.lost : 0;
    if (alert_is_about_causes(w->alerts->items[i].kind))
        move_cursor(w, i, now);
}
