/*     connecting (each allowed address in turn) -> tunneling -> handshaking -> exchanging <-> idle
 *
 * Only TLS through a proxy needs a tunnel. Plain HTTP is sent to the proxy with an absolute URL.
 * Sockets are edge-triggered, so a call on an idle connection costs one send and one receive. */
#include "outbound/pool.h"

#include "base/hash.h"
#include "base/mem.h"
#include "outbound/response.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/param.h>

enum {
    NEXT_ADDRESS_MS = 2000,
    IDLE_MS = 30000,
    IDLE_CONNECTIONS_MAX = 4096,
    COPIED_BODY_BYTES_MAX = 8192, /* a smaller body is sent together with the head */
    RECEIVE_BYTES = 16384,        /* a whole TLS record */
};

struct pooled_connection {
    struct hash_link by_origin; /* first */
    LIST_ENTRY(pooled_connection) link;
    struct connection_pool *pool;
    enum { CONNECTING, TUNNELING, HANDSHAKING, EXCHANGING, IDLE } state;
    int64_t deadline;
    struct url_origin origin;
    struct address_list addresses; /* the allowed ones, or the proxy's */
    unsigned addresses_tried;
    struct client_socket socket;
    bool is_reused, is_proxied, is_trusted;

    struct webhook_call *call;
    struct buf head;
    struct span unsent_head, unsent_body;
    struct response_reader response;
    enum response_state progress;
};

static uint64_t hash_origin(const struct url_origin *o) {
    return hash64(span_str(o->host), o->address.port);
}

static void connection_free(struct pooled_connection *c) {
    if (c->state == IDLE)
        hash_table_remove(&c->pool->idle, &c->by_origin);
    LIST_REMOVE(c, link);
    client_socket_close(&c->socket);
    buf_release(&c->head);
    free(c);
}

/* A status that has been received stands, even if the rest of the response is missing. */
static void fail(struct pooled_connection *c, const char *error_class, const char *reason) {
    if (c->call->result.status == 0)
        webhook_call_fail(c->call, error_class, reason);
    TAILQ_INSERT_TAIL(&c->pool->ended, c->call, link);
    connection_free(c);
}

static void clear_result(struct webhook_result *r) {
    buf_clear(&r->body);
    *r = (struct webhook_result){.body = r->body};
}

/* -- the proxy -------------------------------------------------------------------------------- */

/* Discards a response of the proxy, which must not pass for the endpoint's and may quote the proxy's credentials. `reason`
 * applies if there is no error status. */
static void fail_at_proxy(struct pooled_connection *c, const char *reason) {
    const struct proxy *proxy = c->pool->proxy;
    struct webhook_result *r = &c->call->result;
    const int status = r->status;
    clear_result(r);
    r->is_denied_by_proxy = proxy_status_is_denial(status);
    snprintf(r->error_class, sizeof r->error_class, "Proxy");
    if (status >= 300)
        proxy_describe_status(proxy, &c->origin, status, r->error, sizeof r->error);
    else
        snprintf(r->error, sizeof r->error, "cannot connect through the proxy %.80s: %s",
                 proxy->name, reason);
    TAILQ_INSERT_TAIL(&c->pool->ended, c->call, link);
    connection_free(c);
}

static bool is_forwarded(const struct pooled_connection *c) {
    return c->is_proxied && !c->origin.is_tls;
}

static bool is_answer_of_proxy(const struct pooled_connection *c) {
    return is_forwarded(c) && proxy_is_author(&c->response.evidence, c->call->result.status);
}

static void add_proxy_authorization(const struct proxy *proxy, struct buf *out) {
    if (proxy->authorization[0] != '\0')
        buf_printf(out, "\r\nProxy-Authorization: %s", proxy->authorization);
}

/* -- the exchange ----------------------------------------------------------------------------- */

static void write_head(const struct pooled_connection *c, struct buf *out) {
    const struct webhook_call *call = c->call;
    struct span target = url_target(call->url);
    buf_add_str(out, "POST ");
    if (is_forwarded(c)) {
        buf_add_str(out, "http://");
        url_add_authority(&call->origin, false, out);
    }
    buf_add_str(out, target.n > 0 && target.p[0] == '/' ? "" : "/");
    buf_add_span(out, target);
    buf_add_str(out, " HTTP/1.1\r\nHost: ");
    url_add_authority(&call->origin, false, out);
    if (is_forwarded(c))
        add_proxy_authorization(c->pool->proxy, out);
    if (!webhook_call_has_header(call, "User-Agent"))
        buf_add_str(out, "\r\nUser-Agent: nixie/" NIXIE_VERSION);
    if (!webhook_call_has_header(call, "Accept"))
        buf_add_str(out, "\r\nAccept: */*");
    const char *lines = (const char *)call->headers.p;
    for (size_t i = 0; i < call->headers.n; i += strlen(lines + i) + 1) {
        buf_add_str(out, "\r\n");
        buf_add_str(out, lines + i);
    }
    buf_add_str(out, "\r\nContent-Length: ");
    buf_add_u64(out, call->body.n);
    buf_add_str(out, "\r\n\r\n");
}

/* The peer may close an idle connection just as a request is sent, with or without a 408. That is no failure of the endpoint. */
static void retry_on_new_connection(struct pooled_connection *c) {
    clear_result(&c->call->result);
    c->call->needs_new_connection = true;
    TAILQ_INSERT_TAIL(&c->pool->waiting, c->call, link);
    connection_free(c);
}

static bool is_idle_timeout(const struct pooled_connection *c) {
    return c->is_reused && c->call->result.status == 408;
}

static void on_disconnect(struct pooled_connection *c) {
    if ((c->is_reused && c->response.bytes == 0 && !c->call->is_sent_once) || is_idle_timeout(c))
        retry_on_new_connection(c);
    else if (is_answer_of_proxy(c) || (is_forwarded(c) && c->call->result.status == 0))
        fail_at_proxy(c, c->socket.error);
    else
        fail(c, "Transfer", c->socket.error);
}

static void on_response(struct pooled_connection *c, bool is_reusable) {
    struct connection_pool *p = c->pool;
    if (!is_reusable && is_idle_timeout(c)) {
        retry_on_new_connection(c);
        return;
    }
    if (is_answer_of_proxy(c)) {
        fail_at_proxy(c, "");
        return;
    }
    if (c->call->result.status == 0)
        webhook_call_fail(c->call, "Transfer", "the response is not valid HTTP");
    TAILQ_INSERT_TAIL(&p->ended, c->call, link);
    if (!is_reusable || p->idle.count == IDLE_CONNECTIONS_MAX) {
        connection_free(c);
        return;
    }
    c->call = NULL;
    c->state = IDLE;
    c->deadline = p->now + IDLE_MS;
    hash_table_add(&p->idle, &c->by_origin, hash_origin(&c->origin));
}

/* Also reads during an upload and after it has failed, because a server may refuse a large body early. */
static void exchange(struct pooled_connection *c, uint32_t events) {
    enum socket_result sent = client_socket_send(&c->socket, &c->unsent_head);
    if (sent == SOCKET_OK)
        sent = client_socket_send(&c->socket, &c->unsent_body);
    if (events == 0 && sent != SOCKET_FAILED)
        return;
    uint8_t bytes[RECEIVE_BYTES];
    enum socket_result received = SOCKET_OK;
    for (size_t n;
         c->progress == RESPONSE_INCOMPLETE &&
         (received = client_socket_receive(&c->socket, bytes, sizeof bytes, &n)) == SOCKET_OK;)
        c->progress = response_reader_feed(&c->response, span_of(bytes, n));
    if (sent == SOCKET_WAIT && c->call->result.status / 100 == 2)
        return; /* the server accepted early and still needs the body */
    if (c->progress != RESPONSE_INCOMPLETE)
        on_response(c, c->progress == RESPONSE_COMPLETE && sent == SOCKET_OK &&
                           !(events & EPOLLRDHUP));
    else if (sent == SOCKET_FAILED || received == SOCKET_FAILED)
        on_disconnect(c);
}

static void begin_exchange(struct pooled_connection *c, uint32_t events) {
    c->state = EXCHANGING;
    c->deadline = c->call->deadline;
    buf_clear(&c->head);
    write_head(c, &c->head);
    c->unsent_body = buf_span(&c->call->body);
    if (c->unsent_body.n <= COPIED_BODY_BYTES_MAX) {
        buf_add_span(&c->head, c->unsent_body);
        c->unsent_body.n = 0;
    }
    c->unsent_head = buf_span(&c->head);
    c->progress = RESPONSE_INCOMPLETE;
    response_reader_init(&c->response, &c->call->result);
    exchange(c, events);
}

/* -- connecting ------------------------------------------------------------------------------- */

static void connect_next(struct pooled_connection *c) {
    const struct connection_pool *p = c->pool;
    struct epoll_event event = {.events = EPOLLIN | EPOLLOUT | EPOLLRDHUP | EPOLLET, .data.ptr = c};
    while (c->addresses_tried < c->addresses.count) {
        client_socket_close(&c->socket);
        if (!client_socket_connect(&c->socket, &c->addresses.items[c->addresses_tried++],
                                   c->is_proxied ? p->proxy->origin.zone : c->origin.zone))
            continue;
        int64_t left_ms = c->call->deadline - p->now;
        c->deadline =
            p->now +
            (c->addresses_tried < c->addresses.count ? MIN(left_ms / 2, NEXT_ADDRESS_MS) : left_ms);
        if (epoll_ctl(p->epoll_fd, EPOLL_CTL_ADD, c->socket.fd, &event) == 0)
            return;
        c->socket.error = "too many open connections";
    }
    if (c->is_proxied)
        fail_at_proxy(c, c->socket.error);
    else
        fail(c, "Connect", c->socket.error);
}

static struct pooled_connection *connection_new(struct connection_pool *p,
                                                struct webhook_call *call) {
    struct pooled_connection *c = mem_alloc(sizeof *c);
    c->pool = p;
    c->call = call;
    c->origin = call->origin;
    c->is_trusted = call->is_trusted;
    c->socket.fd = -1;
    buf_init(&c->head, SIZE_MAX);
    LIST_INSERT_HEAD(&p->connections, c, link);
    return c;
}

static const struct address_rules *rules_for(const struct connection_pool *p,
                                             const struct webhook_call *call) {
    static const struct address_rules none = {.level = ADDRESSES_ANY};
    return call->is_trusted ? &none : p->rules;
}

void connection_pool_open(struct connection_pool *p, struct webhook_call *call,
                          const struct address_list *addresses) {
    struct pooled_connection *c = connection_new(p, call);
    enum address_result refusal = ADDRESS_ALLOWED;
    for (unsigned i = 0; i < addresses->count; i++) {
        struct ip_address a = addresses->items[i];
        a.port = c->origin.address.port;
        refusal = address_check(rules_for(p, call), &a, c->origin.is_tls);
        if (refusal == ADDRESS_ALLOWED)
            c->addresses.items[c->addresses.count++] = a;
    }
    if (addresses->count == 0) {
        fail(c, "Resolve", "the host name could not be resolved");
    } else if (c->addresses.count == 0) {
        call->result.refusal = refusal;
        fail(c, "AddressRefused", "the address is not allowed");
    } else {
        connect_next(c);
    }
}

bool connection_pool_may_delegate(const struct connection_pool *p,
                                  const struct webhook_call *call) {
    const struct url_origin *o = &call->origin;
    const enum address_level level = rules_for(p, call)->level;
    static const char *const internal[] = {"localhost", "localdomain", "local",
                                           "internal",  "svc",         "home.arpa"};
    const char *dot = strchr(o->host, '.');
    bool is_public = dot != NULL && dot[1] != '\0';
    for (size_t i = 0; i < sizeof internal / sizeof *internal; i++)
        is_public &= !url_host_is_in(o, internal[i]);
    return level == ADDRESSES_ANY || (is_public && (o->is_tls || level != ADDRESSES_STRICT));
}

/* The proxy may choose any address of the target, so all of them must be allowed. */
void connection_pool_open_proxied(struct connection_pool *p, struct webhook_call *call,
                                  const struct address_list *proxies,
                                  const struct address_list *targets) {
    struct pooled_connection *c = connection_new(p, call);
    c->is_proxied = true;
    c->addresses = *proxies;
    for (unsigned i = 0; i < proxies->count; i++)
        c->addresses.items[i].port = p->proxy->origin.address.port;
    for (unsigned i = 0; i < targets->count && call->result.refusal == ADDRESS_ALLOWED; i++) {
        struct ip_address a = targets->items[i];
        a.port = c->origin.address.port;
        call->result.refusal = address_check(rules_for(p, call), &a, c->origin.is_tls);
    }
    if (call->result.refusal != ADDRESS_ALLOWED)
        fail(c, "AddressRefused", "the address is not allowed");
    else if (targets->count == 0 && !connection_pool_may_delegate(p, call))
        fail(c, "Resolve",
             "the host name could not be resolved, so the address rules cannot be checked");
    else if (proxies->count == 0)
        fail_at_proxy(c, "its host name could not be resolved");
    else
        connect_next(c);
}

static void handshake(struct pooled_connection *c, uint32_t events) {
    c->state = HANDSHAKING;
    c->deadline = c->call->deadline;
    enum socket_result result =
        c->origin.is_tls ? client_socket_handshake(&c->socket, &c->pool->trust, &c->origin)
                         : SOCKET_OK;
    if (result == SOCKET_OK)
        begin_exchange(c, events);
    else if (result == SOCKET_FAILED)
        fail(c, "Tls", c->socket.error);
}

static void tunnel(struct pooled_connection *c, uint32_t events) {
    uint8_t bytes[RECEIVE_BYTES];
    enum socket_result result = client_socket_send(&c->socket, &c->unsent_head);
    for (size_t n;
         result == SOCKET_OK && c->progress == RESPONSE_INCOMPLETE &&
         (result = client_socket_receive(&c->socket, bytes, sizeof bytes, &n)) == SOCKET_OK;)
        c->progress = response_reader_feed(&c->response, span_of(bytes, n));
    if (result == SOCKET_WAIT)
        return;
    if (!c->response.is_complete || c->call->result.status / 100 != 2) {
        fail_at_proxy(c,
                      result == SOCKET_FAILED ? c->socket.error : "its response is not valid HTTP");
        return;
    }
    clear_result(&c->call->result);
    handshake(c, events);
}

static void begin_tunnel(struct pooled_connection *c, uint32_t events) {
    c->state = TUNNELING;
    c->deadline = c->call->deadline;
    buf_add_str(&c->head, "CONNECT ");
    url_add_authority(&c->origin, true, &c->head);
    buf_add_str(&c->head, " HTTP/1.1\r\nHost: ");
    url_add_authority(&c->origin, true, &c->head);
    add_proxy_authorization(c->pool->proxy, &c->head);
    buf_add_str(&c->head, "\r\nUser-Agent: nixie/" NIXIE_VERSION "\r\n\r\n");
    c->unsent_head = buf_span(&c->head);
    c->progress = RESPONSE_INCOMPLETE;
    response_reader_init(&c->response, &c->call->result);
    c->response.answers_connect = true;
    tunnel(c, events);
}

/* -- the pool --------------------------------------------------------------------------------- */

/* Comparing the address lets a busy queue follow a change in DNS. */
static bool can_carry(const struct pooled_connection *c, const struct url_origin *o,
                      const struct address_list *addresses) {
    const struct ip_address *peer = &c->addresses.items[c->addresses_tried - 1];
    bool is_listed = false;
    for (unsigned i = 0; i < addresses->count; i++)
        is_listed |= memcmp(peer->bytes, addresses->items[i].bytes, sizeof peer->bytes) == 0;
    return is_listed && c->origin.address.port == o->address.port &&
           c->origin.is_tls == o->is_tls && c->origin.zone == o->zone &&
           strcmp(c->origin.host, o->host) == 0;
}

bool connection_pool_reuse(struct connection_pool *p, struct webhook_call *call,
                           const struct address_list *addresses) {
    struct hash_link *l =
        call->needs_new_connection ? NULL : hash_table_first(&p->idle, hash_origin(&call->origin));
    while (l != NULL && (((struct pooled_connection *)l)->is_trusted != call->is_trusted ||
                         !can_carry((struct pooled_connection *)l, &call->origin, addresses)))
        l = hash_table_next(l);
    if (l == NULL)
        return false;
    hash_table_remove(&p->idle, l);
    struct pooled_connection *c = (struct pooled_connection *)l;
    c->call = call;
    c->is_reused = true;
    begin_exchange(c, 0);
    return true;
}

void connection_pool_handle(struct pooled_connection *c, uint32_t epoll_events) {
    uint8_t byte;
    size_t n;
    if (c->state == EXCHANGING)
        exchange(c, epoll_events);
    else if (c->state == CONNECTING && !client_socket_is_connected(&c->socket))
        connect_next(c);
    else if (c->state == CONNECTING && c->is_proxied && c->origin.is_tls)
        begin_tunnel(c, epoll_events);
    else if (c->state == TUNNELING)
        tunnel(c, epoll_events);
    else if (c->state != IDLE)
        handshake(c, epoll_events);
    else if (client_socket_receive(&c->socket, &byte, 1, &n) != SOCKET_WAIT)
        connection_free(c);
}

void connection_pool_expire(struct connection_pool *p) {
    for (struct pooled_connection *c = LIST_FIRST(&p->connections), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        if (p->now < c->deadline)
            continue;
        if (c->state == IDLE)
            connection_free(c);
        else if (p->now < c->call->deadline)
            connect_next(c);
        else if (c->is_proxied && (c->state < HANDSHAKING || is_answer_of_proxy(c)))
            fail_at_proxy(c, "no connection within the timeout");
        else
            fail(c, "Timeout",
                 c->state == EXCHANGING ? "no response within the timeout"
                                        : "no connection within the timeout");
    }
}

void connection_pool_release(struct connection_pool *p) {
    for (struct pooled_connection *c = LIST_FIRST(&p->connections), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, link);
        if (c->call != NULL) {
            if (c->state == TUNNELING || is_answer_of_proxy(c))
                clear_result(&c->call->result);
            c->call->result.is_cancelled = c->call->result.status == 0;
            TAILQ_INSERT_TAIL(&p->ended, c->call, link);
        }
        connection_free(c);
    }
    hash_table_release(&p->idle);
    trust_store_release(&p->trust);
}
