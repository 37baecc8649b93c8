#include "service/http_call.h"

static void on_commit(struct barrier_waiter *w) {
    connection_go_on(((struct http_call *)w)->connection);
}

void http_call_init(struct http_call *c, struct service *s, struct connection *k) {
    *c = (struct http_call){.commit.done = on_commit, .service = s, .connection = k};
}

void http_call_release(struct http_call *c) {
    barrier_cancel(&c->service->barrier, &c->commit);
}

void http_call_hold(struct http_call *c, struct reply *reply) {
    reply->is_held = !service_is_committed(c->service, service_position(c->service));
    if (reply->is_held)
        service_wait(c->service, &c->commit);
}
