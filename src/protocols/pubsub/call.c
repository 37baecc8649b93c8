/* The life of a call: see call.h and transport.h for the invariants. */
#include "protocols/pubsub/transport.h"

#include "base/encoding.h"
#include "base/limits.h"
#include "base/mem.h"
#include "engine/prefetch.h"
#include "net/refusals.h"
#include "service/failures.h"
#include "wire/pubsub/codec.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    TEXT_BYTES_MAX = 1024,
    /* Decoded requests of deferred calls. Past it, only small requests are accepted. */
    RETAINED_BYTES_MAX = 128 * 1024 * 1024,
    WAITING_BYTES_MAX = 4 * 1024 * 1024, /* of the requests of one stream */
};

#define CALL_OF(p, member)                                                                         \
    ((struct rpc_call *)(void *)((char *)(p)-offsetof(struct rpc_call, member)))
#define OVERFLOW_TEXT "the client is not reading its responses"

static struct rpc_server *server_of(const struct rpc_call *c) {
    return c->rpc.pubsub->server;
}

static bool is_streaming(const struct rpc_call *c) {
    return c->rpc.method != NULL && c->rpc.method->is_streaming;
}

static unsigned *count_of(const struct rpc_call *c) {
    return is_streaming(c) ? &server_of(c)->stream_count : &server_of(c)->unary_count;
}

static void invoke(struct rpc_call *c, void (*hook)(struct rpc *)) {
    c->rpc.now = service_now(c->rpc.service);
    if (hook != NULL)
        hook(&c->rpc);
}

/* -- waiting for the disk -------------------------------------------------------------------- */

static void make_ready(struct rpc_call *c) {
    if (c->is_ready)
        return;
    c->is_ready = true;
    TAILQ_INSERT_TAIL(&server_of(c)->ready, c, ready_link);
    server_of(c)->ready_count++;
}

static void make_unready(struct rpc_call *c) {
    if (!c->is_ready)
        return;
    c->is_ready = false;
    TAILQ_REMOVE(&server_of(c)->ready, c, ready_link);
    server_of(c)->ready_count--;
}

static void on_commit(struct barrier_waiter *w) {
    make_ready(CALL_OF(w, commit));
}

static void make_ready_when_durable(struct rpc_call *c) {
    struct service *s = c->rpc.service;
    make_unready(c);
    barrier_cancel(&s->barrier, &c->commit);
    if (service_is_committed(s, service_position(s)))
        make_ready(c);
    else
        service_wait(s, &c->commit);
}

static void release_when_durable(struct rpc_call *c) {
    c->output_position = grpc_stream_position(c->stream);
    if (service_is_committed(c->rpc.service, c->written_at))
        grpc_stream_release(c->stream, c->output_position);
    else
        service_wait(c->rpc.service, &c->output);
}

static void on_output_durable(struct barrier_waiter *w) {
    struct rpc_call *c = CALL_OF(w, output);
    grpc_stream_release(c->stream, c->output_position);
    if (grpc_stream_position(c->stream) > c->output_position)
        release_when_durable(c);
}

/* -- ending ---------------------------------------------------------------------------------- */

static void log_failure(const struct rpc_call *c) {
    const struct service *s = c->rpc.service;
    const struct rpc_method *m = c->rpc.method;
    bool is_named = c->rpc.principal.kind == PRINCIPAL_NAMED_TOKEN;
    const struct failed_request failure = {
        .protocol = "pubsub",
        .peer = c->peer,
        .what = span_str(m != NULL ? strrchr(m->path, '/') + 1 : "a request"),
        .user = is_named ? principal_name(s, &c->rpc.principal) : span_of(NULL, 0),
        .why = buf_span(&c->text),
        .code = grpc_code_http_status(c->code),
        .is_warning = c->code == GRPC_UNAUTHENTICATED || c->code == GRPC_PERMISSION_DENIED ||
                      c->code == GRPC_RESOURCE_EXHAUSTED || c->code == GRPC_INTERNAL,
    };
    failures_tell(s->failures, loop_now(s->loop), &failure);
}

static void end_call(struct rpc_call *c, enum grpc_code code, struct span text) {
    c->is_ended = true;
    c->code = code;
    encoding_repair(span_cut_utf8(text, TEXT_BYTES_MAX), &c->text);
    /* Streams end routinely at their deadline and at shutdown. */
    bool is_routine = code == GRPC_CANCELLED || c->rpc.service->draining ||
                      (code == GRPC_DEADLINE_EXCEEDED && c->hooks != NULL);
    if (code != GRPC_OK && !is_routine)
        log_failure(c);
    if (c->stream != NULL)
        grpc_stream_stop_reading(c->stream);
    make_ready_when_durable(c);
}

void rpc_reply(struct rpc *r, const void *response) {
    static const Ps__Empty empty = PS__EMPTY__INIT;
    struct rpc_call *c = CALL_OF(r, rpc);
    if (c->is_ended)
        return;
    if (response == NULL && !is_streaming(c))
        response = &empty;
    c->written_at = service_position(r->service);
    if (response == NULL || c->transport->write(c, response))
        end_call(c, GRPC_OK, span_of(NULL, 0));
    else
        end_call(c, GRPC_RESOURCE_EXHAUSTED, span_str(OVERFLOW_TEXT));
}

bool rpc_fail(struct rpc *r, enum grpc_code code, const char *format, ...) {
    struct rpc_call *c = CALL_OF(r, rpc);
    if (c->is_ended)
        return false;
    char text[TEXT_BYTES_MAX + 8];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    end_call(c, code, span_str(text));
    return false;
}

void rpc_fail_with_info(struct rpc *r, enum grpc_code code, const char *text,
                        const Ps__ErrorInfo *info) {
    struct rpc_call *c = CALL_OF(r, rpc);
    if (c->is_ended)
        return;
    pb_encode(info, &c->info);
    end_call(c, code, span_str(text));
}

void rpc_call_cancel(struct rpc_call *c, enum grpc_code code, const char *text) {
    if (c->is_ended)
        return;
    end_call(c, code, span_str(text));
    if (c->hooks != NULL)
        invoke(c, c->hooks->cancelled);
}

void rpc_call_abandon(struct rpc_call *c) {
    struct barrier *barrier = &c->rpc.service->barrier;
    c->client = NULL;
    c->stream = NULL;
    barrier_cancel(barrier, &c->output);
    if (c->is_postponed && c->hooks != NULL && !c->is_ended)
        return; /* a stream's last settlements still count: on_retry calls this again */
    rpc_call_cancel(c, GRPC_CANCELLED, "");
    barrier_cancel(barrier, &c->commit);
    make_ready(c);
}

static void free_call(struct rpc_call *c) {
    barrier_cancel(&c->rpc.service->barrier, &c->output);
    loop_timer_close(&c->timer);
    loop_timer_close(&c->retry);
    LIST_REMOVE(c, link);
    *count_of(c) -= c->is_admitted;
    server_of(c)->retained_bytes -= c->retained_bytes;
    arena_release(&c->arena);
    buf_release(&c->text);
    buf_release(&c->info);
    free(c);
}

/* -- requests -------------------------------------------------------------------------------- */

struct rpc_call *rpc_call_new(struct rpc_server *s, const struct rpc_transport *transport,
                              void *client, const struct rpc_method *method, const char *peer) {
    struct rpc_call *c = mem_alloc(sizeof *c);
    c->rpc =
        (struct rpc){.pubsub = s->pubsub, .service = s->service, .method = method, .peer = c->peer};
    memcpy(c->peer, peer, strnlen(peer, sizeof c->peer - 1));
    c->transport = transport;
    c->client = client;
    c->deadline = TIME_NEVER;
    c->commit.done = on_commit;
    c->output.done = on_output_durable;
    STAILQ_INIT(&c->waiting);
    buf_init(&c->text, SIZE_MAX);
    buf_init(&c->info, SIZE_MAX);
    LIST_INSERT_HEAD(&s->calls, c, link);
    return c;
}

bool rpc_call_admit(struct rpc_call *c, const struct request *head) {
    struct rpc *r = &c->rpc;
    const char *text;
    enum grpc_code code = rpc_authenticate(r->service, head, &r->principal, &text);
    if (code != GRPC_OK)
        return rpc_fail(r, code, "%s", text);
    if (r->service->draining)
        return rpc_fail(r, GRPC_UNAVAILABLE, "the server is shutting down");
    /* Streams are counted apart, so that they cannot starve the acknowledgements of their messages. */
    if (*count_of(c) >= r->service->limits.inflight_max) {
        refusal_note(r->service->loop, SERVER_LIMIT_REQUESTS, r->peer);
        return rpc_fail(r, GRPC_UNAVAILABLE, "too many calls are in progress (inflight-max)");
    }
    if (r->method != NULL && !principal_has_role_for(r->service, &r->principal, r->method->action))
        return rpc_fail(r, GRPC_PERMISSION_DENIED, "the token's roles do not permit %s",
                        strrchr(r->method->path, '/') + 1);
    c->is_admitted = true;
    (*count_of(c))++;
    return true;
}

static void call_handler(struct rpc_call *c) {
    struct rpc_server *s = server_of(c);
    if (c->rpc.method->handle == NULL) {
        rpc_fail(&c->rpc, GRPC_UNIMPLEMENTED, "%s is not implemented", c->rpc.method->path);
    } else if (c->arena.bytes > LIMIT_BODY_UNRESERVED && s->retained_bytes > RETAINED_BYTES_MAX) {
        refusal_note(s->service->loop, SERVER_LIMIT_REQUEST_MEMORY, c->peer);
        rpc_fail(&c->rpc, GRPC_RESOURCE_EXHAUSTED, "too many large requests are in progress");
    } else {
        invoke(c, c->rpc.method->handle);
    }
}

/* Handles c->rpc.request and the waiting ones, until one is postponed. */
static void handle_requests(struct rpc_call *c) {
    for (c->is_postponed = false; !c->is_ended;) {
        if (c->hooks == NULL)
            call_handler(c);
        else
            invoke(c, c->hooks->request);
        if (c->is_postponed || STAILQ_EMPTY(&c->waiting))
            break;
        c->rpc.request = STAILQ_FIRST(&c->waiting)->message;
        c->rpc.progress = 0;
        STAILQ_REMOVE_HEAD(&c->waiting, link);
    }
    if (c->is_ended || (is_streaming(c) && !c->is_postponed)) {
        c->rpc.request = NULL;
        arena_release(&c->arena);
    }
    server_of(c)->retained_bytes += c->arena.bytes - c->retained_bytes;
    c->retained_bytes = c->arena.bytes;
}

void rpc_call_dispatch(struct rpc_call *c, const void *request) {
    if (c->is_postponed) {
        struct rpc_request *waiting = arena_alloc(&c->arena, sizeof *waiting);
        waiting->message = request;
        STAILQ_INSERT_TAIL(&c->waiting, waiting, link);
    } else {
        c->rpc.request = request;
        c->rpc.progress = 0;
    }
    handle_requests(c);
}

static void on_retry(struct loop_timer *t) {
    struct rpc_call *c = CALL_OF(t, retry);
    if (!c->is_postponed || c->is_ended)
        return;
    handle_requests(c);
    if (c->client == NULL)
        rpc_call_abandon(c);
    else if (c->is_half_closed && !c->is_ended)
        rpc_call_half_close(c);
}

bool rpc_postpone(struct rpc *r) {
    struct rpc_call *c = CALL_OF(r, rpc);
    if (is_streaming(c) &&
        (c->arena.bytes > WAITING_BYTES_MAX || server_of(c)->retained_bytes > RETAINED_BYTES_MAX))
        return false;
    c->is_postponed = true;
    loop_timer_close(&c->retry);
    loop_timer_init(r->service->loop, &c->retry, on_retry);
    loop_timer_start(&c->retry, PREFETCH_RETRY_MS);
    return true;
}

void rpc_call_half_close(struct rpc_call *c) {
    if (c->is_postponed)
        c->is_half_closed = true;
    else if (c->hooks != NULL)
        invoke(c, c->hooks->half_closed);
    else if (is_streaming(c))
        rpc_reply(&c->rpc, NULL);
    else
        rpc_fail(&c->rpc, GRPC_INVALID_ARGUMENT, "the call has no request message");
}

void *rpc_alloc(struct rpc *r, size_t bytes) {
    struct rpc_call *c = CALL_OF(r, rpc);
    return memset(arena_alloc(is_streaming(c) ? &server_of(c)->scratch : &c->arena, bytes), 0,
                  bytes);
}

ProtobufCBinaryData rpc_copy(struct rpc *r, struct span bytes) {
    struct rpc_call *c = CALL_OF(r, rpc);
    struct arena *arena = is_streaming(c) ? &server_of(c)->scratch : &c->arena;
    return (ProtobufCBinaryData){.len = bytes.n, .data = arena_copy(arena, bytes.p, bytes.n)};
}

/* -- deferred calls -------------------------------------------------------------------------- */

static void on_deadline(struct loop_timer *t) {
    rpc_call_cancel(CALL_OF(t, timer), GRPC_DEADLINE_EXCEEDED, "the call's deadline has passed");
}

void rpc_defer(struct rpc *r, const struct rpc_hooks *hooks, void *user) {
    struct rpc_call *c = CALL_OF(r, rpc);
    bool is_first = c->hooks == NULL;
    c->hooks = hooks;
    r->user = user;
    if (!is_first || c->is_ended)
        return;
    if (c->deadline != TIME_NEVER) {
        loop_timer_init(r->service->loop, &c->timer, on_deadline);
        loop_timer_start(&c->timer, rpc_remaining_ms(r));
    }
    if (is_streaming(c) && grpc_stream_position(c->stream) == 0)
        grpc_stream_release(c->stream, 0);
}

void rpc_continue(struct rpc *r) {
    struct rpc_call *c = CALL_OF(r, rpc);
    if (!c->is_ended && !c->has_overflowed)
        make_ready_when_durable(c);
}

int64_t rpc_remaining_ms(const struct rpc *r) {
    const struct rpc_call *c = (const void *)r;
    int64_t now = loop_now(r->service->loop);
    return c->deadline == TIME_NEVER ? INT64_MAX : c->deadline > now ? c->deadline - now : 0;
}

void rpc_send(struct rpc *r, const void *response) {
    struct rpc_call *c = CALL_OF(r, rpc);
    if (c->is_ended || c->has_overflowed || c->client == NULL)
        return;
    if (!c->transport->write(c, response)) {
        c->has_overflowed = true;
        make_ready(c);
        return;
    }
    c->written_at = service_position(r->service);
    if (c->output.link == NULL)
        release_when_durable(c);
}

bool rpc_is_writable(struct rpc *r) {
    struct rpc_call *c = CALL_OF(r, rpc);
    return !c->is_ended && !c->has_overflowed && c->client != NULL &&
           (c->stream == NULL || grpc_stream_is_writable(c->stream));
}

struct reply_account *rpc_delivery_account(struct rpc *r) {
    struct rpc_call *c = CALL_OF(r, rpc);
    return c->client != NULL ? c->transport->delivery_account(c) : NULL;
}

void rpc_call_wake_writer(struct rpc_call *c) {
    if (!c->is_ended && c->hooks != NULL)
        invoke(c, c->hooks->writable);
}

/* -- all calls ------------------------------------------------------------------------------- */

/* Calls that become ready meanwhile wait for the next iteration. */
static void run_ready(struct rpc_server *s) {
    for (unsigned n = s->ready_count; n > 0 && !TAILQ_EMPTY(&s->ready); n--) {
        struct rpc_call *c = TAILQ_FIRST(&s->ready);
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it does not see TAILQ_REMOVE change the head */
        make_unready(c);
        if (c->is_ended) {
            if (c->client != NULL)
                c->transport->finish(c);
            free_call(c);
        } else if (c->has_overflowed) {
            rpc_call_cancel(c, GRPC_RESOURCE_EXHAUSTED, OVERFLOW_TEXT);
        } else {
            invoke(c, c->hooks->step);
        }
    }
}

void rpc_server_turn(struct rpc_server *s) {
    run_ready(s);
    grpc_server_flush(s->grpc);
    if (s->scratch.bytes > 0)
        arena_release(&s->scratch);
}

bool rpc_server_is_busy(const struct rpc_server *s) {
    return s->ready_count > 0 || grpc_server_has_output(s->grpc);
}

void rpc_server_reauthorize(struct rpc_server *s) {
    for (struct rpc_call *c = LIST_FIRST(&s->calls); c != NULL; c = LIST_NEXT(c, link)) {
        if (!c->is_ended &&
            !principal_is_valid(s->service, &c->rpc.principal, service_system_time(s->service)))
            rpc_call_cancel(c, GRPC_UNAUTHENTICATED, "the token has expired or was revoked");
    }
}

void rpc_server_drain(struct rpc_server *s) {
    for (struct rpc_call *c = LIST_FIRST(&s->calls); c != NULL; c = LIST_NEXT(c, link)) {
        if (!c->is_ended && c->hooks != NULL && c->hooks->drain != NULL)
            invoke(c, c->hooks->drain);
        else
            rpc_call_cancel(c, GRPC_UNAVAILABLE, "the server is shutting down");
    }
    grpc_server_drain(s->grpc);
}

static void on_caught_up(struct barrier_waiter *w) {
    const struct rpc_server *s = (void *)((char *)w - offsetof(struct rpc_server, backlog));
    grpc_server_resume(s->grpc);
}

struct rpc_server *rpc_server_new(struct pubsub *p) {
    struct rpc_server *s = mem_alloc(sizeof *s);
    s->pubsub = p;
    s->service = p->service;
    s->backlog.done = on_caught_up;
    TAILQ_INIT(&s->ready);
    s->grpc = grpc_server_new(s->service->http, &pubsub_grpc_handler, s);
    rest_register(s);
    rpc_directory_register(s);
    return s;
}

void rpc_server_free(struct rpc_server *s) {
    /* Closing the connections has abandoned all calls, but postponed streams remain. */
    for (struct rpc_call *c = LIST_FIRST(&s->calls); c != NULL; c = LIST_NEXT(c, link)) {
        c->is_postponed = false;
        rpc_call_abandon(c);
    }
    run_ready(s);
    assert(LIST_EMPTY(&s->calls));
    barrier_cancel(&s->service->barrier, &s->backlog);
    connections_unregister(s->service, &s->directory);
    grpc_server_free(s->grpc);
    arena_release(&s->scratch);
    free(s);
}
