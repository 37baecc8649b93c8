#include "alerts/watch.h"

#include "alerts/source_alerts.h"
#include "base/clock.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "base/percent.h"
#include "engine/alert_state.h"
#include "engine/dead_letters/distinctions.h"
#include "engine/dead_letters/letters.h"
#include "model/fingerprint/fingerprint.h"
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
enum { CAUSES_SHOWN = 10, TITLE_SHOWN = 256, CAUSES_BYTES_MAX = 48 * 1024 };

struct alert_list *alert_list_new(struct span text) {
    struct alert_list *list = mem_alloc(sizeof *list);
    struct alert *all = mem_alloc(ALERTS_MAX * sizeof *all);
    list->references = 1;
    list->count = alerts_read(text, all, ALERTS_MAX);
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

/* The stored cursor of alert i, or else one that starts at `since`. */
static struct alert_cursor cursor_of(const struct alert_state *s, const struct alert_list *list,
                                     size_t i, int64_t since) {
    for (const struct alert_cursor *c = s->cursors; c < s->cursors + ALERTS_MAX; c++) {
        if (c->kind == list->items[i].kind && c->receiver == list->receivers[i])
            return *c;
    }
    return (struct alert_cursor){list->receivers[i], list->items[i].kind, since};
}

void watch_set_alerts(struct watch *w, struct alert_list *list, int64_t since, uint64_t opened) {
    struct alert_told told[ALERTS_MAX] = {0};
    struct alert_cursor cursors[ALERTS_MAX] = {0};
    for (size_t i = 0; i < list->count; i++) {
        int before = alert_list_find(w->alerts, list->items[i].kind, list->receivers[i]);
        told[i] = before >= 0 ? w->told[before] : (struct alert_told){.opened = opened};
        if (alert_is_about_causes(list->items[i].kind))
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

/* -- causes ---------------------------------------------------------------------------------- */

/* The page of the desk about a queue, a cause or a redrive. Nothing without its address. */
static void put_link(struct json_writer *w, struct span desk, const char *screen,
                     struct span what) {
    if (desk.n == 0)
        return;
    struct buf link;
    buf_init(&link, SIZE_MAX);
    buf_add_span(&link, desk);
    buf_printf(&link, "/#/%s/", screen);
    for (size_t i = 0; i < what.n; i++) {
        if (what.p[i] == ':') /* as in the keys of causes, which people read */
            buf_add_byte(&link, ':');
        else
            percent_put(what.p[i], &link);
    }
    json_name(w, "link");
    json_put_string(w, buf_span(&link));
    buf_release(&link);
}

/* The groups of the queue that are listed: all, or those with news. */
struct causes {
    struct json_writer w;
    struct buf out; /* a JSON array */
    struct span desk;
    struct distinctions distinctions;
    enum alert_kind kind;
    int64_t since, until;
    bool is_owned_only; /* omits the causes that another queue reports */
    size_t unresolved;  /* of the n */
    size_t muted;
    size_t n;                 /* all of them: CAUSES_SHOWN are written */
    char key[GROUP_KEY_SIZE]; /* of the last group written */
};

static void put_time(struct json_writer *w, const char *name, int64_t ms) {
    char text[TIME_TEXT_SIZE];
    json_name(w, name);
    if (ms == 0) {
        json_put_null(w);
        return;
    }
    time_format(ms, text);
    json_put_str(w, text);
}

/* Warnings that letters are about to be lost cannot be muted. */
static bool is_silenced(const struct causes *c, const struct group_view *g) {
    return g->rules->is_muted && c->kind != ALERT_OLDEST_AGE && c->kind != ALERT_SOONEST_EXPIRY;
}

static bool is_all_muted(const struct causes *c) {
    return c->kind == ALERT_RATE && c->n == 0 && c->muted > 0;
}

static bool has_other_owner(struct engine *e, const struct group_view *g) {
    struct queue_view owner;
    return !span_equal(g->source, g->queue) && engine_queue_brief(e, g->source, &owner) == OK;
}

static bool is_listed(const struct causes *c, const struct group_view *g) {
    int64_t at = c->kind == ALERT_NEW_GROUP ? g->first_seen : g->regressed_at;
    if (is_silenced(c, g) || (c->is_owned_only && has_other_owner(c->distinctions.engine, g)))
        return false;
    if ((c->kind == ALERT_NEW_GROUP) == (g->regressed_at == 0) && at > 0)
        at = MAX(at, g->announce_at);
    if (g->announce_at != 0 && g->total + g->count == 0) /* late errors moved all its deaths */
        at = 0;
    return !alert_is_about_causes(c->kind) || (at >= c->since && at < c->until && at > 0);
}

static void add_cause(void *ctx, const struct group_view *g) {
    struct causes *c = ctx;
    c->muted += g->rules->is_muted;
    if (!is_listed(c, g))
        return;
    c->unresolved += g->state != GROUP_RESOLVED;
    if (++c->n > CAUSES_SHOWN)
        return;
    group_key_write(g->key, c->key);
    struct json_writer *w = &c->w;
    json_begin(w, '{');
    member_put_text(w, "key", span_str(c->key));
    put_link(w, c->desk, "cause", span_str(c->key));
    member_put_text(w, "title", span_cut_utf8(g->title, TITLE_SHOWN));
    if (g->culprit.n > 0)
        member_put_text(w, "culprit", span_cut_utf8(g->culprit, TITLE_SHOWN));
    const struct span distinction = distinction_of(&c->distinctions, g);
    if (distinction.n > 0)
        member_put_text(w, "distinction", span_cut_utf8(distinction, TITLE_SHOWN));
    member_put_text(w, "error_class", g->error_class);
    member_put_text(w, "reason", span_str(reason_name(g->reason)));
    member_put_number(w, "count", g->count);
    member_put_number(w, "total", g->total);
    put_time(w, "first_seen", g->first_seen);
    put_time(w, "last_seen", g->last_seen);
    json_end(w, '}');
}

static void causes_init(struct causes *c, enum alert_kind kind, int64_t since, int64_t now) {
    *c = (struct causes){.kind = kind, .since = since, .until = now};
    buf_init(&c->out, CAUSES_BYTES_MAX);
    json_writer_init(&c->w, &c->out);
    json_begin(&c->w, '[');
}

static void add_groups(struct causes *c, const struct watch *w, struct engine *e, int64_t now) {
    const struct group_query query = {
        .queue = watch_name(w),
        .order = c->kind == ALERT_NEW_GROUP         ? GROUPS_BY_FIRST_SEEN
                 : c->kind == ALERT_REGRESSED_GROUP ? GROUPS_BY_LAST_SEEN
                                                    : GROUPS_BY_COUNT,
        .with_empty = alert_is_about_causes(c->kind),
        .limit = alert_is_about_causes(c->kind) ? 2 * LIMIT_GROUPS : LIMIT_BATCH,
    };
    uint64_t ignored;
    c->is_owned_only = w->is_default && alert_is_about_causes(c->kind);
    c->distinctions = (struct distinctions){.engine = e};
    engine_groups(e, now, &query, add_cause, c, &ignored);
    distinctions_release(&c->distinctions);
}

/* -- redrives -------------------------------------------------------------------------------- */

struct job_walk {
    struct stopped_jobs *stopped;
    uint64_t left; /* of the jobs that have not ended */
};

static bool note_job(void *ctx, const struct job_view *job) {
    struct job_walk *walk = ctx;
    if (job->state == JOB_STOPPED && !job->is_awaiting_approval)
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
        if (!span_equal(job.queue, watch_name(w)) || ++c->n > CAUSES_SHOWN)
            continue;
        json_begin(&c->w, '{');
        char number[24];
        snprintf(number, sizeof number, "%" PRIu32, job.number);
        member_put_number(&c->w, "redrive", job.number);
        put_link(&c->w, c->desk, "redrive", span_str(number));
        member_put_text(&c->w, "title", span_cut_utf8(job.stop_reason, TITLE_SHOWN));
        member_put_number(&c->w, "sent", job.sent);
        member_put_number(&c->w, "died_again", job.counts.died_again);
        member_put_number(&c->w, "remaining", job.counts.remaining);
        put_time(&c->w, "stopped_at", job.changed_at);
        json_end(&c->w, '}');
    }
}

/* -- asking ---------------------------------------------------------------------------------- */

static bool is_endpoint_gone(const struct queue_view *q) {
    return span_equal_str(q->pause_reason, PUSH_GONE_REASON);
}

/* Delivery has stopped or slowed down by itself, which no dead letter will report. */
static bool is_holding_back(const struct queue_view *q) {
    return q->breaker != BREAKER_CLOSED || is_endpoint_gone(q) ||
           slowdown_is_by_protect(&q->slowdown);
}

/* The default covers both a queue and its dead-letter queue, but only the letters' owner reports them. */
static bool has_old_letter(const struct watch *w, const struct engine *e, const struct alert *a,
                           const struct queue_view *q, int64_t now) {
    if (w->is_default && q->owned_letters == 0)
        return false;
    const int64_t oldest = engine_oldest_unmuted_death(e, q->name);
    return oldest != 0 && now - oldest >= a->after_ms;
}

/* Whether it has something to tell, as far as the queue itself shows. */
static bool may_hold(const struct watch *w, const struct engine *e, const struct alert *a,
                     struct alert_told *t, const struct queue_view *q, int64_t now) {
    int64_t kept_from = q->oldest_retained_at;
    switch (a->kind) {
    case ALERT_DEAD_LETTER:
        return has_old_letter(w, e, a, q, now);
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
        return true;
    case ALERT_SOURCE_FAILING:
    case ALERT_SOURCE_LAG:
    case ALERT_SOURCE_LOST:
    case ALERT_CONSUMER_STALLED:
        return source_alert_is_due(a, t, w->source, now);
    }
    assert(false && "no such kind");
    return false;
}

static void say_held_back(struct buf *out, const struct queue_view *q) {
    if (is_endpoint_gone(q)) {
        buf_add_str(out, ": paused because " PUSH_GONE_REASON);
        return;
    }
    if (!slowdown_is_by_protect(&q->slowdown))
        buf_printf(out, ": the circuit breaker opened and is now %s",
                   breaker_state_name(q->breaker));
    if (q->slowdown.kind != SLOWDOWN_NONE) {
        buf_add_str(out, ": ");
        slowdown_describe(&q->slowdown, out);
    }
}

static void say(struct buf *out, const struct watch *w, const struct alert *a,
                const struct queue_view *q, size_t causes, int64_t now) {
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
        say_held_back(out, q);
        break;
    case ALERT_REDRIVE_STOPPED:
        buf_printf(out, ": dead-letter jobs that stopped automatically: %zu", causes);
        break;
    case ALERT_SOURCE_FAILING:
    case ALERT_SOURCE_LAG:
    case ALERT_SOURCE_LOST:
    case ALERT_CONSUMER_STALLED:
        source_alert_summary(a, w->source, causes, out);
        break;
    }
}

static void write_body(struct watch *w, const struct alert *a, const struct queue_view *q,
                       struct causes *c, int64_t now, struct buf *body) {
    struct buf summary;
    buf_init(&summary, LIMIT_QUEUE_NAME + 1024);
    say(&summary, w, a, q, c->n, now);
    struct json_writer writer, *out = &writer;
    json_writer_init(out, body);
    json_begin(out, '{');
    member_put_text(out, "kind", span_str(alert_kind_name(a->kind)));
    member_put_text(out, "queue", watch_name(w));
    if (c->n == 1 && alert_is_about_causes(a->kind))
        put_link(out, w->desk_url, "cause", span_str(c->key));
    else
        put_link(out, w->desk_url, "queue", watch_name(w));
    json_name(out, "owner");
    if (q->texts->owner.n > 0)
        json_put_string(out, q->texts->owner);
    else
        json_put_null(out);
    put_time(out, "at", now);
    member_put_text(out, "summary", buf_span(&summary));
    member_put_number(out, "dead", q->dead_letters);
    put_time(out, "oldest_death", q->oldest_death_at);
    put_time(out, "soonest_expiry", q->soonest_expiry);
    member_put_number(out, "deaths_a_minute", deaths_a_minute(w));
    if (a->kind == ALERT_BREAKER_OPENED) {
        member_put_text(out, "breaker", span_str(breaker_state_name(q->breaker)));
        member_put_text(out, "breaker_cause",
                        slowdown_is_by_protect(&q->slowdown) ? q->slowdown.error
                                                             : q->breaker_cause);
    }
    if (alert_is_about_source(a->kind))
        source_alert_put_status(w->source, out);
    member_put_number(out, "causes_total", c->n);
    json_name(out, "causes");
    json_put_raw(out, buf_span(&c->out));
    json_end(out, '}');
    buf_release(&summary);
}

void watch_write_test(struct span queue, enum alert_kind kind, struct span desk_url, int64_t now,
                      struct buf *body) {
    char summary[LIMIT_QUEUE_NAME + 64];
    snprintf(summary, sizeof summary, "%.*s: test of the alert %s", (int)queue.n,
             (const char *)queue.p, alert_kind_name(kind));
    struct json_writer w;
    json_writer_init(&w, body);
    json_begin(&w, '{');
    member_put_text(&w, "kind", span_str("test"));
    member_put_text(&w, "queue", queue);
    put_link(&w, desk_url, "queue", queue);
    put_time(&w, "at", now);
    member_put_text(&w, "summary", span_str(summary));
    member_put_number(&w, "causes_total", 0);
    json_name(&w, "causes");
    json_put_raw(&w, span_str("[]"));
    json_end(&w, '}');
}

static bool is_held_back(const struct watch *w, size_t i, int64_t now) {
    const int64_t at = w->told[i].at;
    return now < w->state.snoozed_until ||
           (at != 0 && at <= now && now < at + w->alerts->items[i].repeat_ms);
}

static void move_cursor(struct watch *w, size_t i, int64_t now) {
    w->state.is_changed |= w->state.cursors[i].since != now;
    w->state.cursors[i].since = now;
}

bool watch_has_news(struct watch *w, size_t i, int64_t now) {
    if (w->state.cursors[i].since > now) /* the clock was set back */
        move_cursor(w, i, now);
    return w->cause_event_at >= w->state.cursors[i].since && !is_held_back(w, i, now);
}

bool watch_ask(struct watch *w, struct engine *e, size_t i, const struct queue_view *q,
               struct stopped_jobs *stopped, int64_t now, struct buf *body) {
    const struct alert *a = &w->alerts->items[i];
    if (!may_hold(w, e, a, &w->told[i], q, now) || is_held_back(w, i, now))
        return false;
    struct causes c;
    causes_init(&c, a->kind, w->state.cursors[i].since, now);
    c.desk = w->desk_url;
    if (a->kind == ALERT_REDRIVE_STOPPED)
        add_stopped(&c, w, e, stopped, now);
    else if (a->kind == ALERT_CONSUMER_STALLED)
        c.n = source_alert_put_stalls(w->source, CAUSES_SHOWN, &c.w);
    else if (!alert_is_about_source(a->kind))
        add_groups(&c, w, e, now);
    json_end(&c.w, ']');
    bool is_news = alert_is_about_causes(a->kind);
    bool holds = c.n > 0 || !(is_news || a->kind == ALERT_REDRIVE_STOPPED || is_all_muted(&c));
    struct queue_view again; /* looking at groups ended what q's texts were valid for */
    if (holds && engine_queue(e, watch_name(w), &again) == OK)
        write_body(w, a, &again, &c, now, body);
    else if (is_news)
        move_cursor(w, i, now);
    buf_release(&c.out);
    return holds;
}

bool watch_persists(const struct watch *w, struct engine *e, size_t i, const struct queue_view *q,
                    const struct incident *incident, struct stopped_jobs *stopped, int64_t now) {
    const struct alert *a = &w->alerts->items[i];
    struct alert_told t = w->told[i];
    if (a->kind == ALERT_SOURCE_LOST) /* a loss is an event, so it lasts for one repeat interval */
        return now - incident->until < a->repeat_ms;
    if (alert_is_about_source(a->kind))
        return source_alert_is_due(a, &t, w->source, now) || t.met_since != 0;
    if (a->kind == ALERT_BREAKER_OPENED)
        return is_holding_back(q);
    const bool is_about_queue = a->kind != ALERT_REDRIVE_STOPPED && !alert_is_about_causes(a->kind);
    if (is_about_queue && !may_hold(w, e, a, &t, q, now))
        return false;
    struct causes c;
    causes_init(&c, a->kind, incident->since, incident->until);
    if (a->kind == ALERT_REDRIVE_STOPPED)
        add_stopped(&c, w, e, stopped, now);
    else
        add_groups(&c, w, e, now);
    buf_release(&c.out);
    if (is_about_queue)
        return !is_all_muted(&c);
    return a->kind == ALERT_REDRIVE_STOPPED ? c.n > 0 : c.unresolved > 0;
}

void watch_told(struct watch *w, size_t i, const struct queue_view *q, int64_t now) {
    w->told[i] = (struct alert_told){.at = now,
                                     .opened = q->breaker_opened,
                                     .lost = w->source != NULL ? w->source->totals.lost : 0,
                                     .met_since = w->told[i].met_since};
    if (alert_is_about_causes(w->alerts->items[i].kind))
        move_cursor(w, i, now);
}
