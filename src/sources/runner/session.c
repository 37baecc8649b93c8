#include "sources/runner/session.h"

#include "base/crash.h"
#include "base/logging.h"
#include "engine/sources.h"
#include "net/loop.h"

#include <assert.h>
#include <signal.h>
#include <sys/param.h>

enum { BACKOFF_MIN_MS = 250, BACKOFF_MAX_MS = 10000 };

void source_session_init(struct source_session *s, struct service *service,
                         const struct source_definition *d) {
    *s = (struct source_session){
        .service = service,
        .definition = d,
        .context = {.config = &d->config,
                    .value_bytes_max = engine_source_limits(service->engine).item_bytes,
                    .stopping = &s->is_stopping}};
}

static void *thread_main(void *argument) {
    struct source_session *s = argument;
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    crash_register_thread("source");
    s->is_ok = s->run(s);
    atomic_store(&s->has_returned, true);
    loop_wake(s->service->loop);
    return NULL;
}

void source_session_start(struct source_session *s, bool (*run)(struct source_session *s)) {
    assert(!s->is_busy);
    s->run = run;
    s->is_busy = true;
    atomic_store(&s->has_returned, false);
    int error = pthread_create(&s->thread, NULL, thread_main, s);
    s->has_thread = error == 0;
    if (error != 0) {
        s->is_ok = source_fail(&s->context, "cannot start a thread: %s", strerror(error));
        atomic_store(&s->has_returned, true);
    }
}

static void join(struct source_session *s) {
    if (s->has_thread)
        pthread_join(s->thread, NULL);
    s->is_busy = s->has_thread = false;
}

bool source_session_reap(struct source_session *s) {
    if (!s->is_busy || !atomic_load(&s->has_returned))
        return false;
    join(s);
    return true;
}

void source_session_join(struct source_session *s) {
    atomic_store(&s->is_stopping, true);
    join(s);
}

bool source_session_is_ready(const struct source_session *s) {
    return !s->is_busy && loop_now(s->service->loop) >= s->retry_at;
}

void source_text_copy(const char *text, char out[static SOURCE_TEXT_MAX]) {
    struct buf b = {.p = (uint8_t *)out, .cap = SOURCE_TEXT_MAX, .max = SOURCE_TEXT_MAX};
    source_text_add(span_str(text), SOURCE_TEXT_MAX - 1, &b);
    out[b.n] = '\0';
}

void source_session_fail(struct source_session *s, const char *error) {
    if (atomic_load(&s->is_stopping))
        return;
    bool is_first = s->error[0] == '\0';
    source_text_copy(error[0] ? error : "the broker did not answer", s->error);
    if (is_first) {
        s->failing_since = service_now(s->service);
        log_warn("source %s: %s", s->definition->name, s->error);
    }
    s->errors++;
    s->backoff_ms = MIN(MAX(2 * s->backoff_ms, BACKOFF_MIN_MS), BACKOFF_MAX_MS);
    s->retry_at = loop_now(s->service->loop) + s->backoff_ms;
}

void source_session_recover(struct source_session *s) {
    if (s->error[0] != '\0')
        log_info("source %s: recovered", s->definition->name);
    s->error[0] = '\0';
    s->failing_since = s->backoff_ms = 0;
}

void source_session_disconnect(struct source_session *s, void (*close)(void *)) {
    if (s->handle != NULL)
        close(s->handle);
    s->handle = NULL;
}

bool source_session_connect(struct source_session *s, void *(*open)(struct source_context *),
                            void (*close)(void *)) {
    uint64_t version = source_secrets_version(s->definition);
    if (version != s->secrets_version)
        source_session_disconnect(s, close);
    s->secrets_version = version;
    if (s->handle == NULL)
        s->handle = open(&s->context);
    return s->handle != NULL;
}
