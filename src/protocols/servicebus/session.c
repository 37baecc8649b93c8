#include "protocols/servicebus/session.h"

#include "base/mem.h"
#include "engine/prefetch.h"
#include "wire/amqp1/writer.h"

#include <stdlib.h>

#define FILTER_DESCRIPTOR UINT64_C(0x137000000c)
#define DOTNET_EPOCH_TICKS INT64_C(621355968000000000)

enum {
    WAIT_DEFAULT_MS = 65000,
    /* The engine does not report a resumed queue, a closed breaker or an expired lease to a session. */
    REVIEW_MAX_MS = 1000,
    REVIEW_MIN_MS = 20,
};

/* A deferred message has left the line of its key, so the engine's lock does not cover it. */
struct deferred_delivery {
    uint64_t id;
    uint32_t lease;
};

struct sb_session {
    struct sb_link *link;
    bool is_described; /* the filter's value, which the answer must mirror */
    int64_t wait_until;
    struct buf id;
    struct deferred_delivery *deferred; /* settled ones stay until the next renewal */
    size_t deferred_count, deferred_cap;
    LIST_ENTRY(sb_session) in_all;
};

static struct engine *engine_of(const struct sb_session *s) {
    return s->link->sb->service->engine;
}

static int64_t now_of(const struct sb_session *s) {
    return service_now(s->link->sb->service);
}

static struct key_lock *lock_of(const struct sb_session *s) {
    return &s->link->consumer.lock;
}

static bool is_locked(const struct sb_session *s) {
    return s->link->consumer.claim.lock != NULL;
}

static void plan_review(struct servicebus *sb, int64_t now, int64_t deadline) {
    int64_t at = deadline < now + REVIEW_MIN_MS   ? now + REVIEW_MIN_MS
                 : deadline > now + REVIEW_MAX_MS ? now + REVIEW_MAX_MS
                                                  : deadline;
    if (at < sb->sessions_due_at)
        sb->sessions_due_at = at;
}

/* -- deferred messages ----------------------------------------------------------------------- */

void sb_session_add_deferred(struct sb_session *s, const uint64_t *ids, size_t n) {
    if (s->deferred_count + n > s->deferred_cap) {
        s->deferred_cap = 2 * (s->deferred_count + n);
        s->deferred = mem_grow(s->deferred, s->deferred_cap * sizeof *s->deferred);
    }
    for (size_t i = 0; i < n; i++)
        s->deferred[s->deferred_count++] =
            (struct deferred_delivery){ids[i], engine_claim_info(engine_of(s), ids[i]).lease};
}

/* Settles each like `item`, and forgets those that the session no longer held. Returns the last error. */
static enum err settle_deferred(struct sb_session *s, struct settle item) {
    enum err last_error = OK;
    size_t kept = 0;
    for (size_t i = 0; i < s->deferred_count; i++) {
        item.id = s->deferred[i].id;
        item.lease = s->deferred[i].lease;
        enum err result = OK;
        enum err e =
            engine_settle(engine_of(s), now_of(s), s->link->entity.name, &item, 1, &result);
        if (e != OK)
            last_error = e;
        if (e != OK || result == OK)
            s->deferred[kept++] = s->deferred[i];
    }
    s->deferred_count = kept;
    return last_error;
}

/* -- uncached messages ------------------------------------------------------------------------ */

/* True if all of its deliveries can be settled without waiting for the disk. */
static bool prefetch(const struct sb_session *s, enum settle_action action) {
    uint64_t ids[LIMIT_BATCH];
    const size_t n = engine_key_deliveries(engine_of(s), lock_of(s), ids);
    for (size_t i = 0; i < n + s->deferred_count; i++)
        if (!engine_prefetch_settle(engine_of(s), i < n ? ids[i] : s->deferred[i - n].id, action))
            return false;
    return true;
}

/* No other receiver can lock the key until the settler has finished. */
static void settle_later(struct sb_session *s, struct settle item) {
    uint64_t ids[LIMIT_BATCH];
    sb_session_add_deferred(s, ids, engine_key_deliveries(engine_of(s), lock_of(s), ids));
    for (size_t i = 0; i < s->deferred_count; i++) {
        item.id = s->deferred[i].id;
        item.lease = s->deferred[i].lease;
        settler_submit(s->link->sb->service->settler, s->link->entity.name, &item);
    }
}

/* -- locking --------------------------------------------------------------------------------- */

void sb_session_on_locked(struct consumer *c, struct span key) {
    struct sb_link *l = (struct sb_link *)c;
    struct sb_session *s = l->session;
    if (span_is_utf8(key)) /* other protocols allow binary keys */
        buf_add_span(&s->id, key);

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
    amqp1_put_long(out, lock_of(s)->until * 10000 + DOTNET_EPOCH_TICKS);
    amqp1_end_counted(out, mark, 2);
    amqp1_accept(l->amqp, l->sb->service->limits.payload_bytes_most, span_of(out->p, filter_bytes),
                 span_of(out->p + filter_bytes, out->n - filter_bytes));
    sb_connection_touch(l->connection);
}

static bool lock_named(struct sb_session *s, struct span id, struct sb_error *error) {
    const struct sb_entity *entity = &s->link->entity;
    if (id.n > LIMIT_KEY || !span_is_utf8(id))
        return sb_fail(error, SB_ARGUMENT_ERROR, "A session id must be at most %d bytes of UTF-8.",
                       LIMIT_KEY);
    enum err e = consumer_lock_key(&s->link->consumer, &id);
    if (e == ERR_IN_USE)
        return sb_fail(error, SB_SESSION_CANNOT_BE_LOCKED,
                       "The session '%.*s' cannot be accepted: another receiver holds it.",
                       SB_TEXT(id));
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
    const struct amqp1_value id = amqp1_unwrap(filter);
    if (id.type != AMQP1_NULL && !amqp1_is_text(&id))
        return sb_fail(error, SB_ARGUMENT_ERROR, "The session filter must be a string or null.");
    struct sb_session *s = l->session = mem_alloc(sizeof *s);
    s->link = l;
    s->is_described = filter->type == AMQP1_DESCRIBED;
    s->wait_until = now_of(s) + wait_ms_of(attach);
    buf_init(&s->id, SIZE_MAX);
    LIST_INSERT_HEAD(&l->sb->sessions, s, in_all);
    plan_review(l->sb, now_of(s), s->wait_until);
    if (id.type != AMQP1_NULL)
        return lock_named(s, id.bytes, error);
    enum err e = consumer_lock_key(&l->consumer, NULL);
    return e == ERR_NO_MESSAGE || e == ERR_UNCACHED || sb_check(error, e, l->entity.path);
}

/* A worker that crashes never closes its link. Counting that lets the message that kills it become a dead letter. */
static struct settle outcome_of(const struct sb_link *l) {
    if (!sb_connection_is_broken(l->connection))
        return (struct settle){.action = SETTLE_RETURN, .tried = WAS_BUFFERED};
    return (struct settle){
        .action = SETTLE_FAIL,
        .delay_ms = -1,
        .is_generic = true,
        .error_class = span_str("connection_lost"),
        .error =
            span_str("the connection of the session's receiver broke; the worker may have died")};
}

void sb_session_release(struct sb_link *l) {
    struct sb_session *s = l->session;
    if (s == NULL)
        return;
    if (is_locked(s)) {
        const struct settle outcome = outcome_of(l);
        bool is_held = engine_key_is_held(engine_of(s), now_of(s), lock_of(s));
        /* After an orderly detach, the key must be free at once. That reads only reported errors. */
        bool settles_now =
            is_held && (outcome.tried == WAS_BUFFERED || prefetch(s, outcome.action));
        if (settles_now) /* if this fails, their leases run out */
            (void)settle_deferred(s, outcome);
        else if (is_held)
            settle_later(s, outcome);
        engine_key_unlock(engine_of(s), now_of(s), lock_of(s), settles_now ? &outcome : NULL);
    }
    LIST_REMOVE(s, in_all);
    buf_release(&s->id);
    free(s->deferred);
    free(s);
    l->session = NULL;
}

static struct sb_session *find(const struct sb_link *node, struct span name, bool is_link_name,
                               struct sb_error *error) {
    for (const struct sb_link *l = LIST_FIRST(&node->connection->links); l != NULL;
         l = LIST_NEXT(l, in_connection)) {
        struct sb_session *s = l->session;
        if (s != NULL && is_locked(s) &&
            span_equal(is_link_name ? l->amqp->name : buf_span(&s->id), name) &&
            span_equal(l->entity.name, node->entity.name) &&
            engine_key_is_held(engine_of(s), now_of(s), lock_of(s)))
            return s;
    }
    sb_fail(error, SB_SESSION_LOCK_LOST, "This connection does not hold the lock on the session.");
    return NULL;
}

struct sb_session *sb_session_find(const struct sb_link *node, struct span id,
                                   struct sb_error *error) {
    return find(node, id, false, error);
}

struct sb_session *sb_session_find_by_link(const struct sb_link *node, struct span link_name,
                                           struct sb_error *error) {
    return find(node, link_name, true, error);
}

const struct key_lock *sb_session_lock(const struct sb_session *s) {
    return lock_of(s);
}

enum err sb_session_renew(struct sb_session *s) {
    if (!prefetch(s, SETTLE_EXTEND))
        return ERR_UNCACHED;
    enum err e = settle_deferred(s, (struct settle){.action = SETTLE_EXTEND});
    return e != OK ? e : engine_key_renew(engine_of(s), now_of(s), lock_of(s));
}

/* -- time ------------------------------------------------------------------------------------ */

/* False if the link must be closed. */
static bool review(struct sb_session *s, int64_t now, struct sb_error *error) {
    if (is_locked(s)) {
        consumer_wake(&s->link->consumer);
        return engine_key_is_held(engine_of(s), now, lock_of(s)) ||
               sb_fail(error, SB_SESSION_LOCK_LOST, "The lock on the session has expired.");
    }
    enum err e = consumer_lock_key(&s->link->consumer, NULL);
    if (e == ERR_NO_MESSAGE)
        return now < s->wait_until ||
               sb_fail(error, SB_TIMEOUT, "No session became available in time.");
    return e == ERR_UNCACHED || sb_check(error, e, s->link->entity.path);
}

void sb_sessions_review(struct servicebus *sb) {
    int64_t now = service_now(sb->service);
    if (now < sb->sessions_due_at && !sb->service->is_time_reset)
        return;
    sb->sessions_due_at = TIME_NEVER;
    for (struct sb_session *s = LIST_FIRST(&sb->sessions), *next; s != NULL; s = next) {
        struct sb_error error;
        next = LIST_NEXT(s, in_all);
        if (review(s, now, &error))
            plan_review(sb, now, is_locked(s) ? lock_of(s)->until : s->wait_until);
        else
            sb_link_close(s->link, &error);
    }
}
