/* Read-only views of queues (queues.h). */
#include "engine/admin/queue_views.h"

#include "engine/admin/retention.h"
#include "engine/delivery/controller.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/pushback.h"
#include "engine/publish/need_queue.h"
#include "engine/queues.h"
#include "engine/state/schedule_pauses.h"

#include <assert.h>
#include <string.h>

bool queue_is_seen(const struct queue *q) {
    return !q->deleted_at || queue_kept(q) > 0;
}

const struct queue *queue_seen(const struct engine *e, struct span name) {
    const struct queue *q = queue_by_name(&e->st, name);
    return q && queue_is_seen(q) ? q : NULL;
}

void view_deleted(const struct queue *q, struct queue_view *v) {
    v->ledger.discarded += queue_undead(q) - q->resent;
    v->count[STATE_DEAD] += q->resent;
    for (int i = 0; i < STATE_COUNT; i++)
        if (i != STATE_DEAD && i != STATE_DISCARDED)
            v->count[i] = i == STATE_PENDING ? q->unrouted : 0;
    v->ready = v->held = v->parked_keys = v->moved_letters = v->retrying = v->scheduled = 0;
    v->suspended = v->delayed = 0;
    v->bytes = q->bytes[STATE_DEAD];
}

/* -- views ----------------------------------------------------------------------------------- */

static int64_t oldest_of(const struct engine *e, const struct letter_set *set) {
    uint32_t first = letters_first(&e->st, set);
    return first ? letter_at(&e->st, first)->died_at : 0;
}

static void take_older(int64_t *oldest, int64_t died_at) {
    if (died_at && (!*oldest || died_at < *oldest))
        *oldest = died_at;
}

/* True for one non-empty group of each cause. */
static bool represents_cause(const struct engine *e, const struct queue *q, const struct group *g) {
    const struct group *first = NULL;
    do
        first = cause_next_in(&e->st, g->image.key, q, first);
    while (first && first->count == 0);
    return first == g;
}

static void summarize(const struct engine *e, const struct queue *q, struct letter_summary *v) {
    *v = (struct letter_summary){.version = e->st.letters_version};
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));) {
        if (g->count + g->in_flight == 0)
            continue;
        v->groups += represents_cause(e, q, g);
        v->letters_in_flight += g->in_flight;
        const bool may_be_foreign = g->queue == q->place && g->image.source.n > 0;
        const struct queue *owner = may_be_foreign ? queue_seen(e, g->image.source) : q;
        if (!owner || owner == q)
            v->owned_letters += g->count + g->in_flight;
        for (int reason = 0; reason < REASON_COUNT; reason++)
            v->letters_by[reason] += g->count_by[reason];
        take_older(&v->oldest_death_at, oldest_of(e, &g->dead));
        take_older(&v->oldest_death_at, oldest_of(e, &g->moved));
        retention_view(&e->st, q, g, v);
    }
}

static void view_groups(const struct engine *e, const struct queue *q, struct queue_view *v) {
    struct letter_summary *s = &queue_at(&e->st, q->place)->letter_summary;
    if (s->version != e->st.letters_version)
        summarize(e, q, s);
    v->dead_letters = queue_letter_count(&e->st, q);
    v->groups = s->groups;
    v->letters_in_flight = s->letters_in_flight;
    v->owned_letters = s->owned_letters;
    v->oldest_death_at = s->oldest_death_at;
    v->oldest_retained_at = s->oldest_retained_at;
    v->soonest_expiry = s->soonest_expiry;
    memcpy(v->letters_by, s->letters_by, sizeof v->letters_by);
}

bool queue_summary_is_consistent(const struct engine *e, const struct queue *q) {
    const struct letter_summary *cached = &q->letter_summary;
    if (cached->version != e->st.letters_version)
        return true;
    struct letter_summary s;
    summarize(e, q, &s);
    return s.groups == cached->groups && s.letters_in_flight == cached->letters_in_flight &&
           s.owned_letters == cached->owned_letters &&
           s.oldest_death_at == cached->oldest_death_at &&
           s.oldest_retained_at == cached->oldest_retained_at &&
           s.soonest_expiry == cached->soonest_expiry &&
           memcmp(s.letters_by, cached->letters_by, sizeof s.letters_by) == 0;
}

/* Since when it could be claimed: a delay, or the wait before a retry, is over at next_at. */
static int64_t ready_since(const struct engine_state *st, const struct slot *s) {
    int64_t changed = (int64_t)s->updated_at, due = slot_extra(st, s)->next_at;
    return due > changed ? due : changed;
}

/* The first ones of each line are looked at: those whose delay was over late stand before younger ones
 * that have waited for longer. After many looks at many lines, only the first one of each. */
int64_t queue_oldest_ready_at(const struct engine *e, const struct queue *q) {
    const struct engine_state *st = &e->st;
    enum { LOOKS = 8, LOOKS_MANY = 256 };
    int64_t oldest = 0;
    unsigned looks = 0, line = 0, total = 0;
    for (uint32_t i = set_first(st, q, SET_READY); i;) {
        const struct slot *s = slot_at(st, i);
        int64_t since = ready_since(st, s);
        if (oldest == 0 || since < oldest)
            oldest = since;
        looks = slot_line(s) == line ? looks + 1 : 1;
        line = slot_line(s);
        i = looks < LOOKS && ++total < LOOKS_MANY
                ? set_after(st, q, SET_READY, line, slot_arrival(st, s))
                : set_after(st, q, SET_READY, line + 1, 0);
    }
    return oldest;
}

static void view_brief(const struct queue *q, struct queue_view *v) {
    *v = (struct queue_view){
        .name = span_of(q->name, q->name_bytes),
        .created_at = q->created_at,
        .deleted_at = q->deleted_at,
        .policy = &q->effective.base,
        .effective = &q->effective,
        .protocols = q->extras,
        .alert_state = q->alert_state,
        .ready = q->ready,
        .retrying = q->retrying,
        .scheduled = q->scheduled,
        .delayed = q->delayed,
        .suspended = q->suspended,
        .bytes = q->bytes[STATE_PENDING] + q->bytes[STATE_PROCESSING] + q->bytes[STATE_PARKED] +
                 q->bytes[STATE_DEAD],
        .ledger = q->ledger,
        .dropped = queue_drop_counts(q),
        .deliveries = q->deliveries,
        .failures = q->failures,
        .redriven = q->redriven,
        .redriven_succeeded = q->redriven_succeeded,
        .redriven_died = q->redriven_died,
        .paused_at = q->paused_at,
        .paused_by = span_of(q->pause_texts, q->paused_by_bytes),
        .pause_reason = span_of(q->pause_texts + q->paused_by_bytes, q->pause_reason_bytes),
        .claimed_at = q->claimed_at,
        .texts = queue_declared_texts(q),
        .held = q->held - q->parked,
        .parked_keys = q->parked_keys,
        .keys_parked_by_hand = queue_keys_parked(q),
        .alone_claims = q->alone_claims,
        .moved_letters = q->moved_letters,
        .breaker = q->breaker,
        .breaker_at = q->breaker_at,
        .breaker_until = q->breaker_until,
        .breaker_opened = q->breaker_opened,
        .breaker_cause = q->breaker_cause,
        .throttle = throttle_view_of(q),
        .tally = tally_of(q),
        .has_old_dramatiq_hook = q->guard != NULL && q->guard->has_old_dramatiq_hook,
        .durations = q->guard ? q->guard->durations : NULL,
        .waiting = q->watchers,
    };
    memcpy(v->count, q->count, sizeof v->count);
    v->count[STATE_PENDING] -=
        q->parked; /* they stand behind a dead head, or a person parked them */
    v->count[STATE_PARKED] += q->parked;
    v->count[STATE_SUCCEEDED] -= q->not_returned;
    v->not_returned = q->not_returned;
    memcpy(v->deaths_by, q->deaths_by, sizeof v->deaths_by);
    memcpy(v->dead_by, q->dead_by, sizeof v->dead_by);
    for (int i = 0; i < REASON_COUNT; i++)
        v->deaths += q->deaths_by[i];
    if (q->deleted_at)
        view_deleted(q, v);
}

static struct queue_view view_of(const struct engine *e, const struct queue *q) {
    struct queue_view v;
    view_brief(q, &v);
    v.oldest_ready_at = q->deleted_at ? 0 : queue_oldest_ready_at(e, q);
    view_groups(e, q, &v);
    v.failing_since = failing_since(&e->st, q);
    v.slowdown = slowdown_of(q);
    return v;
}

bool queue_view_holds(const struct queue_view *q) {
    const struct ledger *l = &q->ledger;
    return l->accepted + l->moved_in == q->count[STATE_PENDING] + q->count[STATE_PROCESSING] +
                                            q->count[STATE_PARKED] + q->count[STATE_DEAD] +
                                            l->succeeded + l->discarded + l->moved_out;
}

uint64_t queue_view_fence(const struct queue_view *q) {
    const uint64_t came[] = {(uint64_t)q->created_at, q->ledger.accepted + q->ledger.moved_in};
    return hash64(span_of(came, sizeof came), 0) >> 11;
}

enum err engine_queue(struct engine *e, struct span queue, struct queue_view *ret) {
    const struct queue *q = queue_seen(e, queue);
    if (!q)
        return ERR_NO_QUEUE;
    *ret = view_of(e, q);
    return OK;
}

enum err engine_queue_brief(struct engine *e, struct span queue, struct queue_view *ret) {
    const struct queue *q = queue_seen(e, queue);
    if (!q)
        return ERR_NO_QUEUE;
    view_brief(q, ret);
    return OK;
}

enum err engine_queues(struct engine *e, struct span after,
                       bool (*f)(void *ctx, const struct queue_view *q), void *ctx) {
    uint32_t i = e->st.oldest_queue;
    if (after.n > 0) {
        const struct queue *q = queue_by_name(&e->st, after);
        if (!q)
            return ERR_NO_QUEUE;
        i = q->newer;
    }
    for (; i; i = queue_at(&e->st, i)->newer) {
        const struct queue *q = queue_at(&e->st, i);
        if (q->dropping || !q->name || !queue_is_seen(q))
            continue;
        struct queue_view v = view_of(e, q);
        if (!f(ctx, &v))
            break;
    }
    return OK;
}

void engine_queues_in(struct engine *e, const struct queue_range *range,
                      bool (*f)(void *ctx, const struct queue_view *q), void *ctx) {
    bool is_inside = span_compare(range->after, range->prefix) >= 0 && range->after.n > 0;
    struct queue_place place = {.target = range->target,
                                .name = is_inside ? range->after : range->prefix,
                                .number = is_inside ? UINT64_MAX : 0};
    for (const struct queue *q; (q = queue_behind(&e->st, &place)) != NULL;) {
        place = queue_place_of(q, range->target.n > 0);
        if (place.name.n < range->prefix.n ||
            (range->prefix.n > 0 && memcmp(place.name.p, range->prefix.p, range->prefix.n) != 0))
            return;
        struct queue_view v;
        view_brief(q, &v);
        v.dead_letters = queue_letter_count(&e->st, q);
        if (queue_is_seen(q) && !f(ctx, &v))
            return;
    }
}

/* The last turn of a queue stands for those before it. */
static bool turns_again(const struct engine *e, uint64_t n) {
    for (uint64_t later = n + 1; later < e->turned_count; later++)
        if (e->turned[later % BREAKERS_TURNED] == e->turned[n % BREAKERS_TURNED])
            return true;
    return false;
}

void engine_breakers_turned(const struct engine *e, uint64_t *seen,
                            void (*f)(void *ctx, const struct queue_view *q), void *ctx) {
    uint64_t n = *seen;
    if (e->turned_count - n > BREAKERS_TURNED)
        n = e->turned_count - BREAKERS_TURNED;
    for (; n < e->turned_count; n++) {
        const struct queue *q = queue_by_number(&e->st, e->turned[n % BREAKERS_TURNED]);
        if (!q || q->dropping || !q->name || turns_again(e, n))
            continue;
        struct queue_view v;
        view_brief(q, &v);
        f(ctx, &v);
    }
    *seen = e->turned_count;
}

/* -- waiting --------------------------------------------------------------------------------- */

enum err engine_watch(struct engine *e, int64_t now, struct span queue, struct queue **ret) {
    enum err r = need_queue(e, now, queue, LOG_USE_ACCEPT, ret);
    if (r != OK)
        return r;
    (*ret)->watchers++;
    if ((*ret)->ready > 0)
        queue_wake(&e->st, *ret);
    return OK;
}

void engine_unwatch(struct engine *e, struct queue *q) {
    (void)e;
    queue_unwatch(q);
}

struct queue *engine_watched(const struct engine *e, struct span queue) {
    struct queue *q = queue_by_name(&e->st, queue);
    return q && q->watchers > 0 ? q : NULL;
}

struct queue *engine_woken(struct engine *e) {
    return state_woken(&e->st);
}

struct watch_view engine_watch_view(const struct queue *q) {
    return (struct watch_view){.name = span_of(q->name, q->name_bytes),
                               .policy = &q->effective,
                               .backlog = q->ready + q->held - q->parked,
                               .arrivals = q->ledger.accepted + q->ledger.moved_in,
                               .is_over = queue_is_over(q),
                               .is_deleted = q->dropping || q->deleted_at != 0};
}

bool engine_queue_changed(struct engine *e, struct span *ret_queue, int64_t *ret_idle_expiry_ms) {
    struct queue_numbers *l = &e->st.topology.expires;
    while (l->count > 0) {
        struct queue *q = queue_by_number(&e->st, l->items[--l->count]);
        if (!q)
            continue;
        q->on_expires_list = false;
        if (q->dropping)
            continue;
        *ret_queue = span_of(q->name, q->name_bytes);
        *ret_idle_expiry_ms = q->effective.idle_expiry_ms;
        return true;
    }
    return false;
}
