/* The life of an HTTP server, and the operations on all of its connections. */
#include "http/internal.h"

#include <assert.h>

void http_server_init(struct http_server *h, const struct http_handler *handler, void *self,
                      const struct http_limits *limits) {
    *h = (struct http_server){.handler = handler, .self = self, .limits = *limits};
    buf_init(&h->body, HTTP_REPLY_MAX);
}

void http_server_share(struct http_server *h, const struct http_guest *guest) {
    assert(h->guest_count < HTTP_GUESTS && h->connections == NULL);
    h->guests[h->guest_count++] = *guest;
}

void http_server_release(struct http_server *h) {
    buf_release(&h->body);
}

void http_server_drain(struct http_server *h) {
    h->is_draining = true;
    struct connection *following;
    for (struct connection *k = h->connections; k != NULL; k = following) {
        following = k->next;
        if (k->phase == PHASE_WAITING && k->later->drain != NULL)
            k->later->drain(k->later);
        else if (k->phase == PHASE_STREAMING && k->stream->drain != NULL)
            k->stream->drain(k->stream);
        else if (k->phase == PHASE_STREAMING)
            k->options.keeps_alive = false;
        else if (k->phase == PHASE_HELD)
            k->options.keeps_alive = false;
        else if (k->phase == PHASE_READING && !k->has_begun && conn_out_pending(k->conn) > 0)
            close_after_flush(k, CLOSE_SHUTDOWN);
        else if (k->phase == PHASE_READING && !k->has_begun)
            conn_close(k->conn, CLOSE_SHUTDOWN);
    }
}

void http_server_reauthorize(struct http_server *h) {
    for (struct connection *k = h->connections, *following; k != NULL; k = following) {
        following = k->next;
        if (k->later == NULL && k->stream == NULL)
            continue;
        struct reply r;
        reply_init(&r, &h->body);
        if (handler_of(k)->is_still_authorized(connection_user(k), &r))
            continue;
        if (k->later == NULL) {
            conn_close(k->conn, CLOSE_DONE);
            continue;
        }
        k->later->closed(k->later);
        k->later = NULL;
        r.closes = true;
        connection_answer(k, &r);
    }
}
