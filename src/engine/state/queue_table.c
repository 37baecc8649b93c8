#include "engine/state/queue_table.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "engine/state/retention_start.h"
#include "engine/state/schedule_pauses.h"
#include "engine/state/state.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/push_policy.h"
#include "protection/protection.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct queue *queue_at(const struct engine_state *st, uint32_t place) {
    return st->queues[place];
}

struct queue *queue_by_number(const struct engine_state *st, uint64_t number) {
    uint32_t i = hash_index_first(&st->queues_by_number, number);
    while (i && queue_at(st, i)->number != number)
        i = queue_at(st, i)->next_by_number;
    return i ? queue_at(st, i) : NULL;
}

struct queue *queue_by_name(const struct engine_state *st, struct span name) {
    uint32_t i = hash_index_first(&st->queues_by_name, hash64(name, st->hash_seed));
    for (; i; i = queue_at(st, i)->next_by_name) {
        struct queue *q = queue_at(st, i);
        if (span_equal(span_of(q->name, q->name_bytes), name))
            return q;
    }
    return NULL;
}

struct queue *queue_in_use(const struct engine_state *st, struct span name) {
    struct queue *q = queue_by_name(st, name);
    return q && !q->deleted_at ? q : NULL;
}

static uint32_t place_new(struct engine_state *st) {
    if (st->free_place_count)
        return st->free_places[--st->free_place_count];
    uint32_t place = ++st->queue_count;
    assert(place < TIMER_OF_QUEUE);
    if (place >= st->queue_cap) {
        st->queue_cap = st->queue_cap ? st->queue_cap * 2 : 64;
        st->queues = mem_grow(st->queues, st->queue_cap * sizeof *st->queues);
    }
    return place;
}

/* Numbers grow with creation; when the log is read they may come in any order. */
static void link_by_age(struct engine_state *st, struct queue *q) {
    uint32_t older = st->newest_queue;
    while (older && queue_at(st, older)->number > q->number)
        older = queue_at(st, older)->older;
    q->older = older;
    q->newer = older ? queue_at(st, older)->newer : st->oldest_queue;
    if (q->older)
        queue_at(st, q->older)->newer = q->place;
    else
        st->oldest_queue = q->place;
    if (q->newer)
        queue_at(st, q->newer)->older = q->place;
    else
        st->newest_queue = q->place;
}

static void unlink_by_age(struct engine_state *st, const struct queue *q) {
    if (q->older)
        queue_at(st, q->older)->newer = q->newer;
    else
        st->oldest_queue = q->newer;
    if (q->newer)
        queue_at(st, q->newer)->older = q->older;
    else
        st->newest_queue = q->older;
}

struct queue *queue_new(struct engine_state *st, uint64_t number) {
    struct queue *q = mem_alloc(sizeof *q);
    q->place = place_new(st);
    st->queues[q->place] = q;
    q->number = number;
    q->effective.base = policy_default();
    q->effective.defaults = &st->defaults;
    effective_policy_reset(&q->effective);
    q->trim_at = q->trim_next_at = q->dead_trim_at = q->schedules_due_at = TIME_NEVER;
    hash_index_add(&st->queues_by_number, q->place);
    link_by_age(st, q);
    st->live_queues++;
    q->memory_total = &st->queue_memory;
    return q;
}

struct queue *queue_of_record(struct engine_state *st, uint64_t number) {
    struct queue *q = queue_by_number(st, number);
    return q ? q : queue_new(st, number);
}

void queue_set_name(struct engine_state *st, struct queue *q, struct span name) {
    assert(!q->name);
    q->name = mem_alloc(name.n + 1);
    memcpy(q->name, name.p, name.n);
    q->name_bytes = name.n;
    st->topology.has_new_routes = true; /* the default exchange leads to it */
    if (!q->dropping)
        hash_index_add(&st->queues_by_name, q->place);
}

void queue_take_texts(struct queue *q, const struct record_queue *r) {
    struct span spans[QUEUE_SPANS];
    struct record_queue current = *r;
    struct buf storage = {.max = SIZE_MAX};
    if (r->legacy_retention_start.dead_seq != 0)
        retention_start_set(&current, retention_start_get(r), &storage);
    record_queue_spans(&current, spans);
    bool has_new_rules = !span_equal(q->effective.texts.rules, r->texts.rules);
    if (!span_equal(q->effective.texts.allow_from, r->texts.allow_from)) {
        json_free(q->allow_from);
        q->allow_from = json_parse_stored(r->texts.allow_from);
    }
    bool has_new_extensions = !span_equal(q->effective.texts.extensions, r->texts.extensions);
    char *memory =
        spans_bytes(spans, QUEUE_SPANS) || q->texts_memory ? spans_keep(spans, QUEUE_SPANS) : NULL;
    buf_release(&storage);
    free(q->texts_memory); /* r may point into the old ones */
    q->texts_memory = memory;
    q->effective.texts = policy_texts_of(spans);
    q->breaker_cause = spans[POLICY_TEXTS];
    q->extras = spans[POLICY_TEXTS + 4];
    q->alert_state = spans[POLICY_TEXTS + 6];
    q->effective.texts.extensions = spans[POLICY_TEXTS + 5];
    struct record_queue_amqp declaration = r->amqp;
    declaration.arguments = spans[POLICY_TEXTS + 1];
    declaration.settings.dlx = spans[POLICY_TEXTS + 2];
    declaration.settings.dlrk = spans[POLICY_TEXTS + 3];
    queue_set_declaration(q, &declaration);
    if (has_new_extensions) {
        json_free(q->extensions);
        q->extensions = json_parse_stored(q->effective.texts.extensions);
        q->effective.is_push = json_get(q->extensions, "push") != NULL;
        q->effective.is_external = push_is_external(json_get(q->extensions, "push"));
        if (q->schedules != NULL || json_get(q->extensions, "schedules") != NULL)
            q->schedules_due_at = INT64_MIN;
    }
    schedule_pauses_update(q);
    q->unseen_failures = unseen_state_read(q->alert_state);
    q->moved_trim_at =
        policy_expires_moved(q->extensions) && r->policy.keep_dead_ms ? INT64_MIN : 0;
    if (!has_new_rules)
        return;
    rules_free(q->rules);
    q->rules = rules_new(q->effective.texts.rules);
}

void queue_lose_name(struct engine_state *st, struct queue *q) {
    hash_index_remove(&st->queues_by_name, q->place);
    queue_wake(st, q);
}

static void queue_destroy(struct queue *q) {
    free(q->name);
    free(q->pause_texts);
    parked_keys_release(q);
    key_table_release(q);
    timers_release(&q->key_expiry);
    free(q->claimers);
    free(q->texts_memory);
    rules_free(q->rules);
    if (q->guard) {
        protection_free(q->guard->protection);
        free(q->guard->breaker);
        evidence_release(&q->guard->health);
    }
    free(q->guard);
    objective_state_release(&q->objective_state);
    schedule_pauses_release(q);
    json_free(q->extensions);
    json_free(q->allow_from);
    queue_release_declaration(q);
    free(q);
}

void queue_remove(struct engine_state *st, struct queue *q) {
    queue_unpark_all(st, q);
    key_table_clear(st, q);
    queue_remove_schedules(st, q);
    queue_keep_unseen(st, q);
    queue_leave_order(st, q);
    keys_leave(st, q);
    while (q->first_retry_cause)
        retry_cause_free(st, q->first_retry_cause);
    timers_clear(&st->timers, TIMER_OF_QUEUE | q->place);
    hash_index_remove(&st->queues_by_number, q->place);
    if (q->parked_keys)
        key_holds_update(st);
    if (q->name && !q->dropping)
        hash_index_remove(&st->queues_by_name, q->place);
    unlink_by_age(st, q);
    st->live_queues--;
    st->letters_version++;
    queue_memory_remove(q);
    st->live_bytes -= q->image_bytes;
    st->queues[q->place] = NULL;
    if (st->free_place_count == st->free_place_cap) {
        st->free_place_cap = st->free_place_cap ? st->free_place_cap * 2 : 64;
        st->free_places = mem_grow(st->free_places, st->free_place_cap * sizeof *st->free_places);
    }
    st->free_places[st->free_place_count++] = q->place;
    q->place = 0;
    if (q->watchers == 0 && !q->on_woken_list)
        queue_destroy(q);
}

/* -- waiting consumers ----------------------------------------------------------------------- */

static bool is_at_processing_limit(const struct queue *q) {
    return q->effective.base.processing_max &&
           q->count[STATE_PROCESSING] >= q->effective.base.processing_max;
}

void queue_wake(struct engine_state *st, struct queue *q) {
    if (q->effective.forward_to.n > 0)
        queue_note_forwarding(st, q);
    bool is_paused = q->paused_at && q->ready_in[LANE_BEHIND] == 0; /* a sample may bypass it */
    bool is_shut =
        (is_paused || q->breaker == BREAKER_OPEN || is_at_processing_limit(q)) && !q->dropping;
    if (q->watchers == 0 || q->on_woken_list || is_shut)
        return;
    q->on_woken_list = true;
    q->next_woken = NULL;
    if (st->woken_last)
        st->woken_last->next_woken = q;
    else
        st->woken_first = q;
    st->woken_last = q;
}

static struct queue *woken_pop(struct engine_state *st) {
    struct queue *q = st->woken_first;
    st->woken_first = q->next_woken;
    if (!st->woken_first)
        st->woken_last = NULL;
    q->on_woken_list = false;
    return q;
}

struct queue *state_woken(struct engine_state *st) {
    while (st->woken_first) {
        struct queue *q = woken_pop(st);
        if (q->watchers > 0)
            return q;
        if (q->place == 0)
            queue_destroy(q);
    }
    return NULL;
}

void queue_unwatch(struct queue *q) {
    assert(q->watchers > 0);
    q->watchers--;
    if (q->watchers == 0 && q->place == 0 && !q->on_woken_list)
        queue_destroy(q);
}

void queues_release(struct engine_state *st) {
    while (st->woken_first) {
        struct queue *q = woken_pop(st);
        if (q->place == 0)
            queue_destroy(q);
    }
    for (uint32_t i = st->oldest_queue; i;) {
        struct queue *q = queue_at(st, i);
        i = q->newer;
        queue_destroy(q);
    }
    free(st->queues);
    free(st->free_places);
}

struct record_queue queue_image(const struct queue *q) {
    struct record_queue r = {
        .queue = q->number,
        .dropping = q->dropping,
        .created_at = q->created_at,
        .deleted_at = q->deleted_at,
        .name = span_of(q->name, q->name_bytes),
        .policy = q->effective.base,
        .backlog_change = q->backlog_change,
        .ledger = q->ledger,
        .deliveries = q->deliveries,
        .failures = q->failures,
        .redriven = q->redriven,
        .redriven_succeeded = q->redriven_succeeded,
        .redriven_died = q->redriven_died,
        .texts = q->effective.texts,
        .extras = q->extras,
        .alert_state = q->alert_state,
        .breaker = q->breaker,
        .breaker_at = q->breaker_at,
        .breaker_until = q->breaker_until,
        .breaker_opened = q->breaker_opened,
        .breaker_cause = q->breaker_cause,
        .alone_claims = q->alone_claims,
        .paused_at = q->paused_at,
        .paused_by = span_of(q->pause_texts, q->paused_by_bytes),
        .pause_reason = span_of(q->pause_texts + q->paused_by_bytes, q->pause_reason_bytes),
    };
    memcpy(r.deaths_by, q->deaths_by, sizeof r.deaths_by);
    r.amqp = queue_declaration(q);
    r.has_amqp = r.amqp.is_declared || r.amqp.was_temporary || r.amqp.expired || r.amqp.max_length;
    return r;
}

uint64_t queue_kept(const struct queue *q) {
    return queue_dead(q) + q->resent;
}

uint64_t queue_dead(const struct queue *q) {
    return q->count[STATE_DEAD] + q->unrouted;
}

uint64_t queue_undead(const struct queue *q) {
    return q->count[STATE_PENDING] - q->unrouted + q->count[STATE_PROCESSING] +
           q->count[STATE_PARKED];
}

uint64_t queue_rest(const struct queue *q) {
    return queue_undead(q) + q->count[STATE_SUCCEEDED];
}

bool queue_is_emptying(const struct queue *q) {
    return q->dropping || (q->deleted_at &&
                           (queue_rest(q) > 0 || (queue_dead(q) + q->count[STATE_DISCARDED] == 0 &&
                                                  !policy_extension(q->extensions, "mask"))));
}

bool goes_with_queue(const struct queue *q, bool is_moved) {
    return q->dropping || (is_moved && q->deleted_at);
}

bool queue_has_worker(const struct queue *q, int64_t now) {
    const bool was_seen = q->claimed_at && now - q->claimed_at <= LIMIT_WORKER_SEEN_MS;
    return was_seen || q->watchers > 0 || q->count[STATE_PROCESSING] > 0;
}

bool queue_admits(const struct queue *q, struct span from) {
    for (size_t i = 0; i < json_count(q->allow_from); i++)
        if (span_equal(json_string(json_at(q->allow_from, i)), from))
            return true;
    return q->allow_from == NULL;
}

const struct json *queue_error_mapping(const struct queue *q) {
    return q && q->effective.is_error_queue ? policy_extension(q->extensions, "error_mapping")
                                            : NULL;
}
