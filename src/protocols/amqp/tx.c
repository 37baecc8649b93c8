/* Transactions, and the switch to confirms. Commit does the publishings in their order, then the
 * acknowledgements, in one frame of the log, and commit-ok comes when that is on disk. A transaction that does
 * not fit one frame or one loop iteration is done all the same, but is not atomic. What can't be done is found before
 * anything is: each publishing is tried when it comes, and all of them together at the commit. */
#include "engine/transaction.h"
#include "protocols/amqp/front.h"
#include "wire/amqp/content.h"

#include "base/mem.h"
#include "engine/prefetch.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

enum {
    TX_ITEMS_MAX = 10000,
    TX_BYTES_MAX = 64 * 1024 * 1024,
};

struct kept {
    uint8_t *bytes; /* exchange, key, header, body; owned */
    size_t exchange_bytes, key_bytes, header_bytes, body_bytes;
    bool mandatory;
};

struct to_settle {
    struct delivery delivery;
    struct settlement outcome;
};

struct tx {
    struct kept *kept;
    size_t kept_count, kept_cap;
    size_t done;     /* of kept: by a commit that waits for room, or is at work */
    bool is_tried;   /* it begins, or has */
    bool is_refused; /* one of those, by a queue */
    struct to_settle *settles;
    size_t settle_count, settle_cap;
    size_t prefetched; /* of settles */
    size_t bytes;
    struct settlement outcome; /* of those that are being taken */
};

static struct tx *need(struct channel *c) {
    if (c->tx == NULL)
        c->tx = mem_alloc(sizeof *c->tx);
    return c->tx;
}

static void release(struct channel *c, struct tx *t) {
    buffered_remove(c->session, t->bytes);
    for (size_t i = 0; i < t->kept_count; i++)
        free(t->kept[i].bytes);
    free(t->kept);
    free(t->settles);
    free(t);
}

/* -- what is kept ---------------------------------------------------------------------------- */

static uint8_t *put(uint8_t *at, struct span s) {
    if (s.n > 0)
        memcpy(at, s.p, s.n);
    return at + s.n;
}

bool tx_publish(struct channel *c, const struct publication *p, struct span header) {
    struct tx *t = need(c);
    struct kept k = {
        .exchange_bytes = p->exchange.n,
        .key_bytes = p->key.n,
        .header_bytes = header.n,
        .body_bytes = p->body.n,
        .mandatory = p->mandatory,
    };
    struct publish_trial trial = {0};
    if (publish_try(c, p, &trial) == PUBLISH_FAILED)
        return false;
    size_t n = p->exchange.n + p->key.n + header.n + p->body.n;
    if (t->kept_count >= TX_ITEMS_MAX || (t->bytes > 0 && t->bytes + n > TX_BYTES_MAX)) {
        channel_fail(c, CODE_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD,
                     "a transaction of more than %d publishings or %d bytes", TX_ITEMS_MAX,
                     TX_BYTES_MAX);
        return false;
    }
    k.bytes = mem_alloc(n + 1);
    put(put(put(put(k.bytes, p->exchange), p->key), header), p->body);
    if (t->kept_count == t->kept_cap) {
        t->kept_cap = t->kept_cap ? t->kept_cap * 2 : 16;
        t->kept = mem_grow(t->kept, t->kept_cap * sizeof *t->kept);
    }
    t->kept[t->kept_count++] = k;
    t->bytes += n;
    return true;
}

static void keep_settle(void *ctx, const struct delivery *d) {
    struct tx *t = ctx;
    if (t->settle_count == t->settle_cap) {
        t->settle_cap = t->settle_cap ? t->settle_cap * 2 : 16;
        t->settles = mem_grow(t->settles, t->settle_cap * sizeof *t->settles);
    }
    t->settles[t->settle_count++] = (struct to_settle){.delivery = *d, .outcome = t->outcome};
}

bool tx_settle(struct channel *c, uint64_t tag, bool multiple, struct settlement outcome) {
    struct tx *t = need(c);
    t->outcome = outcome;
    if (!deliveries_take(c, tag, multiple, keep_settle, t))
        return false;
    if (t->settle_count > TX_ITEMS_MAX)
        channel_fail(c, CODE_PRECONDITION_FAILED, AMQP_BASIC_ACK_METHOD,
                     "a transaction of more than %d acknowledgements", TX_ITEMS_MAX);
    return true;
}

/* -- its end --------------------------------------------------------------------------------- */

static void roll_back(struct channel *c, struct tx *t) {
    struct delivery *all = mem_alloc((t->settle_count + 1) * sizeof *all);
    for (size_t i = 0; i < t->settle_count; i++)
        all[i] = t->settles[i].delivery;
    unsettled_put_back(&c->unacked, all, t->settle_count);
    free(all);
    release(c, t);
}

void tx_free(struct channel *c) {
    struct tx *t = c->tx;
    c->tx = NULL;
    if (t != NULL)
        roll_back(c, t);
}

bool tx_settles(const struct channel *c, uint64_t id) {
    for (size_t i = 0; c->tx != NULL && i < c->tx->settle_count; i++)
        if (c->tx->settles[i].delivery.id == id)
            return true;
    return false;
}

static enum published_how publish_kept(struct channel *c, const struct kept *k,
                                       struct publish_trial *trial) {
    struct content_head content;
    struct publication p = {.mandatory = k->mandatory, .content = &content};
    p.exchange = span_of(k->bytes, k->exchange_bytes);
    p.key = span_of(p.exchange.p + p.exchange.n, k->key_bytes);
    struct span header = span_of(p.key.p + p.key.n, k->header_bytes);
    p.body = span_of(header.p + header.n, k->body_bytes);
    enum err e = content_head_read(header, &content);
    assert(e == OK); /* as it was before */
    return trial != NULL ? publish_try(c, &p, trial) : publish_now(c, &p);
}

/* What would come of all of it; a channel that failed has no transaction any more. */
static enum published_how try_all(struct channel *c, const struct tx *t,
                                  struct publish_trial *trial) {
    enum published_how how = PUBLISH_DONE;
    for (size_t i = 0; how == PUBLISH_DONE && i < t->kept_count; i++)
        how = publish_kept(c, &t->kept[i], trial);
    if (how == PUBLISH_GOES_ON)
        publish_resume_later(c);
    if (how == PUBLISH_REFUSED)
        channel_fail(c, CODE_PRECONDITION_FAILED, AMQP_TX_COMMIT_METHOD,
                     "a queue is full and refuses: nothing of the transaction was done");
    return how;
}

static void reserve_frame(struct channel *c, const struct tx *t, size_t bytes) {
    struct service *s = c->session->amqp->service;
    settler_flush(
        c->session->amqp->service->settler); /* other channels' outcomes are not reserved for */
    for (size_t i = 0; i < t->settle_count; i++) {
        const struct delivery *d = &t->settles[i].delivery;
        const struct settle item = {.action = t->settles[i].outcome.action, .id = d->id};
        bytes += engine_settle_bytes(s->engine, service_now(s), d->source->name, &item);
    }
    enum err e = engine_transaction_begin(s->engine, bytes, t->kept_count > 0);
    assert(e == OK || e == ERR_TOO_LARGE || e == ERR_DISK_FULL);
}

static enum published_how publish_all(struct channel *c, struct tx *t) {
    struct publish_trial trial = {0};
    enum published_how how = t->is_tried ? PUBLISH_DONE : try_all(c, t, &trial);
    if (how != PUBLISH_DONE)
        return how;
    if (!t->is_tried)
        reserve_frame(c, t, trial.room);
    t->is_tried = true;
    while (how == PUBLISH_DONE && t->done < t->kept_count) {
        how = publish_kept(c, &t->kept[t->done], NULL);
        if (how != PUBLISH_DONE && how != PUBLISH_REFUSED)
            return how;
        t->is_refused |= how == PUBLISH_REFUSED; /* consumers had less room than it seemed */
        t->done++;
        how = PUBLISH_DONE;
    }
    return how;
}

static void finish_commit(struct channel *c, struct tx *t) {
    bool is_refused = t->is_refused;
    c->tx = NULL;
    for (size_t i = 0; i < t->settle_count; i++)
        delivery_settle(c, &t->settles[i].delivery, t->settles[i].outcome);
    settler_flush(c->session->amqp->service->settler);
    release(c, t);
    channel_wake_consumers(c);
    amqp_tx_commit_ok_t ok = {0};
    if (is_refused)
        channel_fail(c, CODE_PRECONDITION_FAILED, AMQP_TX_COMMIT_METHOD, "partial tx completion");
    else
        channel_send(c, true, AMQP_TX_COMMIT_OK_METHOD, &ok);
}

static void commit(struct channel *c) {
    struct engine *engine = c->session->amqp->service->engine;
    struct tx *t = need(c);
    enum published_how how = publish_all(c, t);
    if (how == PUBLISH_DONE)
        finish_commit(c, t);
    else if (how == PUBLISH_WAITS)
        session_wait_for_room(c);
    engine_transaction_end(engine);
}

static bool prefetch(struct channel *c) {
    struct engine *engine = c->session->amqp->service->engine;
    for (struct tx *t = need(c); t->prefetched < t->settle_count; t->prefetched++) {
        const struct to_settle *s = &t->settles[t->prefetched];
        if (!engine_prefetch_settle(engine, s->delivery.id, s->outcome.action))
            return false;
    }
    return true;
}

void tx_again(struct channel *c) {
    commit(c);
    method_pool_clear(c->session->amqp->pool);
}

/* -- methods --------------------------------------------------------------------------------- */

void tx_method(struct channel *c, const struct method *m) {
    if (m->id == AMQP_TX_SELECT_METHOD) {
        if (c->confirms) {
            channel_fail(c, CODE_PRECONDITION_FAILED, m->id,
                         "cannot switch from confirm to tx mode");
            return;
        }
        c->is_tx = true;
        amqp_tx_select_ok_t ok = {0};
        channel_send(c, false, AMQP_TX_SELECT_OK_METHOD, &ok);
    } else if (m->id != AMQP_TX_COMMIT_METHOD && m->id != AMQP_TX_ROLLBACK_METHOD) {
        channel_unexpected(c, m);
    } else if (!c->is_tx) {
        channel_fail(c, CODE_PRECONDITION_FAILED, m->id, "channel is not transactional");
    } else if (m->id == AMQP_TX_COMMIT_METHOD) {
        if (prefetch(c))
            commit(c);
        else
            session_postpone(c->session);
    } else {
        tx_free(c);
        amqp_tx_rollback_ok_t ok = {0};
        channel_send(c, false, AMQP_TX_ROLLBACK_OK_METHOD, &ok);
    }
}

void confirm_method(struct channel *c, const struct method *m) {
    if (m->id != AMQP_CONFIRM_SELECT_METHOD) {
        channel_unexpected(c, m);
        return;
    }
    if (c->is_tx) {
        channel_fail(c, CODE_PRECONDITION_FAILED, m->id, "cannot switch from tx to confirm mode");
        return;
    }
    c->confirms = true;
    amqp_confirm_select_ok_t ok = {0};
    if (!((const amqp_confirm_select_t *)m->decoded)->nowait)
        channel_send(c, false, AMQP_CONFIRM_SELECT_OK_METHOD, &ok);
}
