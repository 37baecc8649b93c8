/* The routes of a worker process: its presence connection (service/consumers/presence.h), and the end of its long polls. */
#include "api/messages/presence.h"

#include "api/front.h"
#include "base/mem.h"
#include "http/stream.h"
#include "net/refusals.h"
#include "service/consumers/consumer.h"
#include "service/consumers/presence.h"

#include <stddef.h>
#include <stdlib.h>

struct presence_stream {
    struct stream stream; /* first */
    struct presence presence;
    struct presences *all;
};

struct span call_process_id(const struct call *c) {
    return request_header(c->request, "Nixie-Process");
}

static bool require_process_id(struct call *c) {
    if (call_process_id(c).n == 0)
        field_error_add(&c->api->errors, "", "Nixie-Process", "required", "is required");
    return call_is_valid(c);
}

static void on_heartbeat(struct presence *p) {
    struct stream *s = (void *)((char *)p - offsetof(struct presence_stream, presence));
    if (stream_has_room(s))
        stream_write(s, span_str("\n"));
}

static void on_more(struct stream *s) {
    (void)s;
}

static void on_closed(struct stream *s) {
    struct presence_stream *p = (struct presence_stream *)s;
    presence_close(p->all, &p->presence, s->was_closed_by_peer);
    free(p);
}

static void on_drain(struct stream *s) {
    stream_end(s, STREAM_LEAVES);
    on_closed(s);
}

/* A proxy connects from a port of its own. Returns nothing for a direct connection. */
static struct span proxy_of(const struct connection *k, int64_t client_port) {
    if (connection_relay(k) != NULL)
        return span_str(connection_relay(k));
    const struct span peer = span_str(connection_peer(k));
    if (address_port(peer) == client_port)
        return (struct span){0};
    return peer;
}

void handle_presence(struct call *c) {
    static const char *const names[] = {"local_port", NULL};
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    const struct fields f = {.object = json, .prefix = "", .errors = &c->api->errors};
    if (json != NULL && !json_is(json, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    const int64_t port = field_int(&f, "local_port", 0, UINT16_MAX, 0);
    fields_known(&f, names);
    if (!require_process_id(c))
        return;
    struct presences *all = c->service->presences;
    if (presences_count(all) >= c->service->limits.connections_max) {
        presences_note_request(all, call_process_id(c));
        refusal_note(c->service->loop, SERVER_LIMIT_CONSUMERS, connection_peer(c->connection));
        reply_problem(&c->reply, 429, "too many connections",
                      "the limit of presence connections is reached");
        c->reply.closes = true;
        return;
    }
    struct presence_stream *p = mem_alloc(sizeof *p);
    p->all = all;
    p->stream = (struct stream){.more = on_more,
                                .closed = on_closed,
                                .drain = on_drain,
                                .ends_with_peer = true,
                                .is_uncounted = true};
    p->presence.heartbeat = on_heartbeat;
    const struct proxy_route route = {proxy_of(c->connection, port),
                                      request_header(c->request, "Host")};
    presence_open(all, &p->presence, call_process_id(c), route);
    c->reply.content_type = "text/plain";
    reply_header(&c->reply, "X-Accel-Buffering", "no");
    buf_add_byte(c->reply.body, '\n');
    c->reply.stream = &p->stream;
}

void handle_polls_end(struct call *c) {
    if (!require_process_id(c))
        return;
    consumers_end_polls(c->service->consumers, c->queue, call_process_id(c));
    c->reply.status = 204;
}
