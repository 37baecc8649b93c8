#include "engine/transaction.h"
#include "base/mem.h"
#include "engine/delivery/amend.h"
#include "engine/delivery/dead_letters/target.h"
#include "engine/delivery/key_locks.h"
#include "engine/delivery/length.h"
#include "engine/delivery/settle.h"
#include "engine/key_locks.h"
#include "engine/messages.h"
#include "engine/publish.h"
#include "engine/publish/forward.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/find.h"

#include <assert.h>
#include <stdlib.h>

/* For records that no single operation accounts for, such as a queue whose circuit breaker changes. */
#define SLACK_BYTES (LOG_DEATH_ROOM + LIMIT_DETAIL)

static size_t move_bytes(struct engine *e, int64_t now, const struct slot *s, enum reason reason) {
    struct target target;
    target_begin(&target);
    target_find(e, queue_at(&e->st, s->queue), s, now, &(struct failure_facts){.reason = reason},
                &target);
    size_t bytes = target.count ? target.bytes : 0;
    target_release(&target);
    return bytes;
}

size_t engine_settle_bytes(struct engine *e, int64_t now, struct span queue,
                           const struct settle *item) {
    uint32_t i;
    if (find_message(e, queue, item->id, &i) != OK)
        return 0;
    const struct slot *s = slot_at(&e->st, i);
    size_t bytes = log_record_bytes(STATE_RECORD_BYTES, 0);
    if (item->amendment)
        bytes += 2 * amendment_bytes(e, s, item->amendment); /* a move copies it */
    if (item->action == SETTLE_SUCCEED || s->state != STATE_PROCESSING)
        return bytes;
    enum reason reason = item->action == SETTLE_REJECT ? REASON_REJECTED : REASON_DELIVERY_LIMIT;
    return bytes + LOG_DEATH_ROOM + 2 * (item->error_class.n + item->error.n + item->detail.n) +
           move_bytes(e, now, s, reason);
}

static enum err begin(struct engine *e, size_t bytes, enum log_use use) {
    bytes += SLACK_BYTES;
    if (bytes > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    e->is_in_transaction = log_transaction_begin(e->log, use, bytes);
    return e->is_in_transaction ? OK : ERR_DISK_FULL;
}

enum err engine_transaction_begin(struct engine *e, size_t bytes, bool has_publishes) {
    return begin(e, bytes, has_publishes ? LOG_USE_ACCEPT : LOG_USE_CLAIM);
}

void engine_transaction_end(struct engine *e) {
    e->is_in_transaction = false;
    log_transaction_end(e->log);
}

/* -- engine_commit --------------------------------------------------------------------------- */

static enum err check_publishes(struct engine *e, int64_t now, const struct transaction *t,
                                struct enqueued *results, size_t *bytes) {
    struct publish_trial trial = {.is_strict = true};
    for (size_t i = 0; i < t->publish_count; i++) {
        struct publish p = t->publishes[i];
        assert(!p.is_partial && !p.trial);
        if (p.queue.n > 0 && !queue_in_use(&e->st, p.queue))
            return ERR_NO_QUEUE;
        p.trial = &trial;
        enum err err = engine_publish(e, now, &p, results);
        if (err != OK)
            return err;
        *bytes += LOG_STATE_ROOM; /* for the ids of messages that match no binding */
    }
    *bytes += trial.room;
    return OK;
}

static enum err check_settles(struct engine *e, int64_t now, const struct transaction *t,
                              size_t *bytes) {
    for (size_t i = 0; i < t->settle_count; i++) {
        const struct queue_settle *s = &t->settles[i];
        const struct queue *q = queue_in_use(&e->st, s->queue);
        enum err err = q ? settle_check(e, q, &s->item) : ERR_NO_QUEUE;
        if (err != OK)
            return err;
        for (size_t k = 0; k < i; k++)
            if (t->settles[k].item.id == s->item.id)
                return ERR_STALE_LEASE;
        *bytes += engine_settle_bytes(e, now, s->queue, &s->item);
    }
    return OK;
}

static enum err check_states(const struct engine *e, const struct transaction *t, size_t *bytes) {
    for (size_t i = 0; i < t->state_count; i++) {
        const struct key_state_change *c = &t->states[i];
        enum err err = key_state_check(e, c->queue, c->key, c->removes ? NULL : &c->state);
        if (err != OK)
            return err;
        *bytes += LOG_STATE_ROOM + c->state.n;
    }
    return OK;
}

/* Nothing can fail here: the log space is reserved, and is_committing lifts the limits that were checked. */
static void perform(struct engine *e, int64_t now, const struct transaction *t,
                    struct enqueued *results) {
    e->is_committing = true;
    for (size_t i = 0; i < t->publish_count; i++) {
        enum err err = engine_publish(e, now, &t->publishes[i], results);
        assert(err == OK);
    }
    for (size_t i = 0; i < t->settle_count; i++) {
        enum err result;
        enum err err = engine_settle(e, now, t->settles[i].queue, &t->settles[i].item, 1, &result);
        /* In a queue that rewinds, a failure also returns the later messages of its key. */
        assert(err == OK && (result == OK || result == ERR_STALE_LEASE));
    }
    for (size_t i = 0; i < t->state_count; i++) {
        const struct key_state_change *c = &t->states[i];
        enum err err =
            engine_key_state_put(e, now, c->queue, c->key, c->removes ? NULL : &c->state);
        assert(err == OK);
    }
    e->is_committing = false;
}

static enum log_use use_of(const struct transaction *t) {
    if (t->state_count > 0)
        return LOG_USE_ACCEPT;
    return t->publish_count > 0 ? publish_log_use(&t->publishes[0]) : LOG_USE_CLAIM;
}

enum err engine_commit(struct engine *e, int64_t now, const struct transaction *t) {
    assert(t->settle_count <= LIMIT_BATCH);
    struct enqueued *results = mem_grow(NULL, LIMIT_BATCH * sizeof *results);
    size_t bytes = 0;
    enum err err = check_settles(e, now, t, &bytes);
    if (err == OK)
        err = check_publishes(e, now, t, results, &bytes);
    if (err == OK)
        err = check_states(e, t, &bytes);
    if (err == OK)
        err = begin(e, bytes, use_of(t));
    if (err == OK) {
        perform(e, now, t, results);
        engine_transaction_end(e);
        (void)relieve(e, now);
    }
    free(results);
    return err;
}
