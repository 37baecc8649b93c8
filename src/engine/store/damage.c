#include "engine/store/damage.h"

#include "base/logging.h"
#include "base/mem.h"
#include "engine/damage.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/shared_payloads.h"
#include "engine/store/space.h"
#include "engine/store/transition.h"
#include "log/log_damage.h"

#include <stdlib.h>

#define EVENT_ERROR "this entry is unreadable" /* short enough for LINE_ROOM in story.c */

struct damage_state {
    struct buf suspects;  /* ids */
    struct buf postponed; /* ids of suspects that are in use; each occurs once */
    struct buf scratch;
    uint64_t generation;           /* of the log's damage table when the last sweep began */
    uint32_t sweep_next;           /* the next slot; 0 = no sweep is running */
    int64_t grace_ms, grace_until; /* engine_set_repair_grace; the latter is 0 once it is over */
};

static struct damage_state *state_of(struct engine *e) {
    if (e->damage == NULL) {
        e->damage = mem_alloc(sizeof *e->damage);
        buf_init(&e->damage->suspects, SIZE_MAX);
        buf_init(&e->damage->postponed, SIZE_MAX);
        buf_init(&e->damage->scratch, SIZE_MAX);
    }
    return e->damage;
}

void damage_release(struct engine *e) {
    if (e->damage == NULL)
        return;
    buf_release(&e->damage->suspects);
    buf_release(&e->damage->postponed);
    buf_release(&e->damage->scratch);
    free(e->damage);
}

/* -- placeholders ---------------------------------------------------------------------------- */

static struct hash128 idempotency_hash_of(const struct engine_state *st, const struct slot *s) {
    for (uint32_t i = 1; i <= st->key_count; i++)
        if (st->keys[i].id == s->id)
            return st->keys[i].hash;
    return (struct hash128){0};
}

/* The creation time, the time to live and the lineage are only in the record. */
static struct record_message message_from_memory(const struct engine_state *st,
                                                 const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    struct record_message m = {
        .id = s->id,
        .queue = queue_at(st, s->queue)->number,
        .image = slot_image(st, s),
        .created_at = (int64_t)s->updated_at,
        .idempotency_until = idempotency_until(x),
        .shared_payload = s->is_shared ? slot_shared_payload(st, s)->number : 0,
    };
    if (m.idempotency_until)
        m.idempotency_hash = idempotency_hash_of(st, s);
    if (s->crowd)
        m.crowd_key = st->crowds[s->by_hand ? slot_line_place(st, s)->crowd : x->line].key;
    const struct key_hold *hold = m.image.has_letter ? key_hold_of(st, s) : NULL;
    if (hold != NULL)
        m.source = (struct source_image){.queue = hold->queue,
                                         .order_key = hold->key,
                                         .order_rank = hold->rank,
                                         .max_retries = (uint8_t)s->max_retries,
                                         .has_own_max_retries = s->has_own_max_retries,
                                         .priority = s->priority};
    return m;
}

void message_placeholder(struct engine *e, const struct slot *s, struct span meta, struct span data,
                         struct record_message *ret) {
    if (meta.p == NULL || record_message_get(meta, span_of(NULL, data.n), ret) != OK ||
        ret->id != s->id)
        *ret = message_from_memory(&e->st, s);
    ret->provenance = ret->trail = ret->origin = ret->headers = ret->key = ret->envelope =
        ret->payload = (struct span){0};
    if (!ret->damaged_at)
        ret->damaged_at = slot_position(s);
}

void event_placeholder(const struct log_record *damaged, struct record_event *ret,
                       size_t *ret_bytes) {
    struct record_event known;
    if (damaged->meta.p == NULL || event_of_record(damaged, &known, ret_bytes) != OK)
        known = (struct record_event){.event = EVENT_FAILED};
    *ret = (struct record_event){.event = known.event,
                                 .attempt = known.attempt,
                                 .at = known.at,
                                 .next_at = known.next_at,
                                 .previous = known.previous,
                                 .error_class = span_str(DAMAGE_CLASS),
                                 .error = span_str(EVENT_ERROR)};
    *ret_bytes = state_bytes(&(struct record_state){.event = *ret});
}

/* -- checking -------------------------------------------------------------------------------- */

uint64_t message_damaged_at(struct engine *e, const struct slot *s) {
    const struct shared_payload *p = slot_shared_payload(&e->st, s);
    bool is_readable = log_record_verify(e->log, slot_position(s), slot_record_bytes(s)) &&
                       (!p || log_record_verify(e->log, p->position, p->record_bytes));
    if (is_readable && s->payload_bytes > 0 && !(p && payload_may_be_lost(p)))
        return 0;
    struct record_message m; /* it may be a stored placeholder, and an error may not last */
    struct buf storage = {.max = SIZE_MAX};
    read_message_head(e, s, &storage, &m);
    buf_release(&storage);
    bool is_conclusive = m.damaged_at || is_readable || s->payload_bytes <= LIMIT_PAYLOAD_AT_ONCE;
    return is_conclusive ? m.damaged_at : slot_position(s);
}

bool message_is_intact(struct engine *e, const struct slot *s) {
    bool is_intact = message_damaged_at(e, s) == 0;
    if (!is_intact)
        damage_suspect(e, s);
    return is_intact;
}

bool message_is_deliverable(struct engine *e, const struct slot *s) {
    const struct extra *x = slot_extra(&e->st, s);
    struct record_event event;
    size_t bytes;
    return message_damaged_at(e, s) == 0 &&
           (!x->history || read_event(e, x->history, &e->story, &event, &bytes)) &&
           (!x->error || x->error == x->history ||
            read_event(e, x->error, &e->story, &event, &bytes));
}

/* Stops at the event that set the message aside: earlier damage has been dealt with. */
static bool history_is_intact(struct engine *e, const struct slot *s) {
    struct record_event event;
    size_t bytes;
    for (uint64_t at = slot_extra(&e->st, s)->history; at; at = event.previous) {
        read_event(e, at, &state_of(e)->scratch, &event, &bytes);
        if (span_equal_str(event.error_class, DAMAGE_CLASS))
            return !span_equal_str(event.error, EVENT_ERROR);
    }
    return true;
}

static bool is_damage_group(const struct group *g) {
    return g != NULL && g->image.reason == REASON_UNROUTABLE &&
           span_equal_str(g->image.error_class, DAMAGE_CLASS);
}

static const struct group *group_of(const struct engine *e, const struct slot *s) {
    return s->state == STATE_DEAD ? group_at(&e->st, slot_letter(&e->st, s)->group) : NULL;
}

bool message_is_set_aside(const struct engine *e, const struct slot *s) {
    return is_damage_group(group_of(e, s));
}

/* -- suspects -------------------------------------------------------------------------------- */

static bool may_need_setting_aside(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (q->dropping || q->effective.archive.is_set) /* a seek's copy is set aside instead */
        return false;
    const struct group *g = group_of(e, s);
    if (g == NULL)
        return s->state == STATE_PENDING || s->state == STATE_PROCESSING;
    /* Without room for a new cause, the letter went to the group for all others. */
    bool is_in_overflow = slot_extra(&e->st, s)->reason == REASON_UNROUTABLE &&
                          span_equal_str(g->image.title, OTHER_CAUSES_TITLE);
    return !is_damage_group(g) && !is_in_overflow && !slot_letter(&e->st, s)->edited_to;
}

/* A consumer that holds the message has an intact copy, and a job decides about its own letters. */
static bool must_wait(const struct engine *e, const struct slot *s) {
    if (s->state == STATE_PROCESSING || !log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM))
        return true;
    return s->state == STATE_DEAD &&
           (letter_lease_of(&e->st, s).token || slot_job_part(e, s) == JOB_PART_REMAINING);
}

static uint64_t *ids_of(const struct buf *ids) {
    return (uint64_t *)(void *)ids->p;
}

static void add_once(struct buf *ids, uint64_t id) {
    for (size_t i = ids->n / sizeof id; i-- > 0;)
        if (ids_of(ids)[i] == id)
            return;
    buf_add(ids, &id, sizeof id);
}

void damage_suspect(struct engine *e, const struct slot *s) {
    if (may_need_setting_aside(e, s))
        add_once(&state_of(e)->suspects, s->id);
}

void damage_suspect_again(struct engine *e, const struct slot *s) {
    add_once(&state_of(e)->suspects, s->id);
}

void damage_suspect_sharers(struct engine *e, uint64_t number) {
    for (uint32_t i = 1; i <= e->st.slot_count; i++) {
        const struct slot *s = slot_at(&e->st, i);
        if (s->is_shared && slot_find(&e->st, s->id) == i &&
            slot_shared_payload(&e->st, s)->number == number)
            damage_suspect(e, s);
    }
}

/* Marks the messages that have a record in a damaged range. Events lie between a message's record and its newest event. */
static void sweep(struct engine *e, struct damage_state *d) {
    for (struct time_budget budget = engine_budget(e); d->sweep_next <= e->st.slot_count;
         d->sweep_next++) {
        if (!budget_take(&budget, COST_VISIT))
            return;
        const struct slot *s = slot_at(&e->st, d->sweep_next);
        if (slot_find(&e->st, s->id) != d->sweep_next || !may_need_setting_aside(e, s))
            continue;
        const struct shared_payload *p = slot_shared_payload(&e->st, s);
        uint64_t position = slot_position(s), newest = slot_extra(&e->st, s)->history;
        if (log_damage_overlaps(e->log, position, slot_record_bytes(s)) ||
            (p && log_damage_overlaps(e->log, p->position, p->record_bytes))) {
            budget_charge(&budget, COST_READ);
            damage_suspect(e, s);
        } else if (newest && log_damage_overlaps(e->log, position, newest - position + 1)) {
            if (!message_may_read(e, s, PREFETCH_HISTORY, &budget))
                return;
            if (!history_is_intact(e, s))
                damage_suspect(e, s);
        }
    }
    d->sweep_next = 0;
}

static void resume_postponed(struct engine *e, struct damage_state *d) {
    size_t kept = 0;
    for (size_t i = 0; i < d->postponed.n / sizeof(uint64_t); i++) {
        uint32_t slot = slot_find(&e->st, ids_of(&d->postponed)[i]);
        if (slot && must_wait(e, slot_at(&e->st, slot)))
            ids_of(&d->postponed)[kept++] = ids_of(&d->postponed)[i];
        else if (slot)
            damage_suspect(e, slot_at(&e->st, slot));
    }
    d->postponed.n = kept * sizeof(uint64_t);
}

bool damage_begin_step(struct engine *e, int64_t now) {
    uint64_t generation = log_damage_generation(e->log);
    if ((generation == 0 && e->damage == NULL) || is_disk_behind(e))
        return false;
    struct damage_state *d = state_of(e);
    resume_postponed(e, d);
    if (d->sweep_next == 0 && d->generation != generation) {
        d->generation = generation;
        d->sweep_next = 1;
        log_damage_forget(e->log, 0, 0); /* only cached reads, which could hide the damage */
        d->grace_until = now + d->grace_ms;
    }
    if (now >= d->grace_until)
        d->grace_until = 0;
    if (d->sweep_next > 0)
        sweep(e, d);
    return true;
}

uint32_t damage_next_confirmed(struct engine *e, struct time_budget *budget) {
    struct damage_state *d = e->damage;
    while (d->suspects.n > 0) {
        const uint64_t id = ids_of(&d->suspects)[d->suspects.n / sizeof id - 1];
        if (!budget_take(budget, COST_READ) || !engine_prefetch(e, &id, 1, PREFETCH_ALL))
            break;
        d->suspects.n -= sizeof id;
        const uint32_t slot = slot_find(&e->st, id);
        const struct slot *s = slot ? slot_at(&e->st, slot) : NULL;
        if (s == NULL || !may_need_setting_aside(e, s))
            continue;
        if (must_wait(e, s))
            add_once(&d->postponed, id);
        else if (message_damaged_at(e, s) || !history_is_intact(e, s))
            return slot;
    }
    return 0;
}

bool damage_has_work(const struct engine *e) {
    const struct damage_state *d = e->damage;
    return d->sweep_next > 0 || d->suspects.n > 0 || d->generation != log_damage_generation(e->log);
}

/* -- listing --------------------------------------------------------------------------------- */

uint64_t engine_damaged_count(const struct engine *e) {
    uint64_t count = 0;
    for (uint32_t i = 1; i <= e->st.group_count; i++)
        count += is_damage_group(group_at(&e->st, i)) ? group_at(&e->st, i)->dead.count : 0;
    return count;
}

bool engine_has_damage_between(const struct engine *e, int64_t from, int64_t until) {
    for (uint32_t i = 1; i <= e->st.group_count; i++) {
        const struct group *g = group_at(&e->st, i);
        if (!is_damage_group(g))
            continue;
        const uint32_t first = letters_above(&e->st, &g->dead, (struct letter_place){from, 0});
        if (first && letter_at(&e->st, first)->died_at <= until)
            return true;
    }
    return false;
}

bool engine_damage_is_pending(const struct engine *e, uint64_t key, bool is_payload,
                              uint64_t position) {
    if (!is_payload) {
        const uint32_t slot = slot_find(&e->st, key);
        return slot && slot_position(slot_at(&e->st, slot)) == position &&
               may_need_setting_aside(e, slot_at(&e->st, slot));
    }
    const struct shared_payload *p = payload_by_number(&e->st.payloads, key);
    for (uint32_t i = 1; p != NULL && p->position == position && i <= e->st.slot_count; i++) {
        const struct slot *s = slot_at(&e->st, i);
        if (s->is_shared && slot_find(&e->st, s->id) == i && slot_shared_payload(&e->st, s) == p &&
            may_need_setting_aside(e, s))
            return true;
    }
    return false;
}

static struct damaged_message describe(struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    struct damaged_message m = {.id = s->id,
                                .queue = span_of(q->name, q->name_bytes),
                                .position = message_damaged_at(e, s)};
    if (m.position && s->is_shared) {
        struct record_message own;
        read_message_to_rewrite(e, s, &e->message, &own);
        m.shared_payload = own.damaged_at ? 0 : own.shared_payload;
    }
    return m;
}

void engine_damaged_messages(struct engine *e, void (*f)(void *ctx, const struct damaged_message *),
                             void *ctx) {
    for (uint32_t i = 1; i <= e->st.group_count; i++) {
        const struct group *g = group_at(&e->st, i);
        struct letter_place after = {INT64_MIN, 0};
        for (uint32_t k; is_damage_group(g) && (k = letters_above(&e->st, &g->dead, after));) {
            const struct letter *l = letter_at(&e->st, k);
            after = (struct letter_place){l->died_at, l->dead_seq};
            if (!message_prefetch_in_order(e, slot_at(&e->st, l->slot), PREFETCH_ALL))
                return;
            const struct damaged_message m = describe(e, slot_at(&e->st, l->slot));
            f(ctx, &m);
        }
    }
}

void engine_set_repair_grace(struct engine *e, int64_t grace_ms) {
    state_of(e)->grace_ms = grace_ms;
}

bool damage_awaits_repair(struct engine *e) {
    const struct damage_state *d = e->damage;
    if (d == NULL || d->grace_ms == 0)
        return false;
    return log_damage_list(e->log, NULL, 0) > 0 && !space_is_urgent(e) &&
           (d->grace_until != 0 || d->generation != log_damage_generation(e->log));
}
