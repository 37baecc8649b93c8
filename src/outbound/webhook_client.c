/* A call passes through these lists:
 *
 *     added -> submitted -> waiting -> (a pooled connection)  -> ended -> finished
 *     loop     shared       the client's thread                           shared */
#include "outbound/webhook_client.h"

#include "base/clock.h"
#include "base/crash.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/redact.h"
#include "net/loop.h"
#include "outbound/pool.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

enum { EVENTS_MAX = 64, EXPIRE_MS = 100, SECRET_BYTES_MIN = 6, PROXIED_LOOKUP_MS = 2000 };

struct webhook_client {
    struct loop *loop;
    struct address_rules rules; /* this, proxy and ca_file are constant while the thread runs */
    struct proxy proxy;
    char *ca_file;
    uint64_t ca_hash; /* of the file's content */
    struct call_list added;
    bool is_running;
    pthread_t thread;
    int epoll_fd, event_fd;

    pthread_mutex_t mutex; /* guards the two lists */
    struct call_list submitted, finished;
    atomic_bool has_finished, must_stop;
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
    buf_add_str(&call->headers, ": ");
    buf_add_span(&call->headers, value);
    buf_add_byte(&call->headers, '\0');
}

bool webhook_call_has_header(const struct webhook_call *call, const char *name) {
    const char *lines = (const char *)call->headers.p;
    for (size_t i = 0, n = strlen(name); i < call->headers.n; i += strlen(lines + i) + 1) {
        if (strncasecmp(lines + i, name, n) == 0 && lines[i + n] == ':')
            return true;
    }
    return false;
}

void webhook_call_fail(struct webhook_call *call, const char *error_class, const char *reason) {
    snprintf(call->result.error_class, sizeof call->result.error_class, "%s", error_class);
    snprintf(call->result.error, sizeof call->result.error, "%.120s port %d: %s", call->origin.host,
             call->origin.address.port, reason);
}

static void cancel_all(struct call_list *from, struct call_list *to) {
    for (struct webhook_call *call = TAILQ_FIRST(from); call; call = TAILQ_NEXT(call, link))
        call->result.is_cancelled = true;
    TAILQ_CONCAT(to, from, link);
}

/* -- the client's thread ---------------------------------------------------------------------- */

/* Returns false while the lookup is in progress. After the deadline, the list is empty. */
static bool resolve(struct resolver *resolver, const struct url_origin *o, int64_t now,
                    int64_t deadline, struct address_list *ret) {
    const struct address_list *found = o->is_literal ? NULL : resolver_get(resolver, o->host, now);
    *ret = found != NULL ? *found
                         : (struct address_list){.items = {o->address}, .count = o->is_literal};
    return found != NULL || o->is_literal || now >= deadline;
}

/* Behind a proxy, the target is looked up only for the address rules. Such networks may drop DNS queries for external
 * names, so the wait for those is short. */
static bool try_start(struct connection_pool *pool, struct resolver *resolver,
                      struct webhook_call *call) {
    const bool is_proxied = proxy_is_used_for(pool->proxy, &call->origin);
    struct address_list peers, targets;
    if (!resolve(resolver, is_proxied ? &pool->proxy->origin : &call->origin, pool->now,
                 call->deadline, &peers))
        return false;
    if (connection_pool_reuse(pool, call, &peers))
        return true;
    if (!is_proxied) {
        connection_pool_open(pool, call, &peers);
        return true;
    }
    int64_t deadline = call->deadline;
    if (connection_pool_may_delegate(pool, call))
        deadline -= call->timeout_ms - MIN(call->timeout_ms / 2, PROXIED_LOOKUP_MS);
    if (!resolve(resolver, &call->origin, pool->now, deadline, &targets))
        return false;
    connection_pool_open_proxied(pool, call, &peers, &targets);
    return true;
}

/* A call waits until its host is resolved. */
static void start_waiting(struct connection_pool *pool, struct resolver *resolver) {
    struct call_list unresolved = TAILQ_HEAD_INITIALIZER(unresolved);
    for (struct webhook_call *call; (call = TAILQ_FIRST(&pool->waiting)) != NULL;) {
        TAILQ_REMOVE(&pool->waiting, call, link);
        if (!try_start(pool, resolver, call))
            TAILQ_INSERT_TAIL(&unresolved, call, link);
    }
    TAILQ_CONCAT(&pool->waiting, &unresolved, link);
}

static void serve_sockets(const struct webhook_client *c, struct connection_pool *pool) {
    bool has_deadlines = !TAILQ_EMPTY(&pool->waiting) || !LIST_EMPTY(&pool->connections);
    int timeout_ms = !TAILQ_EMPTY(&pool->ended) ? 0 : has_deadlines ? EXPIRE_MS : -1;
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(c->epoll_fd, events, EVENTS_MAX, timeout_ms);
    pool->now = monotonic_ms();
    for (int i = 0; i < count; i++) {
        eventfd_t ignored;
        if (events[i].data.ptr != NULL)
            connection_pool_handle(events[i].data.ptr, events[i].events);
        else
            (void)eventfd_read(c->event_fd, &ignored);
    }
}

static void exchange_calls(struct webhook_client *c, struct connection_pool *pool) {
    bool has_ended = !TAILQ_EMPTY(&pool->ended);
    pthread_mutex_lock(&c->mutex);
    TAILQ_CONCAT(&pool->waiting, &c->submitted, link);
    TAILQ_CONCAT(&c->finished, &pool->ended, link);
    pthread_mutex_unlock(&c->mutex);
    if (has_ended && !atomic_exchange(&c->has_finished, true))
        loop_wake(c->loop);
}

static void *run(void *arg) {
    crash_register_thread("webhooks");
    struct webhook_client *c = arg;
    struct resolver resolver = {.lookup = resolver_system_lookup, .event_fd = c->event_fd};
    struct connection_pool pool = {
        .rules = &c->rules,
        .proxy = &c->proxy,
        .trust.ca_file = c->ca_file,
        .epoll_fd = c->epoll_fd,
        .now = monotonic_ms(),
        .waiting = TAILQ_HEAD_INITIALIZER(pool.waiting),
        .ended = TAILQ_HEAD_INITIALIZER(pool.ended),
    };
    for (int64_t expire_at = 0; !c->must_stop;) {
        exchange_calls(c, &pool);
        start_waiting(&pool, &resolver);
        serve_sockets(c, &pool);
        if (pool.now >= expire_at) {
            expire_at = pool.now + EXPIRE_MS;
            connection_pool_expire(&pool);
        }
    }
    connection_pool_release(&pool);
    resolver_release(&resolver);
    /* The loop thread is waiting in webhook_client_stop, so no lock is needed. */
    cancel_all(&pool.waiting, &pool.ended);
    TAILQ_CONCAT(&c->finished, &pool.ended, link);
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

static uint64_t hash_of_file(const char *path) {
    FILE *file = path != NULL ? fopen(path, "re") : NULL;
    uint64_t hash = 0;
    if (file == NULL)
        return hash;
    uint8_t block[4096];
    for (size_t n = sizeof block; n == sizeof block;) {
        n = fread(block, 1, sizeof block, file);
        hash = hash64(span_of(block, n), hash);
    }
    fclose(file);
    return hash;
}

void webhook_client_configure(struct webhook_client *c, const struct address_rules *rules,
                              const char *ca_file) {
    struct proxy proxy;
    proxy_get_current(&proxy);
    const uint64_t ca_hash = hash_of_file(ca_file);
    if (memcmp(&c->rules, rules, sizeof *rules) == 0 && strcmp(c->proxy.url, proxy.url) == 0 &&
        strcmp(c->proxy.exceptions, proxy.exceptions) == 0 &&
        span_equal(span_str(c->ca_file), span_str(ca_file)) && c->ca_hash == ca_hash)
        return;
    webhook_client_stop(c);
    c->rules = *rules;
    c->proxy = proxy;
    c->ca_hash = ca_hash;
    free(c->ca_file);
    c->ca_file = ca_file != NULL ? mem_strdup(ca_file) : NULL;
}

static void release_thread_resources(const struct webhook_client *c) {
    if (c->epoll_fd >= 0)
        close(c->epoll_fd);
    if (c->event_fd >= 0)
        close(c->event_fd);
}

static bool start_thread(struct webhook_client *c) {
    c->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    c->event_fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    c->must_stop = false;
    struct epoll_event event = {.events = EPOLLIN};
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
        webhook_call_fail(call, "Connect", "no file descriptor or thread is available");
    TAILQ_CONCAT(&c->finished, &c->added, link);
    c->has_finished = true;
    loop_wake(c->loop);
}

/* Adds the parts of a text that are long enough to be a credential. */
static void add_words(struct redactor *secrets, const char *text, const char *separators) {
    for (size_t n; *text != '\0'; text += n + (text[n] != '\0')) {
        n = strcspn(text, separators);
        if (n >= SECRET_BYTES_MIN)
            redactor_add(secrets, span_of(text, n));
    }
}

static void hide_secrets(const struct webhook_client *c, struct webhook_call *call) {
    struct webhook_result *result = &call->result;
    if (result->error_class[0] == '\0' && result->status <= 202) /* a success in every format */
        return;
    struct redactor secrets = {0};
    const char *target = (const char *)url_target(call->url).p;
    add_words(&secrets, target, "?#");
    add_words(&secrets, target, "/?&=#%");
    add_words(&secrets, c->proxy.authorization, " ");
    const char *lines = (const char *)call->headers.p;
    for (size_t i = 0; i < call->secret_header_bytes; i += strlen(lines + i) + 1)
        if (strncasecmp(lines + i, "Content-Type:", strlen("Content-Type:")) != 0)
            add_words(&secrets, strchrnul(lines + i, ' '), " ?&=");
    char *location = strstr(result->error, "(Location: ");
    if (location != NULL) /* it may have been cut before the closing parenthesis */
        redactor_overwrite(&secrets, (uint8_t *)location, strlen(location) - 1);
    redactor_overwrite(&secrets, result->body.p, result->body.n);
    redactor_release(&secrets);
}

static void report_finished(struct webhook_client *c) {
    struct call_list finished = TAILQ_HEAD_INITIALIZER(finished);
    c->has_finished = false;
    pthread_mutex_lock(&c->mutex);
    TAILQ_CONCAT(&finished, &c->finished, link);
    pthread_mutex_unlock(&c->mutex);
    for (struct webhook_call *call = TAILQ_FIRST(&finished), *next; call != NULL; call = next) {
        next = TAILQ_NEXT(call, link);
        hide_secrets(c, call);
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
