#include "service/long_poll.h"

#include <assert.h>
#include <stddef.h>
#include <string.h>

static struct long_poll *poll_of(struct subscriber *s) {
    return (struct long_poll *)(void *)((char *)s - offsetof(struct long_poll, subscriber));
}

static bool on_ready(struct subscriber *s, bool is_shared) {
    (void)is_shared;
    return poll_of(s)->hooks->claim(poll_of(s));
}

static void on_timeout(struct loop_timer *t) {
    struct long_poll *p = (struct long_poll *)t;
    p->hooks->expire(p);
}

enum err long_poll_start(struct long_poll *p, struct service *s,
                         const struct long_poll_hooks *hooks, struct span queue, uint32_t worker,
                         int64_t wait_ms) {
    assert(queue.n <= sizeof p->queue_text);
    p->subscriber = (struct subscriber){.take = on_ready};
    enum err e = subscribers_add(&s->subscribers, service_now(s), queue, &p->subscriber);
    if (e != OK)
        return e;
    p->service = s;
    p->hooks = hooks;
    p->worker = worker;
    p->queue = span_of(memcpy(p->queue_text, queue.p, queue.n), queue.n);
    workers_wait(&s->workers, worker);
    loop_timer_init(s->loop, &p->timer, on_timeout);
    loop_timer_start(&p->timer, wait_ms);
    return OK;
}

void long_poll_stop(struct long_poll *p) {
    struct service *s = p->service;
    subscribers_remove(&s->subscribers, &p->subscriber);
    workers_wait_no_more(&s->workers, service_now(s), p->worker);
    loop_timer_close(&p->timer);
}

void long_polls_expire(struct service *s, const struct queue *q) {
    for (struct subscriber *w; (w = subscribers_find(&s->subscribers, q, on_ready)) != NULL;)
        poll_of(w)->hooks->expire(poll_of(w));
}
