#include "engine/admin/review.h"

#include "base/clock.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "engine/state/retention_start.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/space.h"
#include "engine/store/story.h"

#include <sys/param.h>

#define DISK_PAUSE_MS 5
#define SPACE_PAUSE_MS 10000
#define MINUTE_MS 60000
#define HOUR_MS 3600000
#define SOURCE_KEY_MS_MAX (30 * INT64_C(24) * HOUR_MS) /* engine/redrive/sources/identities.c */

struct step {
    struct engine *engine;
    struct engine_state *st;
    int64_t now;
    int64_t reset_at; /* replaces the timestamps that are later than `now`; 0 = there are none */
    int64_t key_window_ms; /* the longest of all topics; 0 = not computed yet */
    struct time_budget budget;
    bool is_interrupted; /* the next step repeats the current object */
};

/* Returns how far the timestamp moved back. */
static int64_t correct(const struct step *t, int64_t *stamp) {
    int64_t shift_ms = *stamp > t->now ? *stamp - t->reset_at : 0;
    *stamp -= shift_ms;
    return shift_ms;
}

/* Moves a deadline together with the timestamp that it was computed from. */
static void shift_deadline(const struct step *t, int64_t *deadline, int64_t shift_ms) {
    if (*deadline > t->now)
        *deadline = MAX(*deadline - shift_ms, t->reset_at);
}

static bool has_room(const struct step *t, size_t bytes) {
    bool fits = log_has_room(t->engine->log, LOG_USE_OPTIONAL, bytes);
    t->engine->clock->review.lacked_space |= !fits;
    return fits;
}

static void rewrite(const struct step *t, struct any_record *r) {
    if (has_room(t, record_bytes(r)))
        emit_record(t->engine, r);
}

/* -- messages -------------------------------------------------------------------------------- */

/* Gives the message's record its current state, with corrected times. False if none had to change. */
static bool correct_message_times(const struct step *t, const struct slot *s,
                                  struct record_message *m) {
    const struct queue *q = queue_at(t->st, s->queue);
    struct message_image *image = &m->image;
    *image = slot_image(t->st, s);
    m->idempotency_until = idempotency_until(slot_extra(t->st, s));
    const int64_t updated_ms = correct(t, &image->updated_at);
    const int64_t created_ms = correct(t, &m->created_at);
    const int64_t other_ms =
        correct(t, &image->first_failed_at) + correct(t, &image->letter.died_at);
    shift_deadline(t, &image->next_at, updated_ms);
    shift_deadline(t, &m->idempotency_until, created_ms);
    if (q->effective.requires_key && (int64_t)image->order_rank > t->now)
        image->order_rank = (uint64_t)MAX((int64_t)image->order_rank - created_ms, t->reset_at);

    /* The TTL may have begun before the jump. No more than all of it can be left. */
    const int64_t due_at = image->state == STATE_PENDING ? image->next_at : 0;
    const int64_t ttl_ms = image->is_unroutable ? 0 : m->ttl_ms;
    const bool expires_late =
        (ttl_ms || image->is_unroutable) && image->expires_at > MAX(due_at, t->now) + ttl_ms;
    if (expires_late)
        image->expires_at = MAX(due_at, t->reset_at) + ttl_ms;
    return updated_ms || created_ms || other_ms || expires_late;
}

/* Writes the message again as compaction does, with corrected times. */
static void correct_message(struct step *t, const struct slot *s) {
    struct engine *e = t->engine;
    t->is_interrupted = !message_may_read(e, s, PREFETCH_RECORD, &t->budget);
    if (t->is_interrupted)
        return;
    struct record_message m;
    read_message_but(e, s, 0, &e->message, &m);
    if (!correct_message_times(t, s, &m))
        return;
    t->is_interrupted = !message_prefetch_in_order(e, s, PREFETCH_ALL);
    if (t->is_interrupted)
        return;
    read_message_to_rewrite(e, s, &e->message, &m);
    (void)correct_message_times(t, s, &m);
    m.how = MESSAGE_CARRIED;
    m.queue = queue_at(t->st, s->queue)->number;
    struct carry c;
    carry_plan(e, s, &m, &c);
    if (has_room(t, c.bytes)) {
        log_frame_begin(e->log, c.bytes);
        carry_append(e, &m, &c);
        log_frame_end(e->log);
    }
    carry_release(&c);
}

static void plan_message(const struct step *t, uint32_t i) {
    const struct slot *s = slot_at(t->st, i);
    const struct extra *x = slot_extra(t->st, s);
    struct letter_lease lease = letter_lease_of(t->st, s);
    const bool has_delay = s->state == STATE_PENDING && !x->is_deferred;
    if (lease.token && t->reset_at) {
        lease.until = MIN(lease.until, t->now + queue_at(t->st, s->queue)->effective.base.lease_ms);
        letter_lease_set(t->st, i, lease);
    } else if (has_delay && s->aside && x->next_at <= t->now && !is_unrouted(s, x)) {
        slot_end_aside(t->st, i); /* it was withheld */
    } else if (has_delay && !s->aside && x->next_at > MAX(t->now, (int64_t)s->updated_at)) {
        slot_begin_aside(t->st, i); /* the jump had ended its delay */
    } else {
        slot_plan_timer(t->st, i);
    }
}

static bool review_message(struct step *t, uint32_t index) {
    if (index >= t->st->slot_count)
        return false;
    const struct slot *s = slot_at(t->st, index + 1);
    if (t->reset_at && (int64_t)s->updated_at > t->now)
        correct_message(t, s);
    if (s->extra && !t->is_interrupted)
        plan_message(t, index + 1);
    return true;
}

/* A message that has changed since may still have a wrong timestamp. Only its record shows that, so this is slow. */
static bool review_message_record(struct step *t, uint32_t index) {
    if (!t->reset_at || index >= t->st->slot_count)
        return false;
    const struct slot *s = slot_at(t->st, index + 1);
    if (s->updated_at != 0) /* else the slot is free */
        correct_message(t, s);
    return true;
}

/* -- idempotency keys ------------------------------------------------------------------------ */

/* The key of a removed message has no record to correct, and would stay until its uncorrected time. */
static bool review_key(struct step *t, uint32_t index) {
    if (index >= t->st->key_count)
        return false;
    const struct idempotency *k = &t->st->keys[index + 1];
    if (k->id != 0 && key_find(t->st, k->hash, INT64_MIN) == 0)
        key_remove(t->st, index + 1);
    return true;
}

static int64_t longest_key_window(const struct engine_state *st) {
    int64_t window_ms = source_table_has_sources(&st->sources) ? SOURCE_KEY_MS_MAX : 1;
    for (uint32_t i = 1; i <= st->topology.exchange_count; i++)
        if (exchange_at(st, i))
            window_ms = MAX(window_ms, exchange_at(st, i)->idempotency_window_ms);
    return window_ms;
}

/* A topic's key records neither its topic nor its start. */
static bool review_topic_key(struct step *t, uint32_t index) {
    const struct topic_key_table *keys = &t->st->topology.keys;
    if (!t->reset_at || index >= keys->used)
        return false;
    if (t->key_window_ms == 0)
        t->key_window_ms = longest_key_window(t->st);
    const struct topic_key *k = &keys->items[index + 1];
    if (k->image.until > t->now + t->key_window_ms && topic_key_by_hash(keys, k->image.hash) == k) {
        struct any_record r = {RECORD_TOPIC_KEY, .topic_key = k->image};
        r.topic_key.until = t->now + t->key_window_ms;
        rewrite(t, &r);
    }
    return true;
}

/* -- queues, causes and jobs ----------------------------------------------------------------- */

/* The cursors follow the clock by themselves, at their next step. */
static void correct_schedules(const struct step *t, struct queue *q) {
    for (const struct schedule *s = q->schedules; s; s = s->next) {
        struct any_record r = {RECORD_SCHEDULE, .schedule = s->image};
        int64_t shift_ms = 0;
        for (size_t i = 0; i < r.schedule.runs.count; i++)
            shift_ms += correct(t, &r.schedule.runs.items[i].failed_at);
        if (shift_ms)
            rewrite(t, &r);
        q->schedules_due_at = INT64_MIN;
    }
}

static void correct_queue(const struct step *t, struct queue *q) {
    struct any_record r = {RECORD_QUEUE, .queue = queue_image(q)};
    const int64_t breaker_ms = correct(t, &r.queue.breaker_at);
    shift_deadline(t, &r.queue.breaker_until, breaker_ms);
    const int64_t other_ms = correct(t, &r.queue.created_at) + correct(t, &r.queue.paused_at) +
                             correct(t, &r.queue.deleted_at);
    struct letter_place start = q->retention_start;
    struct buf storage = {.max = SIZE_MAX};
    const int64_t start_ms = correct(t, &start.died_at);
    if (start_ms)
        retention_start_set(&r.queue, start, &storage);
    if (breaker_ms || other_ms || start_ms)
        rewrite(t, &r);
    buf_release(&storage);
    correct_schedules(t, q);

    q->claimed_at = MIN(q->claimed_at, t->now);
    for (int i = 0; q->claimers && i < CLAIMERS; i++)
        q->claimers[i].at = MIN(q->claimers[i].at, t->now);
    q->backlog_resume_at = MIN(q->backlog_resume_at, t->now);
    q->deferred_resume_at = MIN(q->deferred_resume_at, t->now);
    if (!q->dropping)
        engine_queue_unthrottle(t->engine, t->now, span_of(q->name, q->name_bytes));
    if (!q->guard)
        return;
    q->guard->token_due = MIN(q->guard->token_due, t->now);
    evidence_release(&q->guard->health);
}

static bool review_queue(struct step *t, uint32_t index) {
    if (index >= t->st->queue_count)
        return false;
    struct queue *q = queue_at(t->st, index + 1);
    if (!q)
        return true;
    if (t->reset_at)
        correct_queue(t, q);
    q->trim_at = q->dead_trim_at = INT64_MIN;
    q->trim_after = q->dead_trim_group = 0;
    q->moved_trim_at = MIN(q->moved_trim_at, t->now);
    queue_plan_upkeep(t->st, q);
    return true;
}

/* The first letter of the cause, in its own queue or moved, that died after `place`; or NULL. */
static const struct letter *next_letter(const struct engine_state *st, const struct group *g,
                                        struct letter_place place) {
    const uint32_t dead = letters_above(st, &g->dead, place);
    const uint32_t moved = letters_above(st, &g->moved, place);
    const struct letter *a = dead ? letter_at(st, dead) : NULL;
    const struct letter *b = moved ? letter_at(st, moved) : NULL;
    if (!a || !b)
        return a ? a : b;
    return (a->died_at != b->died_at ? a->died_at < b->died_at : a->dead_seq < b->dead_seq) ? a : b;
}

/* Counts the recent deaths among the cause's letters into the review's `recount`. False if that takes another step. */
static bool recount_deaths(struct step *t, const struct group *g) {
    struct time_review *r = &t->engine->clock->review;
    if (r->recount.group != g->number) {
        r->recount = (struct record_group){.group = g->number};
        r->counted = (struct letter_place){t->now - GROUP_HOURS * (int64_t)HOUR_MS, 0};
    }
    for (const struct letter *l; (l = next_letter(t->st, g, r->counted));) {
        if (!budget_take(&t->budget, COST_VISIT))
            return false;
        r->counted = (struct letter_place){l->died_at, l->dead_seq};
        group_count_death(&r->recount, l->died_at > t->now ? t->reset_at : l->died_at,
                          VERSION_NONE);
    }
    return true;
}

static bool review_group(struct step *t, uint32_t index) {
    if (!t->reset_at || index >= t->st->group_count)
        return false;
    const struct group *g = group_at(t->st, index + 1);
    if (!g)
        return true;
    struct any_record r = {RECORD_GROUP, .group = g->image};
    const int64_t shift_ms =
        correct(t, &r.group.first_seen) + correct(t, &r.group.last_seen) +
        correct(t, &r.group.state_at) + correct(t, &r.group.regressed_at) +
        (r.group.announce_at != TIME_NEVER && correct(t, &r.group.announce_at));
    /* A death during the jump has pushed the earlier ones out of the rings. */
    if (r.group.minute_at > t->now / MINUTE_MS) {
        struct time_review *review = &t->engine->clock->review;
        t->is_interrupted = !recount_deaths(t, g);
        if (t->is_interrupted)
            return true;
        memcpy(r.group.minutes, review->recount.minutes, sizeof r.group.minutes);
        r.group.minute_at = review->recount.minute_at;
        if (r.group.hour_at > t->now / HOUR_MS) {
            memcpy(r.group.hours, review->recount.hours, sizeof r.group.hours);
            r.group.hour_at = review->recount.hour_at;
        }
    }
    if (shift_ms)
        rewrite(t, &r);
    return true;
}

static bool review_job(struct step *t, uint32_t index) {
    if (!t->reset_at || index >= t->st->job_count)
        return false;
    struct job *j = t->st->jobs[index];
    j->due_ns = MIN(j->due_ns, t->now * 1000000);
    job_wake(t->st, j);
    return true;
}

/* -- the pass -------------------------------------------------------------------------------- */

/* Each returns false when `index` is past the end of its table. Queues come first because they are few, and again
 * last because their timers depend on messages and keys. */
static bool (*const PHASES[])(struct step *t, uint32_t index) = {
    review_job, review_queue,     review_message, review_group, review_message_record,
    review_key, review_topic_key, review_queue,
};
#define PHASE_COUNT (sizeof PHASES / sizeof PHASES[0])

void review_begin(struct engine *e) {
    e->clock->review = (struct time_review){.phase = 1};
}

void review_begin_at_keys(struct engine *e) {
    review_begin(e);
    while (PHASES[e->clock->review.phase - 1] != review_key)
        e->clock->review.phase++;
}

int64_t review_step(struct engine *e, int64_t now) {
    struct time_review *r = &e->clock->review;
    if (now < r->resume_at)
        return r->resume_at;
    struct step t = {.engine = e,
                     .st = &e->st,
                     .now = now,
                     .reset_at = MIN(e->st.identity.clock.reset_at, now),
                     .budget = engine_budget(e)};
    while (r->phase <= PHASE_COUNT) {
        if (!budget_take(&t.budget, COST_VISIT))
            return now;
        if (t.reset_at && is_disk_behind(e))
            return now + DISK_PAUSE_MS;
        if (!PHASES[r->phase - 1](&t, r->index)) {
            r->phase++;
            r->index = 0;
        } else if (t.is_interrupted) {
            return t.budget.is_spent ? now : now + PREFETCH_RETRY_MS;
        } else {
            r->index++;
        }
    }
    if (!r->lacked_space) {
        *r = (struct time_review){0};
        return TIME_NEVER;
    }
    *r = (struct time_review){.phase = 1, .resume_at = now + SPACE_PAUSE_MS};
    return r->resume_at;
}
