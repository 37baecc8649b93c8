#include "engine/delivery/arrival.h"

#include "engine/messages.h"
#include "engine/store/key_hashes.h"

static uint64_t unfinished(const struct queue *q) {
    return q->count[STATE_PENDING] + q->count[STATE_PROCESSING] + q->count[STATE_PARKED];
}

static uint64_t unfinished_bytes(const struct queue *q) {
    return q->bytes[STATE_PENDING] + q->bytes[STATE_PROCESSING] + q->bytes[STATE_PARKED];
}

bool queue_fits(const struct queue *q, uint64_t messages, uint64_t bytes) {
    const struct policy *p = &q->effective.base;
    return (!p->messages_max || unfinished(q) + messages <= p->messages_max) &&
           (!p->bytes_max || unfinished_bytes(q) + bytes <= p->bytes_max);
}

bool queue_is_over_half_full(const struct queue *q) {
    return !queue_fits(q, unfinished(q), unfinished_bytes(q));
}

void set_order(struct message_image *image, const struct queue *q, uint64_t id, struct span key) {
    /* Where lines take turns, a message without a key is a line of its own, unless consumers lock keys. */
    bool takes_turns = q->effective.base.order == ORDER_BATCH;
    if (key.n == 0 && takes_turns && !q->effective.requires_key)
        key = span_of((const uint8_t *)&id, sizeof id);
    image->is_ordered = takes_turns || (q->effective.base.order != ORDER_NONE && key.n > 0);
    image->order_key = image->is_ordered ? hash64(key, q->number) : 0;
    image->order_rank = image->is_ordered ? id : 0;
}

static void set_fairness_tier(const struct engine *e, const struct queue *q,
                              struct record_message *m) {
    m->image.crowd = CROWD_NONE;
    if (!q->effective.base.is_fair || q->effective.base.order != ORDER_NONE || m->key.n == 0)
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

void message_enter(const struct engine *e, const struct queue *q, int64_t now,
                   struct entry_request request, struct record_message *m) {
    m->queue = q->number;
    m->image.priority = effective_priority(&q->effective, request.priority, !request.is_binding);
    set_ttl(m, q, now, request.ttl_ms);
    set_order(&m->image, q, m->id, m->key);
    if (request.is_resent)
        m->image.crowd = CROWD_NONE;
    else
        set_fairness_tier(e, q, m);
}

enum intake intake_of(const struct queue *q, uint64_t messages, uint64_t bytes) {
    if (!queue_fits(q, messages, bytes))
        return q->effective.base.overflow == OVERFLOW_DEAD ? INTAKE_KILLS : INTAKE_REFUSES;
    const struct ready_limit *limit = &q->effective.ready;
    if (limit->overflow == READY_DROP_OLDEST || queue_length_allows(q, messages, bytes))
        return INTAKE_TAKES;
    return limit->overflow == READY_REJECT ? INTAKE_REFUSES : INTAKE_REFUSES_DEAD;
}

void message_for(const struct engine *e, const struct queue *q, int64_t now,
                 const struct message_new *m, struct record_message *ret) {
    const struct policy *p = &q->effective.base;
    int64_t delay_ms = m->delay_ms < 0 ? p->delay_ms : m->delay_ms;
    int64_t ttl_ms = m->ttl_ms < 0 ? p->ttl_ms : m->ttl_ms; /* 0 = none */
    *ret = (struct record_message){
        .id = e->st.next_id,
        .image = {.max_retries = m->max_retries ? m->max_retries : p->max_retries,
                  .has_own_max_retries =
                      m->max_retries != 0 && log_allows_format(e->log, OWN_MAX_RETRIES_FORMAT),
                  .updated_at = now,
                  .next_at = delay_ms > 0 ? now + delay_ms : 0},
        .created_at = now,
        .headers = m->headers,
        .key = m->key,
        .envelope = m->envelope,
        .payload = m->payload,
    };
    const struct entry_request request = {
        .ttl_ms = smaller_ttl(m->ttl_max_ms > 0 ? m->ttl_max_ms : -1, ttl_ms > 0 ? ttl_ms : -1),
        .priority = m->priority,
        .is_binding = !m->priority_is_hint};
    message_enter(e, q, now, request, ret);
    if (ret->image.expires_at &&
        (ret->image.expires_at <= ret->image.next_at || q->effective.ttl_starts_when_due))
        ret->image.expires_at += delay_ms; /* else nobody could ever take it */
    if (q->effective.requires_key)         /* so that a scheduled message does not block its key */
        ret->image.order_rank = (uint64_t)(now + delay_ms);
}

struct small_limit engine_small_limit(const struct engine *e, struct span queue, uint64_t messages,
                                      uint64_t bytes) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return (struct small_limit){0};
    const struct policy *p = &q->effective.base;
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
    uint64_t id = find_queue_key(e, q->number, key, now);
    if (!id)
        return ERR_NO_MESSAGE;
    *ret_id = id;
    return OK;
}
