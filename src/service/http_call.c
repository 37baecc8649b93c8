#include "service/http_call.h"

#include "engine/prefetch.h"

static void on_commit(struct barrier_waiter *w) {
    connection_go_on(((struct http_call *)w)->connection);
}

static void on_retry(struct loop_timer *t) {
    const struct http_call *c = (void *)((char *)t - offsetof(struct http_call, retry));
    connection_go_on(c->connection);
}

static void on_memory(struct reply_waiter *w) {
    struct http_call *c = (void *)((char *)w - offsetof(struct http_call, memory));
    loop_timer_start(&c->retry, 0);
}

void http_call_init(struct http_call *c, struct service *s, struct connection *k) {
    *c = (struct http_call){
        .commit.done = on_commit, .memory.wake = on_memory, .service = s, .connection = k};
    loop_timer_init(s->loop, &c->retry, on_retry);
}

void http_call_release(struct http_call *c) {
    loop_timer_close(&c->retry);
    reply_wait_cancel(&c->memory);
    barrier_cancel(&c->service->barrier, &c->commit);
}

void http_call_hold(struct http_call *c, struct reply *reply) {
    reply->is_held = !service_is_committed(c->service, service_position(c->service));
    if (reply->is_held)
        service_wait(c->service, &c->commit);
}

bool http_call_admit_reply(struct http_call *c, size_t bytes) {
    if (reply_admit(connection_account(c->connection), bytes, &c->memory))
        return true;
    connection_stall(c->connection);
    return false;
}

void http_call_retry_later(struct http_call *c) {
    connection_stall(c->connection);
    loop_timer_start(&c->retry, PREFETCH_RETRY_MS);
}
