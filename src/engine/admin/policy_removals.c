#include "engine/admin/policy_removals.h"

#include "base/json_member.h"
#include "base/number.h"
#include "engine/delivery/dead_letters/policy_discard.h"
#include "engine/state/retention_start.h"
#include "model/policy/policy_extensions.h"

#include <sys/param.h>

/* A count runs within one iteration of the loop. Beyond this many messages of a kind, it is a lower bound. */
#define VISITS_MAX 50000

struct change {
    const struct engine_state *st;
    const struct queue *queue;
    const struct record_queue *image;
    struct effective_policy after;
    int64_t now;
};

struct tally {
    struct removal_count count;
    uint32_t visits;
};

static bool may_visit(struct tally *t) {
    t->count.is_lower_bound |= ++t->visits > VISITS_MAX;
    return !t->count.is_lower_bound;
}

/* The counter for messages that are removed at that time; NULL if it is over a day away. */
static uint64_t *counter_for(const struct change *c, struct tally *t, int64_t at) {
    if (at <= c->now)
        return &t->count.at_once;
    return at <= c->now + LIMIT_UNDISCARD_MS ? &t->count.within_day : NULL;
}

static void tally_add(const struct change *c, struct tally *t, int64_t at, uint64_t n) {
    uint64_t *counter = counter_for(c, t, at);
    if (counter)
        *counter += n;
}

static uint32_t next_in(const struct change *c, enum set set, uint32_t i) {
    const struct slot *s = slot_at(c->st, i);
    return set_after(c->st, c->queue, set, slot_line(s), slot_arrival(c->st, s));
}

/* 0 means no limit. */
static bool is_shorter(int64_t before, int64_t after) {
    return after > 0 && (before <= 0 || after < before);
}

/* -- dead letters ------------------------------------------------------------------------------ */

/* The letters whose retention ends earlier. */
struct shortened {
    bool dead, pending; /* in the queue itself */
    bool moved;         /* in its dead-letter queues */
};

static struct shortened shortened_by(const struct queue *q, const struct record_queue *image) {
    if (image->policy.keep_dead_ms == 0)
        return (struct shortened){0};
    const bool all = is_shorter(q->effective.base.keep_dead_ms, image->policy.keep_dead_ms);
    struct json *extensions = json_parse_stored(image->texts.extensions);
    const struct shortened s = {
        .dead = all,
        .pending = all || retention_start_get(image).died_at < q->retention_start.died_at,
        .moved = policy_expires_moved(extensions) && (all || !policy_expires_moved(q->extensions))};
    json_free(extensions);
    return s;
}

bool policy_shortens_retention(const struct queue *q, const struct record_queue *image) {
    const struct shortened s = shortened_by(q, image);
    return s.pending || s.moved;
}

static void count_letter_set(const struct change *c, const struct letter_set *set,
                             struct tally *t) {
    const int64_t keep_ms = c->after.base.keep_dead_ms;
    if (set->count > 0 &&
        counter_for(c, t, set->earliest + keep_ms) == counter_for(c, t, set->latest + keep_ms)) {
        tally_add(c, t, set->latest + keep_ms, set->count);
        return;
    }
    for (uint32_t i = letters_first(c->st, set); i;) {
        const struct letter *l = letter_at(c->st, i);
        uint64_t *counter = counter_for(c, t, l->died_at + keep_ms);
        if (!counter || !may_visit(t))
            return;
        ++*counter;
        i = letters_above(c->st, set, (struct letter_place){l->died_at, l->dead_seq});
    }
}

static struct removal_count count_letters(const struct change *c) {
    const struct shortened s = shortened_by(c->queue, c->image);
    struct tally t = {0};
    if (!s.pending && !s.moved)
        return t.count;
    for (const struct group *g = NULL; (g = group_next_in(c->st, c->queue, g));) {
        const bool is_stored = g->queue == c->queue->place;
        if (is_stored ? s.dead : s.moved)
            count_letter_set(c, &g->dead, &t);
        if (is_stored ? s.pending : s.moved)
            count_letter_set(c, &g->moved, &t);
    }
    return t.count;
}

/* -- finished messages ------------------------------------------------------------------------- */

/* Counts the messages that stay for `keep_ms` after their last change. The first `surplus` ones go in any case. */
static struct removal_count count_by_age(const struct change *c, enum set set, int64_t keep_ms,
                                         uint64_t surplus) {
    struct tally t = {.count.at_once = surplus};
    for (uint32_t i = set_first(c->st, c->queue, set); i && may_visit(&t); i = next_in(c, set, i))
        if (t.visits > surplus)
            tally_add(c, &t, (int64_t)slot_at(c->st, i)->updated_at + keep_ms, 1);
    return t.count;
}

static struct removal_count count_succeeded(const struct change *c) {
    const struct policy *before = &c->queue->effective.base, *after = &c->after.base;
    const uint64_t stored = c->queue->count[STATE_SUCCEEDED] - c->queue->not_returned;
    const uint64_t surplus = after->keep_succeeded_max < before->keep_succeeded_max
                                 ? stored - MIN(stored, after->keep_succeeded_max)
                                 : 0;
    return after->keep_succeeded_ms < before->keep_succeeded_ms
               ? count_by_age(c, SET_SUCCEEDED, after->keep_succeeded_ms, surplus)
               : (struct removal_count){.at_once = surplus};
}

static struct removal_count count_sent(const struct change *c) {
    return c->after.keep_sent_ms < c->queue->effective.keep_sent_ms
               ? count_by_age(c, SET_SENT, c->after.keep_sent_ms, 0)
               : (struct removal_count){0};
}

/* -- pending messages -------------------------------------------------------------------------- */

/* True if a message that dies for this reason leaves no dead letter. */
static bool drops(const struct change *c, enum reason reason) {
    const struct effective_policy *p = &c->after;
    const bool has_target = p->texts.target.n > 0 && p->base.target_reasons & 1U << reason &&
                            queue_in_use(c->st, p->texts.target);
    return p->discards_evicted && !has_target && !dead_topic_takes(p, reason);
}

static bool may_drop_from(const struct ready_limit *limit, enum lane lane) {
    return lane == LANE_NEW || lane == LANE_MANY || lane == LANE_MOST ||
           (lane == LANE_RETURNED && limit->drops_returned);
}

/* For a limit on bytes, this assumes that messages are dropped in their order of delivery, which priorities can change. */
static struct removal_count count_overflow(const struct change *c) {
    const struct queue *q = c->queue;
    const struct ready_limit *limit = &c->after.ready;
    struct tally t = {0};
    if (limit->overflow != READY_DROP_OLDEST || !drops(c, REASON_MAX_LENGTH))
        return t.count;
    uint64_t messages = q->ready - q->ready_resent;
    uint64_t bytes = q->ready_bytes - q->ready_resent_bytes, droppable = 0;
    if (limit->omits_retries) {
        messages -= q->ready_retries;
        bytes -= q->ready_retry_bytes;
    }
    if (limit->counts_delayed) {
        messages += q->delayed - q->delayed_resent;
        bytes += q->delayed_bytes - q->delayed_resent_bytes;
    }
    for (uint32_t i = set_first(c->st, q, SET_READY); i && bytes > limit->bytes && may_visit(&t);
         i = next_in(c, SET_READY, i)) {
        const struct slot *s = slot_at(c->st, i);
        if (may_drop_from(limit, slot_lane(s))) {
            bytes -= MIN(bytes, (uint64_t)s->payload_bytes);
            t.count.at_once++;
        }
    }
    for (enum lane lane = LANE_NEW; lane < LANE_COUNT; lane++)
        droppable += may_drop_from(limit, lane) ? q->ready_in[lane] : 0;
    const uint64_t surplus = messages - MIN(messages, limit->messages);
    t.count.at_once = MAX(t.count.at_once, MIN(surplus, droppable));
    return t.count;
}

/* A new time to live reaches stored messages only through engine/backlog.h. */
static struct removal_count count_expired(const struct change *c) {
    const struct queue *q = c->queue;
    struct tally t = {0};
    if (is_shorter(q->effective.archive.expires_at, c->after.archive.expires_at))
        tally_add(c, &t, c->after.archive.expires_at, queue_undead(q));
    else if (q->backlog_change.is_pending && drops(c, REASON_EXPIRED) &&
             is_shorter(q->effective.base.ttl_ms, c->after.base.ttl_ms))
        return count_by_age(c, SET_READY, c->after.base.ttl_ms, 0);
    return t.count;
}

/* Only the consumer service knows when the queue was last used. Dead and resent letters survive its deletion. */
static struct removal_count count_idle(const struct change *c) {
    const struct queue *q = c->queue;
    const int64_t before_ms = q->effective.expires_only_if_empty ? 0 : q->effective.idle_expiry_ms;
    const uint64_t stored = queue_undead(q), kept = q->resent + q->moved_letters;
    struct tally t = {0};
    if (!c->after.expires_only_if_empty && is_shorter(before_ms, c->after.idle_expiry_ms))
        tally_add(c, &t, c->now + c->after.idle_expiry_ms, stored - MIN(stored, kept));
    return t.count;
}

/* -- all kinds --------------------------------------------------------------------------------- */

struct policy_removals policy_removals_under(const struct engine *e, int64_t now,
                                             const struct queue *q,
                                             const struct record_queue *image,
                                             const struct pattern *pattern) {
    struct json *extensions = json_parse_stored(image->texts.extensions);
    const struct change c = {.st = &e->st,
                             .queue = q,
                             .image = image,
                             .after = queue_preview_policy(image, extensions, pattern),
                             .now = now};
    struct policy_removals r = {.of[REMOVAL_DEAD] = count_letters(&c)};
    if (!q->deleted_at) { /* otherwise all other messages are being removed already */
        r.of[REMOVAL_OVERFLOW] = count_overflow(&c);
        r.of[REMOVAL_SUCCEEDED] = count_succeeded(&c);
        r.of[REMOVAL_SENT] = count_sent(&c);
        r.of[REMOVAL_EXPIRED] = count_expired(&c);
        r.of[REMOVAL_IDLE] = count_idle(&c);
    }
    r.of[REMOVAL_OVERFLOW].is_restorable = policy_discard_has_room(e);
    r.of[REMOVAL_DEAD].is_restorable =
        policy_discard_has_room(e) && retention_cut_get(image).next_id != 0;
    json_free(extensions);
    return r;
}

struct policy_removals policy_removals_of(struct engine *e, int64_t now, const struct queue *q,
                                          const struct record_queue *image) {
    return policy_removals_under(e, now, q, image,
                                 pattern_for(&e->st, image->name, true, queue_image_type(image)));
}

uint64_t policy_removals_total(const struct policy_removals *r) {
    uint64_t total = 0;
    for (size_t kind = 0; kind < REMOVAL_KIND_COUNT; kind++)
        total += r->of[kind].at_once + r->of[kind].within_day;
    return total;
}

void policy_removals_describe(const struct policy_removals *r, struct buf *result) {
    const uint64_t total = policy_removals_total(r);
    bool is_lower_bound = false, has_later = false;
    for (size_t kind = 0; kind < REMOVAL_KIND_COUNT; kind++) {
        is_lower_bound |= r->of[kind].is_lower_bound;
        has_later |= r->of[kind].within_day > 0;
    }
    if (total > 0)
        buf_printf(result, AUDIT_REMOVES "%s%s stored message%s%s",
                   is_lower_bound ? "at least " : "", number_grouped(total).text,
                   total == 1 ? "" : "s", has_later ? " within a day" : "");
}
