#include "engine/delivery/dead_letters/target.h"

#include "engine/delivery/arrival.h"
#include "engine/delivery/held_back.h"
#include "engine/delivery/successor.h"
#include "engine/inspect/causes/groups.h"
#include "engine/inspect/mask_scope.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/dead_letter_route.h"
#include "engine/inspect/routing/redrive_mark.h"
#include "engine/inspect/routing/role.h"
#include "engine/inspect/routing/trail.h"
#include "engine/memory.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/shared_payloads.h"
#include "engine/store/space.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "model/metadata/envelope.h"
#include "model/metadata/properties.h"

#include <assert.h>

/* Whoever waits there, and was not offered yet what came last, comes before the limit of its length. */
static bool takes_letters(const struct queue *q, size_t payload_bytes) {
    return intake_of(q, 1, payload_bytes) == INTAKE_TAKES ||
           (q->on_woken_list && queue_fits(q, 1, payload_bytes));
}

/* Without those that are full and refuse what comes: there a letter would be one too many. */
static bool leave_full_out(struct target *t, size_t payload_bytes, struct queue **routes) {
    /* A retry that holds its key is always taken back: the messages that wait for it may fill the queue. */
    const struct record_message *m = &t->message;
    const uint64_t held_in = m->source.order_rank && !m->image.letter.died_at ? m->source.queue : 0;
    size_t n = 0;
    for (size_t i = 0; i < t->count; i++)
        if (routes[i]->number == held_in || takes_letters(routes[i], payload_bytes))
            routes[n++] = routes[i];
    t->count = n;
    return n > 0;
}

#define SHORT_BACKLOG 100

static bool has_short_backlogs(const struct target *t) {
    for (size_t i = 0; i < t->count; i++) {
        const struct queue *q = t->queues[i];
        if (q->count[STATE_PENDING] + q->count[STATE_PROCESSING] >= SHORT_BACKLOG)
            return false;
    }
    return true;
}

/* Targets with a short backlog are served past the usual limits. Otherwise the letters that fill the memory or
 * the disk could never reach the consumers that free it. */
static bool has_room_to_move(const struct engine *e, const struct target *t, size_t copy_bytes) {
    if (t->count > 1 && engine_memory_is_full(e) && !has_short_backlogs(t))
        return false;
    return space_allows_move(e, t->bytes, copy_bytes) ||
           (t->is_resumed && has_short_backlogs(t) && space_allows_deferred_move(e, t->bytes));
}

void target_begin(struct target *t) {
    *t = (struct target){0};
    buf_init(&t->carry.lines, SIZE_MAX);
}

/* The queue's own policy has one. */
static bool find_by_policy(struct engine *e, const struct queue *q, enum reason reason,
                           struct target *t) {
    struct record_message *m = &t->message;
    t->one = target_of_policy(e, q, reason, m->trail);
    if (!t->one)
        return false;
    if (!trail_add(m->trail, q->number, reason, t->trail, &m->trail.n)) {
        t->one = NULL;
        return false;
    }
    m->trail.p = t->trail;
    t->queues = &t->one;
    t->count = 1;
    return true;
}

/* What its publisher asked for: the queue it dies in may not have priorities. */
static void note_priority(const struct envelope *v, struct target *t) {
    struct properties p;
    if (v->properties.n > 0 && properties_read(v->properties, &p) && p.has & PROPERTY_PRIORITY)
        t->priority = p.priority;
}

/* Finds the queues through the dead-letter exchange of `q`. False if it leads to none. */
static bool dead_letter_find(struct engine *e, const struct queue *q, int64_t now,
                             const struct death_info *death, struct target *t) {
    struct record_message *m = &t->message;
    struct routes *r = e->routed;
    struct envelope v;
    enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK); /* its record's checksum held */
    note_priority(&v, t);
    dead_letter_route(e, q, now, death, m, &v, r);
    t->by_exchange = true;
    t->is_unroutable = r->n == 0;
    if (r->n == 0)
        return false;
    t->queues = r->queues;
    t->count = r->n;
    buf_clear(&e->onward);
    envelope_pack(&e->onward, &v);
    m->envelope = buf_span(&e->onward);
    /* So that it is seen to have been here by a queue that has a target of its own. */
    if (trail_extend(e, m->trail, q->number, death->reason, t->trail, &m->trail.n))
        m->trail.p = t->trail;
    return true;
}

/* A retry loop through a delay queue is a forbidden cycle unless it has a rejection. True for a message that `protect` kept from its
 * rejection until it expired or overflowed, if the route is such a loop. */
static bool has_missed_rejection(struct engine *e, const struct slot *s, int64_t now,
                                 struct death_info death, const struct target *t) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if ((death.reason != REASON_EXPIRED && death.reason != REASON_MAX_LENGTH) || q->guard == NULL ||
        !q->guard->has_retried_rejection || !protect_prevents_drop(e, s))
        return false;
    struct envelope v;
    enum err err = envelope_unpack(t->message.envelope, &v);
    assert(err == OK);
    death.reason = REASON_REJECTED;
    dead_letter_route(e, q, now, &death, &t->message, &v, e->routed);
    buf_clear(&e->onward);
    envelope_pack(&e->onward, &v);
    for (size_t i = 0; i < e->routed->n; i++) {
        struct record_message m = t->message;
        m.envelope = buf_span(&e->onward);
        set_ttl(&m, e->routed->queues[i], now, -1);
        if (route_returns(e, e->routed->queues[i], &m, q))
            return true;
    }
    return false;
}

static bool find_by_topic(struct engine *e, const struct queue *q, const struct slot *s,
                          int64_t now, const struct failure_facts *facts, struct target *t) {
    struct death_info death = {
        .queue = span_of(q->name, q->name_bytes),
        .reason = facts->reason,
        .error_class = facts->error_class,
        .error = facts->error,
        .detail = facts->detail,
        .attempts = s ? death_attempts(facts->reason, (uint8_t)s->max_retries, s->deliveries) : 1,
        .published_at = t->message.created_at};
    if (s && has_missed_rejection(e, s, now, death, t))
        death.reason = REASON_REJECTED;
    if (!dead_letter_find(e, q, now, &death, t))
        return false;
    /* A transaction reserves its frame before the failure is known, on which filters may depend. */
    t->is_deferred = e->is_in_transaction && e->routed->has_filters;
    if (t->is_deferred)
        t->count = 0;
    return !t->is_deferred;
}

/* `m`: the stored message. One that waited after a failure is not counted again, wherever the route leads by now. */
static bool is_plain_move(struct engine *e, const struct queue *q, const struct slot *s,
                          enum reason reason, const struct record_message *m) {
    if (letter_keeps_cause(e, s))
        return reason == REASON_EXPIRED || reason == REASON_MAX_LENGTH;
    const bool has_failed = slot_extra(&e->st, s)->reason != REASON_NONE;
    return reason == REASON_EXPIRED && !queue_role_of(&e->st, q).has_workers &&
           ((has_failed && dead_topic_takes(&q->effective, reason)) || queue_is_delay(e, q, m));
}

/* True for a copy whose failure another copy represents, or represented until it was resolved. */
static bool is_secondary_copy(const struct engine *e, const struct slot *s,
                              const struct record_message *m) {
    const struct letter *l = slot_letter(&e->st, s);
    if (s->is_resent) /* in place, after a failure of its own */
        return l->group && m->source.queue &&
               m->source.queue != queue_at(&e->st, s->queue)->number &&
               slot_source(&e->st, s).n == 0;
    return l && l->dead_seq && (!l->group || failure_is_shared(&e->st, s));
}

/* Sets the queue to which a redrive through `to` returns the message. With `is_new_origin`, that is `from` even if the
 * message came from another queue, which must not receive it once for each copy. */
static void set_origin(const struct queue *from, const struct queue *to, bool is_new_origin,
                       struct record_message *m) {
    if (span_equal(m->origin, span_of(to->name, to->name_bytes))) {
        m->origin = (struct span){0};
    } else if (m->origin.n == 0 || is_new_origin) {
        if (m->first_origin.n == 0) /* its mask still applies */
            m->first_origin = m->origin;
        m->origin = span_of(from->name, from->name_bytes);
    }
}

/* True at the first move after a redrive. A message whose last move was from this queue takes the same way again, and needs no
 * mark. */
static bool needs_redrive_mark(const struct engine *e, const struct queue *q, const struct slot *s,
                               const struct record_message *m) {
    const struct letter *l = s ? slot_letter(&e->st, s) : NULL;
    if (!l || l->redrive_count == 0)
        return false;
    const bool has_moved_since = slot_extra(&e->st, s)->reason != REASON_NONE && m->source.queue;
    const size_t entries = m->trail.n / TRAIL_ENTRY_BYTES;
    return !has_moved_since && (entries == 0 || trail_queue(m->trail, entries - 1) != q->number);
}

static bool find_queues(struct engine *e, const struct queue *q, const struct slot *s, int64_t now,
                        const struct failure_facts *facts, struct target *t) {
    struct record_message *m = &t->message;
    const struct span stored = m->trail;
    uint8_t marked[sizeof t->trail];
    const bool is_by_topic = dead_topic_takes(&q->effective, facts->reason);
    /* A policy's target takes no message with a full trail, so the mark must leave room for the move. */
    const bool has_room = is_by_topic || stored.n / TRAIL_ENTRY_BYTES + 2 <= TRAIL_MAX;
    if (has_room && needs_redrive_mark(e, q, s, m) &&
        trail_extend(e, stored, q->number, REASON_MANUAL, marked, &m->trail.n))
        m->trail.p = marked;
    const bool is_found = is_by_topic ? find_by_topic(e, q, s, now, facts, t)
                                      : find_by_policy(e, q, facts->reason, t);
    if (m->trail.p == marked) /* no move was added */
        m->trail = stored;
    return is_found;
}

/* If a job's letter returns from a delay by way of an exchange, it takes its own queue. The other subscribers have not failed. */
static void put_source_first(struct engine *e, const struct slot *s, struct target *t) {
    if (t->count < 2 || !t->is_plain_move || !s->is_resent || slot_job_part(e, s) != JOB_PART_OPEN)
        return;
    struct queue **queues = e->routed->queues;
    for (size_t i = 0; i < t->count && !t->is_sole_retry; i++) {
        struct queue *q = queues[i];
        if (q->number != t->message.source.queue)
            continue;
        queues[i] = queues[0];
        queues[0] = q;
        t->is_sole_retry = true;
    }
}

/* The move records its queue and keeps x-death. It may replace the origin, which becomes the first origin unless there is one. */
static void carry_masks(const struct engine *e, const struct slot *s, struct target *t) {
    struct message_view before = mask_view_of(e, s, &t->message);
    before.envelope = (struct span){0};
    struct message_view after = before;
    if (after.first_origin.n > 0)
        after.origin = after.source = (struct span){0};
    t->message.trail = mask_carry(e, &before, &after, t->masked_trail);
}

void target_find(struct engine *e, const struct queue *q, const struct slot *s, int64_t now,
                 const struct failure_facts *facts, struct target *t) {
    const enum reason reason = facts->reason;
    bool has_exchange = dead_topic_takes(&q->effective, reason);
    if (!has_exchange && q->effective.texts.target.n == 0)
        return;
    struct record_message *m = &t->message;
    if (s)
        read_message_to_rewrite(e, s, &e->message, m);
    if (m->damaged_at) /* it is set aside where it is */
        return;
    t->priority = s ? (uint8_t)s->priority : m->image.priority;
    t->reason = reason;
    t->is_plain_move = s && is_plain_move(e, q, s, reason, m);
    if (s && e->st.topology.has_had_masks)
        carry_masks(e, s, t);
    if (!find_queues(e, q, s, now, facts, t))
        return;
    if (!leave_full_out(t, m->payload.n, has_exchange ? e->routed->queues : &t->one)) {
        t->is_full = true;
        t->is_unroutable = has_exchange;
        return;
    }
    if (s)
        put_source_first(e, s, t);
    const struct queue *to = t->queues[0];
    t->shares_payload = !m->shared_payload && payload_should_share(e, m->payload.n, t->count);
    if (t->shares_payload) /* for the sizes; target_append assigns the number */
        m->shared_payload = UINT64_MAX;
    size_t copies = (t->count - 1) * (message_bytes(m) + LIMIT_QUEUE_NAME + COPY_ROOM);
    m->how = MESSAGE_MOVED;
    m->moved_from = q->number;
    m->queue = to->number;
    set_origin(q, to, s && !t->is_plain_move && is_secondary_copy(e, s, m), m);
    if (s)
        carry_plan(e, s, m, &t->carry);
    else
        t->carry.bytes = message_bytes(m);
    /* How it died, for what has a story, and where it went. */
    size_t around = copies + LOG_STATE_ROOM + 2 * LIMIT_QUEUE_NAME;
    if (t->shares_payload)
        around += payload_record_bytes(m->payload.n);
    if (s && !t->is_resumed)
        around += LOG_STATE_ROOM + LIMIT_ERROR + LIMIT_DETAIL;
    t->bytes = t->carry.bytes + around;
    size_t most = log_frame_bytes_max(e->log) - 2 * LOG_DEATH_ROOM - LIMIT_DETAIL;
    if (t->bytes > most && has_exchange) { /* its story makes way */
        t->carry.count = 0;
        t->bytes = message_bytes(m) + around;
    }
    if (t->bytes <= most && has_room_to_move(e, t, copies)) {
        t->bytes += log_record_bytes(GROUP_ROOM, 0); /* its cause there may be new */
        return;
    }
    t->is_deferred = t->bytes <= most && !e->is_lossless;
    t->is_unroutable = has_exchange && !t->is_deferred;
    t->count = t->bytes = 0; /* it does not fit: it stays */
}

/* A line of the story: how it died. */
static void append_line(struct engine *e, const struct slot *s, int64_t now,
                        struct record_event death) {
    uint64_t position = slot_extra(&e->st, s)->history;
    struct record_history line = {
        .id = s->id, .is_error = death.event != EVENT_EXPIRED, .event = death};
    line.event.at = now;
    line.event.next_at = 0;
    line.event.previous = position;
    line.event.attempt = (uint32_t)s->deliveries;
    append_history(e, &line, &position);
}

/* Whether the message, as it comes to the queue, is a letter there: not while it is on its way, to wait
 * there or back where it was before (src/engine/delivery/dead_letters/README.md#moved-letters). */
static bool is_final_stop(struct engine *e, const struct queue *from, const struct queue *to,
                          const struct record_message *m) {
    return from != to && m->origin.n > 0 &&
           !trail_leads_back(trail_since_redrive(m->trail), from->number, to->number) &&
           !message_is_delayed(e, to, m);
}

bool target_keeps_letter(struct engine *e, const struct queue *q, int64_t now,
                         const struct target *t) {
    if (t->count == 0)
        return true;
    struct record_message m = t->message;
    m.image.reason = t->reason;
    set_ttl(&m, t->queues[0], now, -1);
    return is_final_stop(e, q, t->queues[0], &m);
}

enum trigger target_failure_trigger(struct engine *e, const struct slot *s, int64_t now,
                                    const struct target *t) {
    if (t->count != 1 || !republish_job_awaits_retry(e, s))
        return ON_FAILURE;
    const struct queue *to = t->queues[0];
    const bool has_listener = (to->watchers > 0 || to->has_had_listener) && !to->has_resent_letters;
    const bool is_retried =
        has_listener || !target_keeps_letter(e, queue_at(&e->st, s->queue), now, t);
    return is_retried ? ON_FAILURE_BEFORE_RETRY : ON_FAILURE;
}

/* What all copies of a moving message share. */
struct move {
    const struct slot *slot;
    const struct queue *from;
    struct message_image image; /* before the move */
    uint64_t dead_seq;
    struct span source; /* the owner; if it is empty, the queue that stores the letter */
    const struct failure_facts *facts;
    const struct record_state *death;
    struct span worker_version;
    bool keeps_cause;
    bool ends_retry_delay;
};

/* True if a delay returns the message to the queue where it failed, or to a declared work queue. Copies for other queues are then no dead letters either. */
static bool ends_retry_delay(const struct target *t) {
    const struct record_message *m = &t->message;
    for (size_t i = 0; t->is_plain_move && !m->image.letter.dead_seq && i < t->count; i++)
        if (t->queues[i]->number == m->source.queue ||
            t->queues[i]->effective.role == QUEUE_ROLE_WORK)
            return true;
    return false;
}

static bool stays_letter(struct engine *e, const struct move *move, const struct queue *to,
                         const struct record_message *m) {
    const struct message_image *died = &move->image;
    bool has_died = died->letter.died_at && died->reason != REASON_NONE; /* else it was resent */
    bool is_released_copy = died->letter.dead_seq && !died->letter.group;
    return has_died && !is_released_copy && !move->ends_retry_delay &&
           is_final_stop(e, move->from, to, m);
}

/* True if a split may have chosen the letter's cause, which the facts alone then do not lead to. */
static bool may_be_routed(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct group *g =
        l && l->group ? cause_primary(&e->st, group_at(&e->st, l->group)->image.key) : NULL;
    return g != NULL && (g->image.rules.split_from != 0 || g->image.rules.is_merge_target);
}

/* Puts `m`, which is a copy of the dead letter, into a group of `to`. */
static void join_group(struct engine *e, int64_t now, const struct move *move,
                       const struct queue *to, struct message_image *m) {
    if (move->source.n > 0 && (move->keeps_cause || may_be_routed(e, move->slot))) {
        group_append_inherited(e, now, to, slot_letter(&e->st, move->slot), m);
        return;
    }
    struct failure_facts there = *move->facts;
    there.queue = move->source.n > 0 ? move->source : span_of(to->name, to->name_bytes);
    there.reason = m->reason;
    struct group_choice choice;
    group_choose(e, now, to, &there, move->worker_version, move->source.n == 0, &choice);
    group_append(e, &choice);
    m->letter.group = choice.group;
    m->letter.version = choice.version;
}

/* A letter blocks its key in the source only while another queue stores it. */
static void limit_key_hold(const struct move *move, const struct queue *to,
                           struct record_message *m) {
    if (!m->image.letter.group || move->source.n == 0 || m->source.queue == to->number ||
        span_equal(move->source, span_of(to->name, to->name_bytes)))
        m->source.order_rank = 0;
}

/* The TTL that the sender asked for applied to the queue that the message leaves. */
static void enter_target(const struct engine *e, const struct queue *to, int64_t now,
                         const struct target *t, struct record_message *m) {
    message_enter(e, to, now, (struct entry_request){.ttl_ms = -1, .priority = t->priority}, m);
}

/* A republished retry holds its key while it passes through delay queues, and returns to its position. */
static void follow_key_hold(struct engine *e, const struct move *move, const struct queue *to,
                            struct record_message *m) {
    const bool is_retry = m->source.order_rank && !move->image.letter.died_at;
    const bool is_back = to->number == m->source.queue;
    if (is_retry && is_back && m->image.is_ordered)
        m->image.order_rank = m->source.order_rank;
    if (!is_retry || is_back || !message_is_delayed(e, to, m))
        limit_key_hold(move, to, m);
}

/* The queues after the first get new messages. */
static void append_copies(struct engine *e, int64_t now, const struct move *move,
                          struct target *t) {
    const struct queue *from = move->from;
    const struct message_image *original = &move->image;
    struct predecessor p = predecessor_of(e, SUCCESSOR_FAN_OUT, move->slot, &t->message,
                                          t->is_sole_retry ? 1 : t->count);
    t->message.image.letter.fan_out = p.image.letter.fan_out;
    for (size_t i = 1; i < t->count; i++) {
        const struct queue *q = t->queues[i];
        struct record_message copy = t->message;
        copy.id = e->st.next_id;
        copy.how = MESSAGE_ACCEPTED;
        copy.moved_from = 0;
        copy.idempotency_until = 0;
        copy.image = (struct message_image){.max_retries = q->effective.base.max_retries,
                                            .updated_at = now,
                                            .reason = original->reason,
                                            .has_letter = original->reason != REASON_NONE};
        copy.image.letter =
            (struct letter_image){.died_at = original->letter.died_at, .version = VERSION_NONE};
        enter_target(e, q, now, t, &copy);
        message_derive(e, &p, &copy);
        successor_join_job(e, &p, &copy);
        if (stays_letter(e, move, q, &copy)) {
            message_derive_letter(e, &p, move->source, &copy);
            image_inherit_dead_seq(&copy.image, move->dead_seq);
            join_group(e, now, move, q, &copy.image);
        } else if (!from->effective.dead_topic.is_own) {
            copy.created_at = now; /* an ordinary message that an AMQP exchange routed */
        }
        follow_key_hold(e, move, q, &copy);
        append_message(e, &copy);
        successor_count_repeats(e, &p, &copy);
        if (move->death)
            append_line(e, slot_at(&e->st, slot_find(&e->st, copy.id)), now,
                        copy_report(move->death->event));
    }
}

/* Returns the name of the queue that owns the moving message. */
static struct span take_source(const struct engine *e, const struct slot *s,
                               struct record_message *m) {
    struct span source = slot_source(&e->st, s);
    if (source.n > 0)
        return source;
    if (letter_keeps_cause(e, s))
        return letter_owner(e, s);
    if (s->state != STATE_DEAD)
        return m->origin; /* it leaves a delay queue */
    if (m->source.queue)  /* a copy that was never redriven has failed on its own */
        m->failed_id = 0;
    source_save(queue_at(&e->st, s->queue), m);
    return letter_owner(e, s);
}

void target_append(struct engine *e, uint32_t slot, int64_t now, const struct failure_facts *facts,
                   const struct record_state *death, struct target *t) {
    const struct slot *s = slot_at(&e->st, slot);
    const struct queue *from = queue_at(&e->st, s->queue), *to = t->queues[0];
    buf_clear(&e->result);
    buf_add_str(&e->result, "from ");
    buf_add(&e->result, from->name, from->name_bytes);
    buf_add_str(&e->result, " to ");
    buf_add(&e->result, to->name, to->name_bytes);

    struct record_message *m = &t->message;
    m->image = slot_image(&e->st, s);
    struct move move = {.slot = s,
                        .from = from,
                        .image = m->image,
                        .dead_seq = m->image.letter.dead_seq ? m->image.letter.dead_seq
                                                             : e->st.next_dead_seq,
                        .source = take_source(e, s, m),
                        .facts = facts,
                        .death = death,
                        .worker_version = t->worker_version,
                        .keeps_cause = t->is_resumed || t->keeps_cause || letter_keeps_cause(e, s)};
    move.ends_retry_delay = ends_retry_delay(t);
    struct record_state moved = change_of(e, s, m->image.updated_at, EVENT_DEAD_LETTERED);
    m->image = moved.image;
    enter_target(e, to, now, t, m);
    const bool is_letter = stays_letter(e, &move, to, m);
    moved.image = m->image;
    message_transition(e, &moved, is_letter ? ON_MOVE_TO_DLQ : ON_MOVE);
    m->image = moved.image;
    if (!is_letter) /* it is being retried, so a redrive of the source must not send a copy */
        move.source = (struct span){0};
    if (t->shares_payload)
        m->shared_payload = e->st.next_id;
    append_copies(e, now, &move, t);
    if (t->by_exchange) /* it goes behind what is in the queue already, as what is published does */
        m->image.arrival = e->st.next_id;
    m->image.next_at = 0;
    m->image.is_retry = m->image.is_alone = m->image.in_company = false;
    m->image.retry_count = 0;
    m->image.max_retries = to->effective.base.max_retries;
    m->image.has_own_max_retries = false;
    if (!m->image.has_letter) { /* it never died: what it was handed out for is remembered there */
        m->image.has_letter = m->image.deliveries > 0;
        m->image.letter.version = VERSION_NONE;
    }
    m->image.letter.group = 0;
    if (is_letter)
        join_group(e, now, &move, to, &m->image);
    follow_key_hold(e, &move, to, m);
    m->image.letter.deliveries_before = m->image.deliveries;
    m->image.untried = 0;
    carry_append(e, m, &t->carry);
    if (t->shares_payload)
        append_payload(e, m->shared_payload, m->payload);
    if (death && !t->is_resumed)
        append_line(e, s, now, death->event);
    moved.queue = to->number;
    moved.image = m->image;
    moved.image.updated_at = now;
    moved.event.previous = slot_extra(&e->st, s)->history;
    moved.event.error = buf_span(&e->result);
    append_state(e, &moved);
}

void target_release(struct target *t) {
    carry_release(&t->carry);
}
