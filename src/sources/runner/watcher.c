/* Polls the connector for stalled consumer groups. */
#include "sources/runner/runner.h"

#include "base/mem.h"
#include "net/loop.h"

#include <stdlib.h>

#define INTERVAL_MS 1000

struct source_watcher {
    struct source_session session; /* first */
    struct runner *runner;
    struct buf stalls;
    int64_t watching_since; /* the first of its unbroken run of readings, or 0 */
};

static bool disconnect(struct source_session *s) {
    source_session_disconnect(s, s->definition->connector->watcher_close);
    return true;
}

static bool watch(struct source_session *s) {
    const struct connector *connector = s->definition->connector;
    struct json_writer w;
    json_writer_init(&w, &((struct source_watcher *)s)->stalls);
    json_begin(&w, '[');
    if (!source_session_connect(s, connector->watcher_open, connector->watcher_close) ||
        !connector->watch(s->handle, &w)) {
        (void)disconnect(s);
        return false;
    }
    json_end(&w, ']');
    return true;
}

/* A connection times each stall anew, and first has to read its records. */
static void note_reading(struct source_watcher *w) {
    const struct source_session *s = &w->session;
    const int64_t now = loop_now(w->runner->service->loop);
    w->watching_since = !s->is_ok || s->handle == NULL ? 0
                        : w->watching_since != 0       ? w->watching_since
                                                       : now;
    w->runner->has_watched_long_enough =
        w->watching_since != 0 &&
        now - w->watching_since >= 2 * s->definition->connector->stall_ms(s->handle) + INTERVAL_MS;
}

void source_watcher_turn(struct source_watcher *w) {
    struct source_session *s = &w->session;
    struct runner *runner = w->runner;
    if (source_session_reap(s)) {
        note_reading(w);
        buf_clear(&runner->stalls);
        if (s->is_ok) {
            buf_add_span(&runner->stalls, buf_span(&w->stalls));
            source_session_recover(s);
            s->retry_at = loop_now(runner->service->loop) + INTERVAL_MS;
        } else {
            source_session_fail(s, s->context.error);
        }
        buf_clear(&w->stalls);
    }
    bool is_needed =
        runner->definition->config.watch.count > 0 && !runner->is_closing && !runner->is_paused;
    if (is_needed && source_session_is_ready(s))
        source_session_start(s, watch);
    else if (!is_needed && !s->is_busy && s->handle != NULL)
        source_session_start(s, disconnect);
}

void source_watcher_new(struct runner *runner) {
    struct source_watcher *w = mem_alloc(sizeof *w);
    source_session_init(&w->session, runner->service, runner->definition);
    w->runner = runner;
    buf_init(&w->stalls, SIZE_MAX);
    runner->watcher = w;
    runner->sessions[PART_WATCHER] = &w->session;
}

void source_watcher_free(struct source_watcher *w) {
    source_session_join(&w->session);
    (void)disconnect(&w->session);
    buf_release(&w->stalls);
    free(w);
}
