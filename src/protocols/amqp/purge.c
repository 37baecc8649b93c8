/* queue.purge: of many messages so many a turn. Until all are gone the session is not read, so that what
 * its client sends next finds them gone; what others send to the queue meanwhile stays there. */
#include "protocols/amqp/front.h"

#include "base/mem.h"

#include <stdlib.h>

struct purging {
    struct purging *next;
    struct channel *channel; /* NULL: it has ended, and nobody is told */
    struct buf queue, user;
    struct purge purge;
    bool nowait;
};

static void tell(struct channel *c, const struct purge *p, bool nowait) {
    uint32_t n = p->count > UINT32_MAX ? UINT32_MAX : (uint32_t)p->count;
    amqp_queue_purge_ok_t ok = {.message_count = n};
    if (!nowait)
        channel_send(c, true, AMQP_QUEUE_PURGE_OK_METHOD, &ok);
}

static enum err step(struct amqp *a, struct span queue, struct span user, struct purge *p) {
    const struct act act = {.actor = user, .reason = span_str("queue.purge over AMQP")};
    return engine_queue_purge_some(a->service->engine, service_now(a->service), queue, &act, p);
}

void purge_begin(struct channel *c, struct span queue, bool nowait) {
    struct amqp *a = c->session->amqp;
    struct purge purge = {0};
    enum err e = step(a, queue, span_str(c->session->user), &purge);
    if (e != OK) {
        channel_fail_err(c, AMQP_QUEUE_PURGE_METHOD, e);
        return;
    }
    if (purge.is_over) {
        tell(c, &purge, nowait);
        return;
    }
    struct purging *p = mem_alloc(sizeof *p);
    p->channel = c;
    p->purge = purge;
    p->nowait = nowait;
    buf_init(&p->queue, SIZE_MAX);
    buf_add_span(&p->queue, queue);
    buf_init(&p->user, SIZE_MAX);
    buf_add_str(&p->user, c->session->user);
    p->next = a->purgings;
    a->purgings = p;
    c->purging = p;
    c->session->is_settling = true;
}

void purge_leave(struct channel *c) {
    if (c->purging == NULL)
        return;
    c->purging->channel = NULL;
    c->purging = NULL;
    c->session->is_settling = false;
}

static void purging_free(struct purging *p) {
    buf_release(&p->queue);
    buf_release(&p->user);
    free(p);
}

static void end(struct purging *p, enum err e) {
    struct channel *c = p->channel;
    if (c == NULL)
        return;
    struct session *s = c->session;
    purge_leave(c);
    if (e == OK)
        tell(c, &p->purge, p->nowait);
    else
        channel_fail_err(c, AMQP_QUEUE_PURGE_METHOD, e);
    session_settled(s);
}

bool purges_go_on(struct amqp *a) {
    if (service_defers_background(a->service))
        return false;
    for (struct purging **link = &a->purgings; *link != NULL;) {
        struct purging *p = *link;
        enum err e = step(a, buf_span(&p->queue), buf_span(&p->user), &p->purge);
        if (e == OK && !p->purge.is_over) {
            link = &p->next;
            continue;
        }
        *link = p->next;
        end(p, e);
        purging_free(p);
    }
    return a->purgings != NULL;
}

void purges_release(struct amqp *a) {
    for (struct purging *p = a->purgings, *next; p != NULL; p = next) {
        next = p->next;
        purging_free(p);
    }
    a->purgings = NULL;
}
