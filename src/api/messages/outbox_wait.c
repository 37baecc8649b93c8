#include "api/messages/outbox_wait.h"

#include "api/front.h"

static void on_wake(struct catch_up_waiter *waiter) {
    loop_timer_start(&((struct outbox_wait *)waiter)->timer, 0);
}

static void on_timer(struct loop_timer *t) {
    struct outbox_wait *w = (void *)((char *)t - offsetof(struct outbox_wait, timer));
    catch_up_cancel(&w->waiter);
    connection_go_on(w->connection);
}

static void stall(struct outbox_wait *w, const struct call *c) {
    struct loop *loop = c->service->loop;
    if (w->connection == NULL) {
        w->connection = c->connection;
        w->waiter.wake = on_wake;
        buf_init(&w->queue, LIMIT_HEAD);
        loop_timer_init(loop, &w->timer, on_timer);
    }
    buf_clear(&w->queue);
    buf_add(&w->queue, c->queue.p, c->queue.n);
    w->waiter.request.queue = buf_span(&w->queue);
    catch_up_wait(c->service->sources, &w->waiter);
    loop_timer_start(&w->timer, w->waiter.request.deadline - loop_now(loop));
    connection_stall(c->connection);
}

bool call_await_outboxes(struct call *c) {
    struct sources *sources = c->service->sources;
    struct catch_up_request *request = &c->outbox_wait->waiter.request;
    if (request->ticket == 0) {
        request->ticket = catch_up_ticket(sources);
        c->outbox_wait->started_at = loop_now(c->service->loop);
        request->deadline = c->outbox_wait->started_at + CATCH_UP_WAIT_MS;
    }
    request->queue = c->queue;
    const struct catch_up_status status = catch_up_poll(sources, request);
    c->lagging_outbox = status.source;
    c->comes_again = status.state == CATCH_UP_READING;
    if (c->comes_again && c->reading == NULL) /* a request with a large body has its own timer */
        stall(c->outbox_wait, c);
    return !c->comes_again;
}

int64_t call_outbox_wait_ms(const struct call *c) {
    return loop_now(c->service->loop) - c->outbox_wait->started_at;
}

uint64_t call_lagging_ticket(const struct call *c) {
    return c->lagging_outbox.n > 0 ? c->outbox_wait->waiter.request.ticket : 0;
}

void outbox_wait_reset(struct outbox_wait *w) {
    w->waiter.request.ticket = 0;
}

void outbox_wait_release(struct outbox_wait *w) {
    catch_up_cancel(&w->waiter);
    loop_timer_close(&w->timer);
    buf_release(&w->queue);
}
