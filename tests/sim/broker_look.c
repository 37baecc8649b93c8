/* In what order the engine did what it does of itself: read from the frames it has just appended, which
 * are still in the log's memory. */
#include "sim/broker_world.h"

#include "base/mem.h"
#include "engine/decode.h"
#include "engine/store/context.h"
#include "engine/store/record_types.h"
#include "log/log_int.h"
#include "model/policy/policy_removal.h"

#include <assert.h>
#include <string.h>

static unsigned frame; /* that is looked at */
static struct broker *before;
static bool has_overflowed; /* the reason of the last move */

static struct doing *add(struct broker_op *op, enum doing_kind kind, uint64_t id, bool is_death) {
    if (op->doing_count == op->doing_cap) {
        op->doing_cap = op->doing_cap ? op->doing_cap * 2 : 8;
        op->doings = mem_grow(op->doings, op->doing_cap * sizeof *op->doings);
    }
    op->doings[op->doing_count] =
        (struct doing){.kind = kind, .id = id, .frame = frame, .is_death = is_death};
    return &op->doings[op->doing_count++];
}

/* What became of a message last, or NULL: exchanges and queues have numbers of their own. */
static struct doing *newest_of(struct broker_op *op, uint64_t id) {
    for (size_t i = op->doing_count; i-- > 0;)
        if (op->doings[i].id == id && op->doings[i].kind < DOING_EXCHANGE_GONE)
            return &op->doings[i];
    return NULL;
}

/* A death was told of it in the frame that is looked at. */
static bool is_told(struct broker_op *op, uint64_t id) {
    const struct doing *d = newest_of(op, id);
    return d && d->frame == frame;
}

/* It had died, and waited for a route. */
static bool has_waited(struct broker_op *op, uint64_t id) {
    const struct doing *d = newest_of(op, id);
    const struct broker_message *x = d ? NULL : broker_find(before, id);
    return d ? d->waits : x && x->is_unrouted;
}

/* A delay ended, or a letter expired or overflowed in its dead-letter queue. */
static void add_plain_move(struct broker_op *op, uint64_t id) {
    struct doing *d = add(op, has_overflowed ? DOING_LENGTH : DOING_EXPIRES, id, true);
    d->went = d->is_plain_move = true;
}

static void look_at_state(struct broker_op *op, const struct record_state *r) {
    enum event event = r->event.event;
    bool waits =
        r->image.state == STATE_PENDING && r->image.is_unroutable && r->image.reason != REASON_NONE;
    bool is_dead = r->image.state == STATE_DEAD || waits;
    if (is_dead && has_waited(op, r->id)) {
        add(op, DOING_EXPIRES, r->id, true)->waits = waits;
        return;
    }
    size_t count = op->doing_count;
    if (event == EVENT_DEAD_LETTERED && !is_told(op, r->id))
        add_plain_move(op, r->id);
    else if (event == EVENT_WITHDRAWN)
        add(op, DOING_WITHDRAWN, r->id, false)->withdrawn = (struct withdrawal){
            r->image.reason, r->image.letter.died_at, r->image.updated_at, r->image.is_retry};
    else if (event_is_policy_discard(&r->event, POLICY_DISCARD_LENGTH))
        add(op, DOING_LENGTH, r->id, true)->is_restorable = true;
    else if (event == EVENT_LEASE_EXPIRED)
        add(op, DOING_LEASE, r->id, is_dead);
    else if (is_dead && event == EVENT_EXPIRED && r->image.reason == REASON_EXPIRED)
        add(op, DOING_EXPIRES, r->id, true);
    else if (is_dead && event == EVENT_EXPIRED && r->image.reason == REASON_MAX_LENGTH)
        add(op, DOING_LENGTH, r->id, true);
    else if (is_dead && (event == EVENT_FAILED || event == EVENT_EXPIRED))
        add(op, DOING_DIES, r->id, true);
    if (op->doing_count > count) {
        op->doings[count].waits = waits;
        op->doings[count].is_at_limit = event == EVENT_EXPIRED && !waits;
    }
}

/* Where the one that died in this frame went. */
static size_t way_count;
static uint64_t ways[BROKER_QUEUES];
static bool is_letter[BROKER_QUEUES];

static void tell_ways(struct broker_op *op) {
    for (size_t i = op->doing_count; i-- > 0 && op->doings[i].frame == frame;) {
        op->doings[i].to_count = way_count;
        memcpy(op->doings[i].to, ways, sizeof ways);
        memcpy(op->doings[i].is_letter, is_letter, sizeof is_letter);
    }
}

/* Only an exchange moves a message whose trail is full. */
static bool is_overflow(const struct record_message *r) {
    struct envelope v;
    if (r->trail.n == TRAIL_MAX * TRAIL_ENTRY_BYTES && r->image.arrival > 0 &&
        envelope_unpack(r->envelope, &v) == OK && v.death_count > 0)
        return v.deaths[0].reason == REASON_MAX_LENGTH;
    return r->trail.n > 0 &&
           trail_has(span_of(r->trail.p + r->trail.n - TRAIL_ENTRY_BYTES, TRAIL_ENTRY_BYTES),
                     r->moved_from, REASON_MAX_LENGTH);
}

/* It died in the same frame. */
static void look_at_message(struct broker_op *op, const struct record_message *r) {
    if (r->how == MESSAGE_MOVED || (r->how == MESSAGE_ACCEPTED && r->origin.n > 0)) {
        is_letter[way_count % BROKER_QUEUES] = r->image.letter.group != 0;
        ways[way_count++ % BROKER_QUEUES] = r->queue;
    }
    if (r->how == MESSAGE_MOVED)
        has_overflowed = is_overflow(r);
    if (r->how == MESSAGE_ACCEPTED && r->image.state == STATE_DEAD)
        add(op, DOING_DIES, r->id, true);
    struct doing *d = r->how == MESSAGE_MOVED ? newest_of(op, r->id) : NULL;
    if (d)
        d->went = true;
}

static void look_at_gone(struct broker_op *op, const struct record_gone *r) {
    for (uint32_t i = 0; r->cause == GONE_CLEARED && i < r->count; i++)
        add(op, DOING_CLEARED, r->ids[i], false);
    if (r->cause != GONE_EXPIRED && r->cause != GONE_MAX_LENGTH)
        return;
    for (uint32_t i = 0; i < r->count; i++)
        add(op,
            r->cause == GONE_EXPIRED || has_waited(op, r->ids[i]) ? DOING_EXPIRES : DOING_LENGTH,
            r->ids[i], true);
}

static void look_at_queue(struct broker_op *op, const struct record_queue *r) {
    if (!r->dropping && !r->deleted_at)
        add(op, DOING_QUEUE_BACK, r->queue, false);
}

static void look_at(struct broker_op *op, uint8_t type, struct span meta, struct span data) {
    uint64_t ids[RECORD_GONE_IDS];
    struct any_record r;
    enum err e =
        decode_record(&(struct log_record){.type = type, .meta = meta, .data = data}, ids, &r);
    assert(e == OK);
    if (type == RECORD_STATE)
        look_at_state(op, &r.state);
    else if (type == RECORD_MESSAGE)
        look_at_message(op, &r.message);
    else if (type == RECORD_GONE)
        look_at_gone(op, &r.gone);
    else if (type == RECORD_EXCHANGE_GONE)
        add(op, DOING_EXCHANGE_GONE, r.number, false);
    else if (type == RECORD_QUEUE)
        look_at_queue(op, &r.queue);
    else if (type == RECORD_QUEUE_GONE)
        add(op, DOING_QUEUE_GONE, r.queue_gone.queue, false);
}

static const uint8_t *bytes_in(const struct chunk_list *list, uint64_t position) {
    for (const struct chunk *c = list->first; c; c = c->next)
        if (position >= c->position && position < c->position + c->n)
            return c->p + (position - c->position);
    return NULL;
}

/* (A control may have written some of them in the middle of the operation.) */
static const uint8_t *bytes_at(const struct log *log, uint64_t position) {
    const uint8_t *p = bytes_in(&log->filling, position);
    return p ? p : bytes_in(&log->taken, position);
}

static void look_at_frame(struct broker_op *op, const uint8_t *p, const struct frame_header *h) {
    p += FRAME_HEADER_BYTES;
    way_count = 0;
    for (size_t at = 0; at < h->body_bytes;) {
        struct record_header r = record_header_get(p + at);
        const uint8_t *meta = p + at + RECORD_HEADER_BYTES;
        look_at(op, r.type, span_of(meta, r.meta_bytes),
                span_of(meta + r.meta_bytes, r.data_bytes));
        at += align8(RECORD_HEADER_BYTES + (size_t)r.meta_bytes + r.data_bytes);
    }
    tell_ways(op);
}

/* Of what waited with a full disk: whose wait is over now. */
static void look_at_waits(struct world *w, struct broker_op *op) {
    struct engine_state *st = &w->engine->st;
    const struct broker *b = &w->broker->live;
    for (size_t i = 0; i < b->message_count; i++) {
        uint32_t slot = slot_find(st, b->messages[i].id);
        bool was_dropped = false;
        for (size_t k = 0; k < op->doing_count; k++)
            was_dropped |=
                op->doings[k].kind == DOING_LENGTH && op->doings[k].id == b->messages[i].id;
        if (b->messages[i].waiting &&
            (was_dropped || (slot && slot_set(slot_at(st, slot)) == SET_READY)))
            add(op, DOING_WAIT_ENDS, b->messages[i].id, false);
    }
}

void broker_look(struct world *w, struct broker_op *op) {
    uint64_t segment = w->log->segment_bytes;
    frame = 0;
    before = &w->broker->live;
    for (uint64_t at = op->begin; at < op->end;) {
        const uint8_t *p = bytes_at(w->log, at);
        struct frame_header h = p ? frame_header_get(p) : (struct frame_header){0};
        if (!p || h.kind == FRAME_END) { /* it goes on in the next segment */
            at = (at / segment + 1) * segment + SEGMENT_HEADER_BYTES;
            continue;
        }
        frame++;
        if (h.kind == FRAME_DATA)
            look_at_frame(op, p, &h);
        at += FRAME_HEADER_BYTES + h.body_bytes;
    }
    const struct topology *t = &w->engine->st.topology;
    op->is_rerouting = t->has_new_routes || t->reroute_at < t->unrouted.count;
    if (op->kind == BROKER_TICK && op->full)
        look_at_waits(w, op);
}
