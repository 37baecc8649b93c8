#include "engine/inspect/message_views.h"

#include "base/mem.h"
#include "engine/inspect/candidates.h"
#include "engine/inspect/letter_expiry.h"
#include "engine/inspect/masking.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/store/envelopes.h"
#include "engine/store/find.h"
#include "engine/store/letter_source.h"
#include "engine/store/lineage.h"
#include "engine/store/read.h"
#include "engine/store/shared_payloads.h"
#include "model/metadata/death_attributes.h"

#include <stdlib.h>

static void view_error(struct engine *e, const struct extra *x, struct message_view *v) {
    if (!x->error)
        return;
    struct record_event ev;
    size_t bytes;
    read_event(e, x->error, &e->story, &ev, &bytes);
    view_set_error(v, &ev);
}

/* Whoever rejects a message, or gives it back once too often, is named by the claim before that. */
static void view_holder(struct engine *e, const struct extra *x, struct message_view *v) {
    uint64_t at = x->error ? x->error : x->history;
    if (v->worker.n > 0 || !at)
        return;
    struct record_event end, claim;
    size_t bytes;
    read_event(e, at, &e->cause, &end, &bytes);
    if (!end.previous)
        return;
    if (x->error) /* a failure ends a claim; what only waited may have died of its time */
        claim = read_claim(e, at, &e->cause);
    else
        read_event(e, end.previous, &e->cause, &claim, &bytes);
    if (claim.event != EVENT_CLAIMED || claim.attempt != end.attempt)
        return;
    v->worker = claim.worker;
    if (v->worker_version.n == 0)
        v->worker_version = claim.worker_version;
}

/* True if the letter's last consumer only read it, in this dead-letter queue or an earlier one, or held it when it was withdrawn. */
static bool was_only_held(struct engine *e, const struct slot *s, const struct record_message *m) {
    const uint64_t history = slot_extra(&e->st, s)->history;
    struct record_event last = {0};
    struct buf storage = {.max = SIZE_MAX};
    size_t bytes;
    /* A discard and its undoing do not change where the letter was. */
    for (uint64_t at = history; at != 0 && read_event(e, at, &storage, &last, &bytes);)
        at = last.event == EVENT_DISCARDED || last.event == EVENT_UNDISCARDED ? last.previous : 0;
    buf_release(&storage);
    const size_t moves = m->trail.n / TRAIL_ENTRY_BYTES;
    const bool has_left_dlq = last.event == EVENT_DEAD_LETTERED && m->source.queue && moves > 1 &&
                              trail_queue(m->trail, moves - 1) != m->source.queue;
    /* A chain of dead-letter queues can end in the letter's owner. */
    const bool has_returned = m->source.queue == queue_at(&e->st, s->queue)->number;
    const uint32_t failed_attempt =
        has_returned ? slot_letter(&e->st, s)->deliveries_before : last_attempt(e, s);
    return last.event == EVENT_WITHDRAWN || has_left_dlq || s->deliveries > failed_attempt;
}

/* The version that counts and filters use. If there is none, a consumer that did not fail the letter must not supply one. */
static void view_version(struct engine *e, const struct slot *s, const struct letter *l,
                         const struct record_message *m, struct message_view *v) {
    const struct record_group *g = &group_at(&e->st, l->group)->image;
    const struct span listed = record_group_version_name(g, l->version);
    if (listed.n > 0)
        v->worker_version = listed;
    else if (g->version_count < GROUP_VERSIONS_STORED && v->worker_version.n > 0 &&
             was_only_held(e, s, m))
        v->worker_version = (struct span){0};
}

/* The newest line of a discarded letter's story says why. */
static enum discard_reason read_discard(struct engine *e, const struct extra *x) {
    struct record_event ev = {0};
    size_t bytes;
    if (x->history)
        read_event(e, x->history, &e->message, &ev, &bytes);
    int why = ev.event == EVENT_DISCARDED ? discard_reason_parse(ev.error_class) : -1;
    return why < 0 ? DISCARD_NONE : (enum discard_reason)why;
}

static void view_letter(const struct engine *e, const struct slot *s, const struct letter *l,
                        struct message_view *v) {
    const struct extra *x = slot_extra(&e->st, s);
    v->redrive_count = l->redrive_count;
    v->group_key = l->group ? group_at(&e->st, l->group)->image.key : 0;
    v->job = l->job;
    v->deliveries_before = l->deliveries_before;
    v->job_part = (enum job_part)l->job_part;
    v->edited_to = l->edited_to;
    v->is_outbound = x->is_outbound;
    v->kept_until = s->is_kept_copy ? kept_copy_expiry(&e->st, s) : 0;
    if (s->state == STATE_DEAD)
        v->lease_expires_at = letter_lease_of(&e->st, s).until;
    v->is_letter = slot_is_letter(s, l);
    v->source = slot_source(&e->st, s);
    if (l->dead_seq) {
        v->death.reason = (enum reason)x->reason;
        v->death.at = l->died_at;
    }
    if (!v->is_letter && s->state != STATE_DISCARDED)
        return;
    v->reason = (enum reason)x->reason;
    v->died_at = l->died_at;
    v->dead_seq = l->dead_seq;
    if (s->state == STATE_DISCARDED)
        v->dead_expires_at = x->next_at;
    else
        v->dead_expires_at = letter_expiry(&e->st, l);
}

/* The queue that the message last left for this reason, or NULL. */
static const struct queue *last_left(const struct engine *e, struct span trail,
                                     enum reason reason) {
    for (size_t i = trail.n / TRAIL_ENTRY_BYTES; i-- > 0;)
        if (trail.p[(i + 1) * TRAIL_ENTRY_BYTES - 1] == reason)
            return queue_by_number(&e->st, trail_queue(trail, i));
    return NULL;
}

/* In a chain of dead-letter queues, consumers are told of the last death, although the first queue owns the letter. */
static void view_death(const struct engine *e, const struct record_message *m,
                       struct message_view *v) {
    if (v->death.reason == REASON_NONE || (v->source.n == 0 && v->state == STATE_DEAD))
        return;
    const struct queue *last = last_left(e, m->trail, v->death.reason);
    bool is_chain = last && m->source.queue && last->number != m->source.queue;
    v->death.queue = is_chain          ? span_of(last->name, last->name_bytes)
                     : v->source.n > 0 ? v->source
                                       : v->origin;
    v->death.attempts = death_attempts(
        v->death.reason, is_chain ? last->effective.base.max_retries : v->source_max_retries,
        v->deliveries_before);
}

static uint32_t own_attempts(const struct engine *e, const struct message_view *v) {
    const struct queue *owner =
        v->death.reason == REASON_MAX_RETRIES || v->death.reason == REASON_LEASE_EXPIRED
            ? queue_by_name(&e->st, v->source.n > 0 ? v->source : v->queue)
            : NULL;
    uint32_t attempts = v->source_max_retries * (v->redrive_count + 1);
    return owner && owner->effective.rewinds && !owner->rules && attempts < v->deliveries ? attempts
                                                                                          : 0;
}

/* Parked is what stands behind a dead head of its key. */
static enum state state_of(const struct engine *e, const struct slot *s) {
    const struct line *l = s->state == STATE_PENDING && s->held ? line_of(&e->st, s) : NULL;
    return l && l->is_parked ? STATE_PARKED : (enum state)s->state;
}

void view_stored(struct engine *e, const struct slot *s, size_t payload_most,
                 struct message_view *ret) {
    const struct extra *x = slot_extra(&e->st, s);
    const struct queue *q = queue_at(&e->st, s->queue);
    enum discard_reason why = s->state == STATE_DISCARDED ? read_discard(e, x) : DISCARD_NONE;
    bool waits = is_unrouted(s, x),
         is_alive = s->state == STATE_PENDING || s->state == STATE_PROCESSING;
    const uint64_t limit = effective_delivery_limit(&q->effective, false);
    struct record_message m;
    read_message_but(e, s, payload_most, &e->message, &m);
    *ret = (struct message_view){
        .queue = span_of(q->name, q->name_bytes),
        .state = state_of(e, s),
        .retry_count = x->retry_count,
        .max_retries = (uint8_t)s->max_retries,
        .has_own_max_retries = s->has_own_max_retries,
        .priority = (uint8_t)s->priority,
        .deliveries = (uint32_t)s->deliveries,
        .sequence = slot_arrival(&e->st, s),
        .tries = tries_of(&e->st, s),
        .delivery_limit = limit < UINT32_MAX ? (uint32_t)limit : 0,
        .is_deferred = x->is_deferred,
        .lease_origin = current_lease_origin(e),
        .updated_at = (int64_t)s->updated_at,
        .attempt_max_ms = q->effective.attempt_max_ms,
        .source_priority = m.source.queue ? m.source.priority : (uint8_t)s->priority,
        .source_max_retries = m.source.queue ? m.source.max_retries : (uint8_t)s->max_retries,
        .source_has_own_max_retries =
            m.source.queue ? m.source.has_own_max_retries : s->has_own_max_retries,
        .source_ttl_ms = m.source.queue ? m.source.ttl_ms : m.ttl_ms,
        .expires_at = is_alive && !waits ? x->expires_at : 0,
        .first_failed_at = x->first_failed_at,
        .is_unroutable = waits || (x->is_unroutable && s->state == STATE_DEAD),
        .discard_reason = why,
        .is_held = s->held,
    };
    view_set_record(ret, &m);
    if (s->state == STATE_PENDING && x->is_retry && !x->is_deferred)
        ret->retry_after = x->next_at;
    else if (s->state == STATE_PENDING && s->aside && !x->is_deferred)
        ret->available_at = x->next_at;
    else if (s->state == STATE_PROCESSING)
        ret->lease_expires_at = x->next_at;
    const struct letter *l = slot_letter(&e->st, s);
    if (l) {
        view_letter(e, s, l, ret);
        candidates_view(e, ret);
        view_death(e, &m, ret);
        ret->death.own_attempts = own_attempts(e, ret);
    }
    view_error(e, x, ret);
    if (s->state != STATE_PROCESSING || ret->has_error) /* nobody gave it up yet */
        view_holder(e, x, ret);
    if (l && ret->is_letter)
        view_version(e, s, l, &m, ret);
}

void view_slot(struct engine *e, const struct slot *s, size_t payload_most,
               struct message_view *ret) {
    view_stored(e, s, payload_most, ret);
    ret->headers = view_headers(ret, &e->headers);
}

void engine_message_holder(struct engine *e, struct message_view *m) {
    uint32_t i = m->state == STATE_PROCESSING ? slot_find(&e->st, m->id) : 0;
    uint64_t at = i ? slot_extra(&e->st, slot_at(&e->st, i))->history : 0;
    /* the view has its texts in the other buffers */
    struct record_event claim = read_claim(e, at, &e->title);
    m->holder = claim.worker;
    m->holder_version = claim.worker_version;
}

static enum err find_anywhere(struct engine *e, uint64_t id, uint32_t *ret) {
    *ret = slot_find(&e->st, id);
    return !*ret || queue_at(&e->st, slot_at(&e->st, *ret)->queue)->dropping ? ERR_NO_MESSAGE : OK;
}

enum err engine_message(struct engine *e, struct span queue, uint64_t id,
                        struct message_view *ret) {
    uint32_t i;
    enum err r = find_message(e, queue, id, &i);
    if (r == OK)
        view_slot(e, slot_at(&e->st, i), SIZE_MAX, ret);
    return r == OK && ret->is_damaged ? ERR_CORRUPT : r;
}

enum err engine_letter(struct engine *e, uint64_t id, struct message_view *ret) {
    uint32_t i;
    enum err r = find_anywhere(e, id, &i);
    if (r == OK)
        view_slot(e, slot_at(&e->st, i), SIZE_MAX, ret);
    return r;
}

bool engine_letter_parks_key(const struct engine *e, uint64_t id) {
    const uint32_t i = slot_find(&e->st, id);
    if (!i)
        return false;
    const struct slot *s = slot_at(&e->st, i);
    const struct key_hold *hold = key_hold_of(&e->st, s);
    if (hold && hold->placeholder)
        return !hold->is_delayed;
    return s->state == STATE_DEAD && line_of(&e->st, s) != NULL;
}

enum err engine_letter_stored(struct engine *e, uint64_t id, struct message_view *ret) {
    uint32_t i;
    enum err r = find_anywhere(e, id, &i);
    if (r == OK)
        view_stored(e, slot_at(&e->st, i), SIZE_MAX, ret);
    return r;
}

enum err engine_message_in_parts(struct engine *e, struct span queue, uint64_t id,
                                 struct message_view *ret, struct log_part **ret_payload) {
    uint32_t i;
    enum err r = queue.n > 0 ? find_owned(e, queue, id, &i) : find_anywhere(e, id, &i);
    if (r != OK)
        return r;
    const struct slot *s = slot_at(&e->st, i);
    view_slot(e, s, LIMIT_PAYLOAD_AT_ONCE, ret);
    if (ret_payload)
        *ret_payload = ret->payload.n > LIMIT_PAYLOAD_AT_ONCE
                           ? log_part_new(e->log, payload_position(e, s), s->payload_bytes)
                           : NULL;
    return OK;
}

enum err engine_message_state(struct engine *e, struct span queue, uint64_t id, enum state *ret) {
    uint32_t i;
    enum err r = find_message(e, queue, id, &i);
    if (r == OK)
        *ret = state_of(e, slot_at(&e->st, i));
    return r;
}

unsigned engine_message_retries(struct engine *e, struct span queue, uint64_t id) {
    uint32_t i;
    return find_message(e, queue, id, &i) == OK
               ? slot_extra(&e->st, slot_at(&e->st, i))->retry_count
               : 0;
}

/* -- lists ----------------------------------------------------------------------------------- */

#define RUNS_MAX (LINES + SET_COUNT)

/* A list in order of arrival is a merge of runs that are: each set but the ready ones, and those once a
 * line. The runs are a heap: the one whose head came first is on top. */
struct run {
    uint32_t queue; /* place */
    enum set set;
    unsigned line;
    uint32_t head;    /* 0 = at its end */
    uint64_t arrival; /* of the head */
};

static uint64_t arrival_of(const struct engine *e, uint32_t slot) {
    return slot_arrival(&e->st, slot_at(&e->st, slot));
}

/* To its first one after that; false at its end. */
static bool run_go(const struct engine *e, struct run *r, uint64_t arrival) {
    uint32_t i = set_after(&e->st, queue_at(&e->st, r->queue), r->set, r->line, arrival);
    if (i && r->set == SET_READY && slot_line(slot_at(&e->st, i)) != r->line)
        i = 0;
    r->head = i;
    r->arrival = i ? arrival_of(e, i) : 0;
    return i != 0;
}

static void runs_sink(struct run *runs, size_t n, size_t at) {
    const struct run r = runs[at];
    for (size_t below; (below = 2 * at + 1) < n; at = below) {
        if (below + 1 < n && runs[below + 1].arrival < runs[below].arrival)
            below++;
        if (r.arrival <= runs[below].arrival)
            break;
        runs[at] = runs[below];
    }
    runs[at] = r;
}

#define STATE_WAITING (-2) /* all that is pending, parked or not */

static bool set_wanted(enum set set, const struct list *list) {
    const int state = list->state;
    if (list->kind != PENDING_ANY)
        return set == (list->kind == PENDING_READY  ? SET_READY
                       : list->kind == PENDING_HELD ? SET_HELD
                                                    : SET_WAITING);
    if (state == STATE_WAITING)
        return set == SET_READY || set == SET_WAITING || set == SET_HELD;
    static const int state_of[SET_COUNT] = {
        [SET_READY] = STATE_PENDING,         [SET_WAITING] = STATE_PENDING,
        [SET_PROCESSING] = STATE_PROCESSING, [SET_SUCCEEDED] = STATE_SUCCEEDED,
        [SET_KEPT] = STATE_SUCCEEDED,        [SET_DEAD] = STATE_DEAD,
        [SET_PARKED] = STATE_PARKED,         [SET_DISCARDED] = STATE_DISCARDED,
        [SET_HELD] = STATE_PENDING,          [SET_UNSENT] = STATE_PROCESSING,
        [SET_DEAD_ASIDE] = STATE_DEAD,       [SET_SENT] = STATE_SUCCEEDED,
    };
    return (state < 0 && set != SET_DISCARDED) || (set == SET_HELD && state == STATE_PARKED) ||
           state == state_of[set];
}

static size_t runs_begin(const struct engine *e, const struct queue *q, const struct list *list,
                         struct run runs[static RUNS_MAX]) {
    size_t n = 0;
    for (enum set set = 0; set < SET_COUNT; set++) {
        if (!set_wanted(set, list))
            continue;
        for (unsigned line = 0; line < (set == SET_READY ? LINES : 1); line++) {
            if (set == SET_READY) { /* most lines are empty */
                uint32_t i = set_after(&e->st, q, set, line, 0);
                if (!i)
                    break;
                line = slot_line(slot_at(&e->st, i));
            }
            runs[n] = (struct run){.queue = q->place, .set = set, .line = line};
            if (run_go(e, &runs[n], list->passed))
                n++;
        }
    }
    for (size_t i = n / 2; i-- > 0;)
        runs_sink(runs, n, i);
    return n;
}

/* The runs that contain the queue's dead letters, wherever they are stored. They live in e->heads. */
static struct run *letter_runs_begin(struct engine *e, const struct queue *q, uint64_t after,
                                     struct run scratch[static RUNS_MAX], size_t *ret_count) {
    static const int states[] = {STATE_DEAD, STATE_WAITING, STATE_PROCESSING};
    uint8_t *added = mem_alloc(e->st.queue_count + 1); /* by queue, one bit for each state */
    buf_clear(&e->heads);
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));) {
        const struct queue *storage = queue_at(&e->st, g->queue);
        const uint64_t counts[] = {g->dead.count, g->moved.count, g->in_flight};
        for (unsigned k = 0; k < sizeof states / sizeof states[0]; k++) {
            if (counts[k] == 0 || added[g->queue] & 1U << k || goes_with_queue(storage, k > 0))
                continue;
            added[g->queue] |= (uint8_t)(1U << k);
            const struct list part = {.state = states[k], .passed = after};
            buf_add(&e->heads, scratch, runs_begin(e, storage, &part, scratch) * sizeof *scratch);
        }
    }
    free(added);
    struct run *runs = (struct run *)(void *)e->heads.p;
    *ret_count = e->heads.n / sizeof *runs;
    for (size_t i = *ret_count / 2; i-- > 0;)
        runs_sink(runs, *ret_count, i);
    return runs;
}

static bool is_letter_of(const struct engine *e, const struct slot *s, const struct queue *q,
                         uint64_t fence) {
    const struct letter *l = slot_letter(&e->st, s);
    return l && l->group && l->dead_seq && !l->is_spare && (!fence || l->dead_seq <= fence) &&
           group_is_in(&e->st, group_at(&e->st, l->group), q);
}

/* The next of all runs, which then stand behind it; 0 = none. */
static uint32_t runs_next(const struct engine *e, struct run *runs, size_t *n) {
    if (*n == 0)
        return 0;
    uint32_t i = runs[0].head;
    if (!run_go(e, &runs[0], runs[0].arrival))
        runs[0] = runs[--*n];
    runs_sink(runs, *n, 0);
    return i;
}

/* Held ones are pending or parked. */
static bool is_listed(const struct engine *e, const struct slot *s, const struct list *list) {
    const int state = list->state;
    const struct extra *x = slot_extra(&e->st, s);
    if (list->kind == PENDING_DEFERRED)
        return x->is_deferred;
    if (list->kind == PENDING_RETRY || list->kind == PENDING_SCHEDULED)
        return !x->is_deferred && x->is_retry == (list->kind == PENDING_RETRY);
    return state < 0 || slot_set(s) != SET_HELD || (int)state_of(e, s) == state;
}

bool engine_list_some(struct engine *e, struct span queue, struct list *list, uint64_t *ids,
                      size_t *n) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return true;
    if (!list->passed) {
        uint32_t last = slot_find(&e->st, list->after);
        bool is_here = last && (list->with_moved || slot_at(&e->st, last)->queue == q->place);
        list->passed = is_here ? arrival_of(e, last) : list->after;
    }
    struct run own[RUNS_MAX], *runs = own;
    size_t run_count;
    if (list->with_moved)
        runs = letter_runs_begin(e, q, list->passed, own, &run_count);
    else
        run_count = runs_begin(e, q, list, own);
    for (uint32_t looked = 0; looked < LIMIT_LIST_LOOKS && list->limit > 0; looked++) {
        uint32_t i = runs_next(e, runs, &run_count);
        if (!i)
            return true;
        const struct slot *s = slot_at(&e->st, i);
        list->passed = slot_arrival(&e->st, s);
        if (list->with_moved ? !is_letter_of(e, s, q, list->fence) : !is_listed(e, s, list))
            continue;
        if (list->offset > 0) {
            list->offset--;
            continue;
        }
        ids[(*n)++] = s->id;
        list->limit--;
    }
    return list->limit == 0;
}

void engine_list(struct engine *e, struct span queue, const struct list *list, uint64_t *ret_ids,
                 size_t *ret_n) {
    struct list rest = *list;
    *ret_n = 0;
    while (!engine_list_some(e, queue, &rest, ret_ids, ret_n))
        continue;
}

size_t list_waiting(const struct engine *e, const struct queue *q, uint64_t after,
                    uint64_t *ret_ids, size_t most) {
    struct run runs[RUNS_MAX];
    const struct list list = {.state = STATE_WAITING, .passed = after};
    size_t n = runs_begin(e, q, &list, runs), count = 0;
    uint32_t i;
    while (count < most && (i = runs_next(e, runs, &n)))
        ret_ids[count++] = slot_at(&e->st, i)->id;
    return count;
}
