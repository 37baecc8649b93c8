/* A call passes through these lists:
 *
 *     added -> submitted -> resolving -> (a running transfer) -> ended -> finished
 *     loop     shared       the client's thread                           shared */
#include "outbound/webhook_client.h"

#include "base/clock.h"
#include "base/mem.h"
#include "net/loop.h"
#include "outbound/resolver.h"
#include "outbound/transfer.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

enum { EVENTS_MAX = 64, SPARE_TRANSFERS_MAX = 256, CONNECTIONS_MAX = 4096, RESOLVE_POLL_MS = 100 };

TAILQ_HEAD(call_list, webhook_call);
LIST_HEAD(transfer_list, transfer);

struct webhook_client {
    struct loop *loop;
    struct address_rules rules; /* this and ca_file are constant while the thread runs */
    char *ca_file;
    struct call_list added;
    bool is_running;
    pthread_t thread;
    int epoll_fd, event_fd;

    pthread_mutex_t mutex; /* guards the two lists */
    struct call_list submitted, finished;
    atomic_bool has_finished, must_stop;
};

struct client_thread {
    struct webhook_client *client;
    CURLM *multi;
    struct resolver resolver;
    struct call_list resolving, ended;
    struct transfer_list running, spare;
    unsigned spare_count;
};

static int64_t monotonic_ms(void) {
    return clock_monotonic_us() / 1000;
}

/* -- calls ------------------------------------------------------------------------------------ */

void webhook_call_init(struct webhook_call *call, const char *url,
                       const struct url_origin *origin) {
    *call = (struct webhook_call){.url = mem_strdup(url), .origin = *origin};
    buf_init(&call->headers, SIZE_MAX);
    buf_init(&call->body, SIZE_MAX);
    buf_init(&call->result.body, WEBHOOK_RESPONSE_KEPT);
}

void webhook_call_release(struct webhook_call *call) {
    free(call->url);
    buf_release(&call->headers);
    buf_release(&call->body);
    buf_release(&call->result.body);
}

void webhook_call_add_header(struct webhook_call *call, struct span name, struct span value) {
    buf_add_span(&call->headers, name);
    buf_add_str(&call->headers, value.n > 0 ? ": " : ";"); /* libcurl's form of an empty header */
    buf_add_span(&call->headers, value);
    buf_add_byte(&call->headers, '\0');
}

static void set_error(struct webhook_call *call, const char *error_class, const char *text) {
    snprintf(call->result.error_class, sizeof call->result.error_class, "%s", error_class);
    snprintf(call->result.error, sizeof call->result.error, "%s %.180s", text, call->origin.host);
}

static void cancel_all(struct call_list *from, struct call_list *to) {
    for (struct webhook_call *call = TAILQ_FIRST(from); call; call = TAILQ_NEXT(call, link))
        call->result.is_cancelled = true;
    TAILQ_CONCAT(to, from, link);
}

/* -- the client's thread ---------------------------------------------------------------------- */

/* If this fails, the call times out. */
static int watch_socket(CURL *curl, curl_socket_t fd, int what, void *ctx, void *socket_ctx) {
    const struct webhook_client *c = ctx;
    (void)curl;
    (void)socket_ctx;
    struct epoll_event event = {.data.fd = fd};
    event.events =
        ((what & CURL_POLL_IN) ? EPOLLIN : 0U) | ((what & CURL_POLL_OUT) ? EPOLLOUT : 0U);
    if (what == CURL_POLL_REMOVE)
        (void)epoll_ctl(c->epoll_fd, EPOLL_CTL_DEL, fd, NULL);
    else if (epoll_ctl(c->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0 && errno == EEXIST)
        (void)epoll_ctl(c->epoll_fd, EPOLL_CTL_MOD, fd, &event);
    return 0;
}

static void start_transfer(struct client_thread *w, struct webhook_call *call,
                           const char *addresses, int64_t now) {
    struct transfer *t = LIST_FIRST(&w->spare);
    if (t != NULL) {
        LIST_REMOVE(t, link);
        w->spare_count--;
    } else {
        t = transfer_new(&w->client->rules, w->client->ca_file);
    }
    LIST_INSERT_HEAD(&w->running, t, link);
    transfer_begin(t, call, addresses, call->deadline > now ? call->deadline - now : 1);
    CURLMcode code = curl_multi_add_handle(w->multi, t->curl);
    assert(code == CURLM_OK);
}

static void end_transfer(struct client_thread *w, struct transfer *t, CURLcode code) {
    curl_multi_remove_handle(w->multi, t->curl);
    transfer_end(t, code);
    TAILQ_INSERT_TAIL(&w->ended, t->call, link);
    LIST_REMOVE(t, link);
    if (w->spare_count == SPARE_TRANSFERS_MAX) {
        transfer_free(t);
        return;
    }
    LIST_INSERT_HEAD(&w->spare, t, link);
    w->spare_count++;
}

static void start_resolved(struct client_thread *w) {
    int64_t now = monotonic_ms();
    for (struct webhook_call *call = TAILQ_FIRST(&w->resolving), *next; call != NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        bool is_name = !call->origin.is_literal;
        const char *addresses = is_name ? resolver_get(&w->resolver, call->origin.host, now) : NULL;
        if (is_name && addresses == NULL && now < call->deadline)
            continue;
        TAILQ_REMOVE(&w->resolving, call, link);
        if (is_name && (addresses == NULL || addresses[0] == '\0')) {
            set_error(call, "Resolve", "Could not resolve host:");
            TAILQ_INSERT_TAIL(&w->ended, call, link);
        } else {
            start_transfer(w, call, addresses, now);
        }
    }
}

static void serve_sockets(struct client_thread *w) {
    const struct webhook_client *c = w->client;
    long timeout_ms = -1;
    curl_multi_timeout(w->multi, &timeout_ms);
    if (!TAILQ_EMPTY(&w->resolving) && (timeout_ms < 0 || timeout_ms > RESOLVE_POLL_MS))
        timeout_ms = RESOLVE_POLL_MS;
    struct epoll_event events[EVENTS_MAX];
    int count =
        epoll_wait(c->epoll_fd, events, EVENTS_MAX, TAILQ_EMPTY(&w->ended) ? (int)timeout_ms : 0);
    int ignored;
    for (int i = 0; i < count; i++) {
        eventfd_t signals;
        int ready = ((events[i].events & (EPOLLIN | EPOLLHUP | EPOLLERR)) ? CURL_CSELECT_IN : 0) |
                    ((events[i].events & EPOLLOUT) ? CURL_CSELECT_OUT : 0);
        if (events[i].data.fd == c->event_fd)
            (void)eventfd_read(c->event_fd, &signals);
        else
            curl_multi_socket_action(w->multi, events[i].data.fd, ready, &ignored);
    }
    curl_multi_socket_action(w->multi, CURL_SOCKET_TIMEOUT, 0, &ignored);
    for (const CURLMsg *m; (m = curl_multi_info_read(w->multi, &ignored)) != NULL;) {
        char *transfer = NULL;
        curl_easy_getinfo(m->easy_handle, CURLINFO_PRIVATE, &transfer);
        end_transfer(w, (struct transfer *)(void *)transfer, m->data.result);
    }
}

static void exchange_calls(struct client_thread *w) {
    struct webhook_client *c = w->client;
    bool has_ended = !TAILQ_EMPTY(&w->ended);
    pthread_mutex_lock(&c->mutex);
    TAILQ_CONCAT(&w->resolving, &c->submitted, link);
    TAILQ_CONCAT(&c->finished, &w->ended, link);
    pthread_mutex_unlock(&c->mutex);
    if (has_ended && !atomic_exchange(&c->has_finished, true))
        loop_wake(c->loop);
}

static void *run(void *arg) {
    struct webhook_client *c = arg;
    struct client_thread w = {
        .client = c,
        .multi = curl_multi_init(),
        .resolver = {.lookup = resolver_system_lookup, .event_fd = c->event_fd},
        .resolving = TAILQ_HEAD_INITIALIZER(w.resolving),
        .ended = TAILQ_HEAD_INITIALIZER(w.ended),
    };
    assert(w.multi != NULL);
    curl_multi_setopt(w.multi, CURLMOPT_SOCKETFUNCTION, watch_socket);
    curl_multi_setopt(w.multi, CURLMOPT_SOCKETDATA, c);
    curl_multi_setopt(w.multi, CURLMOPT_MAXCONNECTS, (long)CONNECTIONS_MAX);
    while (!c->must_stop) {
        exchange_calls(&w);
        start_resolved(&w);
        serve_sockets(&w);
    }
    for (struct transfer *t = LIST_FIRST(&w.running), *next; t != NULL; t = next) {
        next = LIST_NEXT(t, link);
        end_transfer(&w, t, CURLE_ABORTED_BY_CALLBACK);
    }
    for (struct transfer *t = LIST_FIRST(&w.spare), *next; t != NULL; t = next) {
        next = LIST_NEXT(t, link);
        transfer_free(t);
    }
    /* The loop thread is waiting in webhook_client_stop, so no lock is needed. */
    cancel_all(&w.resolving, &w.ended);
    TAILQ_CONCAT(&c->finished, &w.ended, link);
    curl_multi_cleanup(w.multi);
    resolver_release(&w.resolver);
    return NULL;
}

/* -- the loop thread -------------------------------------------------------------------------- */

struct webhook_client *webhook_client_new(struct loop *loop) {
    struct webhook_client *c = mem_alloc(sizeof *c);
    c->loop = loop;
    TAILQ_INIT(&c->added);
    TAILQ_INIT(&c->submitted);
    TAILQ_INIT(&c->finished);
    pthread_mutex_init(&c->mutex, NULL);
    return c;
}

void webhook_client_free(struct webhook_client *c) {
    webhook_client_stop(c);
    pthread_mutex_destroy(&c->mutex);
    free(c->ca_file);
    free(c);
}

void webhook_client_configure(struct webhook_client *c, const struct address_rules *rules,
                              const char *ca_file) {
    if (memcmp(&c->rules, rules, sizeof *rules) == 0 &&
        span_equal(span_str(c->ca_file), span_str(ca_file)))
        return;
    webhook_client_stop(c);
    c->rules = *rules;
    free(c->ca_file);
    c->ca_file = ca_file != NULL ? mem_strdup(ca_file) : NULL;
}

static void release_thread_resources(const struct webhook_client *c) {
    if (c->epoll_fd >= 0)
        close(c->epoll_fd);
    if (c->event_fd >= 0)
        close(c->event_fd);
    curl_global_cleanup();
}

static bool start_thread(struct webhook_client *c) {
    CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
    assert(code == CURLE_OK);
    c->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    c->event_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    c->must_stop = false;
    struct epoll_event event = {.events = EPOLLIN, .data.fd = c->event_fd};
    c->is_running = epoll_ctl(c->epoll_fd, EPOLL_CTL_ADD, c->event_fd, &event) == 0 &&
                    pthread_create(&c->thread, NULL, run, c) == 0;
    if (!c->is_running)
        release_thread_resources(c);
    return c->is_running;
}

void webhook_client_add(struct webhook_client *c, struct webhook_call *call) {
    call->deadline = monotonic_ms() + call->timeout_ms;
    TAILQ_INSERT_TAIL(&c->added, call, link);
}

void webhook_client_flush(struct webhook_client *c) {
    if (TAILQ_EMPTY(&c->added))
        return;
    if (c->is_running || start_thread(c)) {
        pthread_mutex_lock(&c->mutex);
        TAILQ_CONCAT(&c->submitted, &c->added, link);
        pthread_mutex_unlock(&c->mutex);
        (void)eventfd_write(c->event_fd, 1);
        return;
    }
    for (struct webhook_call *call = TAILQ_FIRST(&c->added); call; call = TAILQ_NEXT(call, link))
        set_error(call, "Connect", "No file descriptor or thread is available to call");
    TAILQ_CONCAT(&c->finished, &c->added, link);
    c->has_finished = true;
    loop_wake(c->loop);
}

static void report_finished(struct webhook_client *c) {
    struct call_list finished = TAILQ_HEAD_INITIALIZER(finished);
    c->has_finished = false;
    pthread_mutex_lock(&c->mutex);
    TAILQ_CONCAT(&finished, &c->finished, link);
    pthread_mutex_unlock(&c->mutex);
    for (struct webhook_call *call = TAILQ_FIRST(&finished), *next; call != NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        call->done(call);
    }
}

void webhook_client_poll(struct webhook_client *c) {
    if (!c->has_finished)
        return;
    report_finished(c);
    webhook_client_flush(c);
}

void webhook_client_stop(struct webhook_client *c) {
    if (c->is_running) {
        c->must_stop = true;
        (void)eventfd_write(c->event_fd, 1);
        pthread_join(c->thread, NULL);
        release_thread_resources(c);
        c->is_running = false;
    }
    cancel_all(&c->submitted, &c->finished);
    do { /* a callback may add a call */
        cancel_all(&c->added, &c->finished);
        report_finished(c);
    } while (!TAILQ_EMPTY(&c->added));
}
