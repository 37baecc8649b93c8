#include "engine/engine_int.h"
#include "engine/memory.h"

#include <assert.h>

static uint64_t unfinished(const struct queue *q) {
    return q->count[STATE_PENDING] + q->count[STATE_PROCESSING] + q->count[STATE_PARKED];
}

bool queue_fits(const struct queue *q, uint64_t messages, uint64_t bytes) {
    const struct policy *p = &q->policy;
    uint64_t held = q->bytes[STATE_PENDING] + q->bytes[STATE_PROCESSING] + q->bytes[STATE_PARKED];
    return (!p->messages_max || unfinished(q) + messages <= p->messages_max) &&
           (!p->bytes_max || held + bytes <= p->bytes_max);
}

void take_place(struct message_image *image, const struct queue *q, uint64_t id, struct span key) {
    /* Where lines take turns, a message without a key is a line of its own. */
    bool takes_turns = q->policy.order == ORDER_BATCH;
    if (key.n == 0 && takes_turns)
        key = span_of((const uint8_t *)&id, sizeof id);
    image->is_ordered = q->policy.order != ORDER_NONE && key.n > 0;
    image->order_key = image->is_ordered ? hash64(key, q->number) : 0;
    image->order_rank = image->is_ordered ? id : 0;
}

void take_crowd(const struct engine *e, const struct queue *q, struct record_message *m) {
    m->image.crowd = CROWD_NONE;
    if (!q->policy.is_fair || q->policy.order != ORDER_NONE || m->key.n == 0)
        return;
    m->crowd_key = hash64(m->key, q->number);
    uint32_t others = crowd_size(&e->st, m->crowd_key);
    m->image.crowd = others < LIMIT_FEW_OF_KEY    ? CROWD_FEW
                     : others < LIMIT_MANY_OF_KEY ? CROWD_MANY
                                                  : CROWD_MOST;
}

/* -1 = none. */
static int64_t smaller_ttl(int64_t a, int64_t b) {
    return a < 0 || (b >= 0 && b < a) ? b : a;
}

void set_ttl(struct record_message *m, const struct queue *q, int64_t now, int64_t ttl_ms) {
    ttl_ms = smaller_ttl(ttl_ms, q->effective.ttl_max_ms);
    /* None at all: it may still be taken within the same millisecond. */
    if (ttl_ms == 0)
        ttl_ms = 1;
    m->ttl_ms = ttl_ms < 0 ? 0 : ttl_ms;
    m->image.expires_at = ttl_ms < 0 ? 0 : now + ttl_ms;
}

uint8_t priority_of_letter(const struct queue *q, uint8_t priority) {
    return effective_priority(&q->effective, priority, q->effective.resets_moved_priority);
}

enum intake intake_of(const struct queue *q, uint64_t messages, uint64_t bytes) {
    if (!queue_fits(q, messages, bytes))
        return q->policy.overflow == OVERFLOW_DEAD ? INTAKE_KILLS : INTAKE_REFUSES;
    const struct ready_limit *limit = &q->effective.ready;
    if (limit->overflow == READY_DROP_OLDEST ||
        ready_limit_allows(limit, q->ready + messages, q->ready_bytes + bytes))
        return INTAKE_TAKES;
    return limit->overflow == READY_REJECT ? INTAKE_REFUSES : INTAKE_REFUSES_DEAD;
}

struct record_message message_for(const struct engine *e, const struct queue *q, int64_t now,
                                  const struct message_new *m, int64_t expiration_ms,
                                  struct span envelope) {
    const struct policy *p = &q->policy;
    int64_t delay_ms = m->delay_ms < 0 ? p->delay_ms : m->delay_ms;
    int64_t ttl_ms = m->ttl_ms < 0 ? p->ttl_ms : m->ttl_ms; /* 0 = none */
    struct record_message r = {
        .id = e->st.next_id,
        .queue = q->number,
        .image = {.state = STATE_PENDING,
                  .max_retries = m->max_retries ? m->max_retries : p->max_retries,
                  .priority = effective_priority(&q->effective, m->priority, envelope.n > 0),
                  .updated_at = now,
                  .next_at = delay_ms > 0 ? now + delay_ms : 0},
        .created_at = now,
        .headers = m->headers,
        .key = m->key,
        .envelope = envelope,
        .payload = m->payload,
    };
    set_ttl(&r, q, now, smaller_ttl(expiration_ms, ttl_ms > 0 ? ttl_ms : -1));
    if (r.image.expires_at && r.image.expires_at <= r.image.next_at)
        r.image.expires_at += delay_ms; /* else nobody could ever take it */
    take_place(&r.image, q, r.id, r.key);
    take_crowd(e, q, &r);
    return r;
}

/* One item into the open frame; a known key appends nothing. `room`: for where it goes when its queue
 * is full, whose policy says that it is dead then. */
static struct enqueued enqueue_one(struct engine *e, int64_t now, struct queue *q,
                                   const struct message_new *m, size_t room) {
    struct record_message r = message_for(e, q, now, m, -1, (struct span){0});
    if (m->idempotency_key.n > 0) {
        r.idempotency_hash = key_hash(q->number, m->idempotency_key);
        uint64_t first = key_find(&e->st, r.idempotency_hash, now);
        if (first)
            return (struct enqueued){.id = first, .duplicate = true};
        r.idempotency_until = now + q->policy.idempotency_window_ms;
    }
    if (q->policy.overflow == OVERFLOW_DEAD && !queue_fits(q, 1, m->payload.n)) {
        struct arrival a;
        arrival_plan(e, now, q, &r, room, &a);
        arrival_append(e, now, &r, &a);
    } else {
        append_message(e, &r);
    }
    return (struct enqueued){.id = r.id};
}

/* Room for all of them to go on from a queue that is full: where to, may differ from item to item. */
static size_t arrivals_room(struct engine *e, int64_t now, const struct queue *q,
                            const struct message_new *items, size_t n) {
    uint64_t bytes = 0;
    for (size_t i = 0; i < n; i++)
        bytes += items[i].payload.n;
    if (queue_fits(q, n, bytes))
        return 0;
    size_t room = 0;
    for (size_t i = 0; i < n; i++) {
        struct record_message m = message_for(e, q, now, &items[i], -1, (struct span){0});
        struct arrival a;
        arrival_plan(e, now, q, &m, SIZE_MAX, &a);
        room += a.target.count ? a.target.bytes : 0;
        target_release(&a.target);
    }
    return room;
}

static bool is_known(const struct engine *e, int64_t now, const struct queue *q,
                     const struct message_new *m) {
    return m->idempotency_key.n > 0 &&
           key_find(&e->st, key_hash(q->number, m->idempotency_key), now) != 0;
}

static bool lacks_memory(const struct engine *e, const struct message_new *items) {
    return !items[0].ignores_memory_max && engine_memory_is_full(e);
}

/* Only what is new can be in the way of a limit or a full disk. */
static enum err may_accept(const struct engine *e, int64_t now, const struct queue *q,
                           const struct message_new *items, size_t n, size_t record_bytes) {
    uint64_t messages = 0, bytes = 0;
    for (size_t i = 0; i < n; i++) {
        if (is_known(e, now, q, &items[i]))
            continue;
        messages++;
        bytes += items[i].payload.n;
    }
    if (messages == 0)
        return OK;
    enum intake intake = intake_of(q, messages, bytes);
    if (intake == INTAKE_REFUSES || intake == INTAKE_REFUSES_DEAD)
        return ERR_QUEUE_FULL;
    if (lacks_memory(e, items))
        return ERR_MEMORY_FULL;
    return log_has_room(e->log, LOG_USE_ACCEPT, record_bytes) ? OK : ERR_DISK_FULL;
}

struct small_limit engine_small_limit(const struct engine *e, struct span queue, uint64_t messages,
                                      uint64_t bytes) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return (struct small_limit){0};
    const struct policy *p = &q->policy;
    const struct ready_limit *ready = &q->effective.ready;
    bool refuses = ready->overflow != READY_DROP_OLDEST;
    const struct small_limit limits[] = {
        {"max_messages", "messages", messages, p->messages_max ? p->messages_max : UINT64_MAX},
        {"max_bytes", "bytes of payload", bytes, p->bytes_max ? p->bytes_max : UINT64_MAX},
        {"x-max-length", "messages", messages, refuses ? ready->messages : UNLIMITED},
        {"x-max-length-bytes", "bytes of payload", bytes, refuses ? ready->bytes : UNLIMITED},
    };
    for (size_t i = 0; i < sizeof limits / sizeof *limits; i++)
        if (limits[i].asked > limits[i].most)
            return limits[i];
    return (struct small_limit){0};
}

enum err engine_key_find(struct engine *e, int64_t now, struct span queue, struct span key,
                         uint64_t *ret_id) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    uint64_t id = key_find(&e->st, key_hash(q->number, key), now);
    if (!id)
        return ERR_NO_MESSAGE;
    *ret_id = id;
    return OK;
}

enum err engine_enqueue(struct engine *e, int64_t now, struct span queue,
                        const struct message_new *items, size_t n, struct enqueued *ret) {
    assert(n > 0 && n <= LIMIT_BATCH);
    size_t record_bytes = 0;
    for (size_t i = 0; i < n; i++)
        record_bytes += log_record_bytes(STATE_RECORD_BYTES,
                                         items[i].headers.n + items[i].key.n + items[i].payload.n);
    if (record_bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;

    struct queue *q = queue_by_name(&e->st, queue);
    if (!q && lacks_memory(e, items))
        return ERR_MEMORY_FULL;
    size_t room = 0;
    if (q && q->policy.overflow == OVERFLOW_DEAD) {
        room = arrivals_room(e, now, q, items, n);
        record_bytes += log_record_bytes(GROUP_ROOM, 0); /* those that die have one cause */
        if (record_bytes + room > log_frame_bytes_max(e->log))
            room = 0; /* all or none of them are accepted: they stay */
        record_bytes += room;
        if (record_bytes > log_frame_bytes_max(e->log))
            return ERR_TOO_LARGE;
    }
    enum err r = need_queue(e, now, queue, LOG_USE_ACCEPT, &q);
    if (r == OK)
        r = may_accept(e, now, q, items, n, record_bytes);
    if (r != OK)
        return r;
    log_frame_begin(e->log, record_bytes);
    for (size_t i = 0; i < n; i++)
        ret[i] = enqueue_one(e, now, q, &items[i], room);
    log_frame_end(e->log);
    (void)relieve(e, now);
    return OK;
}
