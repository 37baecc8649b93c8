#include "service/consumers/long_poll.h"

#include "engine/prefetch.h"
#include "service/consumers/internal.h"

static void on_timeout(struct loop_timer *t) {
    if (!consumer_expire(
            (struct consumer *)(void *)((char *)t - offsetof(struct long_poll, timer))))
        loop_timer_start(t, PREFETCH_RETRY_MS);
}

enum err long_poll_start(struct long_poll *p, struct service *s, const struct consumer_ops *ops,
                         struct span queue, const struct claim *claim, int64_t wait_ms) {
    p->consumer.ops = ops;
    p->consumer.kind = CONSUMER_POLL;
    p->consumer.claim = *claim;
    p->consumer.claim.is_one_shot = true;
    enum err e = consumer_attach(s->consumers, &p->consumer, queue, NULL);
    if (e != OK)
        return e;
    workers_wait(&s->workers, claim->holder);
    loop_timer_init(s->loop, &p->timer, on_timeout);
    loop_timer_start(&p->timer, wait_ms);
    return OK;
}

void long_poll_stop(struct long_poll *p) {
    struct service *s = p->consumer.all->service;
    consumer_detach(&p->consumer);
    workers_wait_no_more(&s->workers, service_now(s), p->consumer.claim.holder);
    loop_timer_close(&p->timer);
}

struct room long_poll_room(struct consumer *c, bool is_urgent) {
    (void)is_urgent;
    return (struct room){.messages = (uint32_t)c->claim.count, .bytes = c->claim.bytes_max};
}
