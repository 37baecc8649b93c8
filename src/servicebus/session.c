#include "servicebus/session.h"

#include "base/mem.h"
#include "wire/amqp1/writer.h"

#include <stddef.h>
#include <stdlib.h>

#define FILTER_DESCRIPTOR UINT64_C(0x137000000c)
#define DOTNET_EPOCH_TICKS INT64_C(621355968000000000)

enum {
    WAIT_DEFAULT_MS = 65000,
    /* The engine does not report a resumed queue, a closed breaker or an expired lease to a session. */
    REVIEW_MAX_MS = 1000,
    REVIEW_MIN_MS = 20,
};

struct sb_session {
    struct subscriber subscriber; /* first; while it waits for a free session */
    struct key_lock lock;
    struct sb_link *link;
    bool is_locked, is_woken;
    bool is_described; /* the filter's value, which the answer must mirror */
    int64_t wait_until;
    struct buf id;
    LIST_ENTRY(sb_session) in_all;
    TAILQ_ENTRY(sb_session) in_woken;
};

static struct engine *engine_of(const struct sb_session *s) {
    return s->link->sb->service->engine;
}

static int64_t now_of(const struct sb_session *s) {
    return service_now(s->link->sb->service);
}

static void wake(struct sb_session *s) {
    if (!s->is_woken)
        TAILQ_INSERT_TAIL(&s->link->sb->woken_sessions, s, in_woken);
    s->is_woken = true;
}

static void on_wake(struct key_lock *lock) {
    wake((struct sb_session *)(void *)((char *)lock - offsetof(struct sb_session, lock)));
}

static void plan_review(struct servicebus *sb, int64_t now, int64_t deadline) {
    int64_t at = deadline < now + REVIEW_MIN_MS   ? now + REVIEW_MIN_MS
                 : deadline > now + REVIEW_MAX_MS ? now + REVIEW_MAX_MS
                                                  : deadline;
    if (at < sb->sessions_due_at)
        sb->sessions_due_at = at;
}

static void stop_waiting(struct sb_session *s) {
    if (s->subscriber.at != NULL)
        subscribers_remove(&s->link->sb->service->subscribers, &s->subscriber);
}

/* -- locking --------------------------------------------------------------------------------- */

static void answer_attach(struct sb_session *s, struct span id) {
    struct sb_link *l = s->link;
    s->is_locked = true;
    buf_add_span(&s->id, id);
    stop_waiting(s);

    struct buf *out = &l->sb->additions;
    buf_clear(out);
    size_t mark = amqp1_begin_map(out);
    amqp1_put_symbol(out, span_str(SB_SESSION_FILTER));
    if (s->is_described)
        amqp1_put_descriptor(out, FILTER_DESCRIPTOR);
    amqp1_put_string(out, buf_span(&s->id));
    amqp1_end_counted(out, mark, 2);
    size_t filter_bytes = out->n;
    mark = amqp1_begin_map(out);
    amqp1_put_symbol(out, span_str("com.microsoft:locked-until-utc"));
    amqp1_put_long(out, s->lock.until * 10000 + DOTNET_EPOCH_TICKS);
    amqp1_end_counted(out, mark, 2);
    amqp1_accept(l->amqp, l->sb->service->limits.payload_bytes_most, span_of(out->p, filter_bytes),
                 span_of(out->p + filter_bytes, out->n - filter_bytes));
    sb_connection_touch(l->connection);
    wake(s);
}

static enum err lock_next(struct sb_session *s) {
    struct span key;
    enum err e =
        engine_key_lock_next(engine_of(s), now_of(s), s->link->entity.name, &s->lock, &key);
    if (e == OK) /* other protocols allow binary keys */
        answer_attach(s, span_is_utf8(key) ? key : span_str(""));
    return e;
}

static bool on_offer(struct subscriber *subscriber, bool is_shared) {
    (void)is_shared;
    return lock_next((struct sb_session *)subscriber) == OK;
}

static bool lock_named(struct sb_session *s, struct span id, struct sb_error *error) {
    const struct sb_entity *entity = &s->link->entity;
    if (id.n > LIMIT_KEY || !span_is_utf8(id))
        return sb_fail(error, SB_ARGUMENT_ERROR, "A session id must be at most %d bytes of UTF-8.",
                       LIMIT_KEY);
    enum err e = engine_key_lock(engine_of(s), now_of(s), entity->name, id, &s->lock);
    if (e == ERR_IN_USE)
        return sb_fail(error, SB_SESSION_CANNOT_BE_LOCKED,
                       "The session '%.*s' cannot be accepted: another receiver holds it.",
                       SB_TEXT(id));
    if (e == OK)
        answer_attach(s, id);
    return sb_check(error, e, entity->path);
}

static int64_t wait_ms_of(const struct amqp1_attach *attach) {
    const struct amqp1_value properties = amqp1_decode(attach->properties);
    const struct amqp1_value timeout = amqp1_map_get(&properties, "com.microsoft:timeout");
    int64_t ms;
    if (!amqp1_integer(&timeout, &ms) || ms < 0)
        return WAIT_DEFAULT_MS;
    return ms < INT32_MAX ? ms : INT32_MAX;
}

bool sb_session_attach(struct sb_link *l, const struct amqp1_attach *attach,
                       const struct amqp1_value *filter, struct sb_error *error) {
    struct service *service = l->sb->service;
    const struct amqp1_value id = amqp1_unwrap(filter);
    if (id.type != AMQP1_NULL && !amqp1_is_text(&id))
        return sb_fail(error, SB_ARGUMENT_ERROR, "The session filter must be a string or null.");
    struct sb_session *s = l->session = mem_alloc(sizeof *s);
    s->subscriber.take = on_offer;
    s->lock.wake = on_wake;
    s->link = l;
    s->is_described = filter->type == AMQP1_DESCRIBED;
    s->wait_until = now_of(s) + wait_ms_of(attach);
    buf_init(&s->id, SIZE_MAX);
    LIST_INSERT_HEAD(&l->sb->sessions, s, in_all);
    plan_review(l->sb, now_of(s), s->wait_until);
    if (id.type != AMQP1_NULL)
        return lock_named(s, id.bytes, error);
    enum err e = lock_next(s);
    if (e == ERR_NO_MESSAGE)
        e = subscribers_add(&service->subscribers, now_of(s), l->entity.name, &s->subscriber);
    return sb_check(error, e, l->entity.path);
}

/* A worker that crashes never closes its link. Counting that lets the message that kills it become a dead letter. */
static struct settle outcome_of(const struct sb_link *l) {
    const struct amqp1_connection *c = &l->connection->amqp;
    if (c->phase != AMQP1_CLOSED || c->is_closed_by_peer || l->sb->is_draining)
        return (struct settle){.action = SETTLE_RETURN, .tried = WAS_BUFFERED};
    return (struct settle){.action = SETTLE_FAIL,
                           .delay_ms = -1,
                           .is_generic = true,
                           .error_class = span_str("connection_lost"),
                           .error = span_str("the connection of the session's receiver broke")};
}

void sb_session_release(struct sb_link *l) {
    struct sb_session *s = l->session;
    if (s == NULL)
        return;
    if (s->is_locked) {
        const struct settle outcome = outcome_of(l);
        bool is_held = engine_key_is_held(engine_of(s), now_of(s), &s->lock);
        engine_key_unlock(engine_of(s), now_of(s), &s->lock, is_held ? &outcome : NULL);
    }
    stop_waiting(s);
    if (s->is_woken)
        TAILQ_REMOVE(&l->sb->woken_sessions, s, in_woken);
    LIST_REMOVE(s, in_all);
    buf_release(&s->id);
    free(s);
    l->session = NULL;
}

struct key_lock *sb_session_lock(const struct sb_link *l) {
    return l->session != NULL && l->session->is_locked ? &l->session->lock : NULL;
}

struct key_lock *sb_session_find(const struct sb_link *node, struct span id,
                                 struct sb_error *error) {
    for (const struct sb_link *l = LIST_FIRST(&node->connection->links); l != NULL;
         l = LIST_NEXT(l, in_connection)) {
        struct sb_session *s = l->session;
        if (s != NULL && s->is_locked && span_equal(buf_span(&s->id), id) &&
            span_equal(l->entity.name, node->entity.name) &&
            engine_key_is_held(engine_of(s), now_of(s), &s->lock))
            return &s->lock;
    }
    sb_fail(error, SB_SESSION_LOCK_LOST, "This connection does not hold the lock on the session.");
    return NULL;
}

/* -- time ------------------------------------------------------------------------------------ */

/* False if the link must be closed. */
static bool review(struct sb_session *s, int64_t now, struct sb_error *error) {
    if (s->is_locked) {
        wake(s);
        return engine_key_is_held(engine_of(s), now, &s->lock) ||
               sb_fail(error, SB_SESSION_LOCK_LOST, "The lock on the session has expired.");
    }
    enum err e = lock_next(s);
    if (e == ERR_NO_MESSAGE)
        return now < s->wait_until ||
               sb_fail(error, SB_TIMEOUT, "No session became available in time.");
    return sb_check(error, e, s->link->entity.path);
}

static void review_all(struct servicebus *sb, int64_t now) {
    sb->sessions_due_at = TIME_NEVER;
    for (struct sb_session *s = LIST_FIRST(&sb->sessions), *next; s != NULL; s = next) {
        struct sb_error error;
        next = LIST_NEXT(s, in_all);
        if (review(s, now, &error))
            plan_review(sb, now, s->is_locked ? s->lock.until : s->wait_until);
        else
            sb_link_close(s->link, &error);
    }
}

void sb_sessions_serve(struct servicebus *sb) {
    int64_t now = service_now(sb->service);
    if (sb->sessions_due_at <= now)
        review_all(sb, now);
    /* A delivery wakes its session again; that waits for the next call. */
    const struct sb_session *last = TAILQ_LAST(&sb->woken_sessions, sb_session_queue);
    for (bool is_done = last == NULL; !is_done;) {
        struct sb_session *s = TAILQ_FIRST(&sb->woken_sessions);
        is_done = s == last;
        TAILQ_REMOVE(&sb->woken_sessions, s, in_woken);
        s->is_woken = false;
        s->link->type->flow(s->link);
    }
}
