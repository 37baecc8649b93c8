/* Writes the dead letters of live topics to `dlt`, one batch at a time, behind a durable cursor. */
#include "sources/runner/runner.h"

#include "base/logging.h"
#include "base/mem.h"
#include "engine/letters.h"
#include "engine/prefetch.h"
#include "engine/sources.h"
#include "net/loop.h"
#include "sources/stored_record.h"

#include <inttypes.h>
#include <stdlib.h>

enum { BATCH_LETTERS = 1000, BATCH_BYTES = 4 * 1024 * 1024, IDLE_CLOSE_MS = 10000 };

struct outgoing {
    uint64_t id;
    struct letter_place place;
    char *memory;
    struct buf mark;
};

struct source_write_back {
    struct source_session session; /* first */
    struct runner *runner;
    int64_t active_at;       /* on the loop's clock */
    int64_t uncertain_until; /* letters that died by then may have been written already */
    uint64_t fence_seen;     /* engine_fence when nothing was left */

    enum { STAGE_IDLE, STAGE_SELECTED, STAGE_SENDING, STAGE_SENT } stage;
    uint64_t position;          /* the batch's deaths are durable when the log is up to here */
    struct letter_place cursor; /* after the batch */
    struct source_delivery *deliveries;
    struct outgoing *outgoing;
    size_t count;
};

static bool disconnect(struct source_session *session) {
    source_session_disconnect(session, session->definition->connector->writer_close);
    return true;
}

static bool send_batch(struct source_session *session) {
    struct source_write_back *w = (struct source_write_back *)session;
    const struct connector *connector = session->definition->connector;
    if (source_session_connect(session, connector->writer_open, connector->writer_close) &&
        connector->send(session->handle, w->deliveries, w->count))
        return true;
    (void)disconnect(session);
    return false;
}

static void clear(struct source_write_back *w) {
    for (size_t i = 0; i < w->count; i++) {
        free(w->outgoing[i].memory);
        buf_release(&w->outgoing[i].mark);
    }
    free(w->deliveries);
    free(w->outgoing);
    w->deliveries = NULL;
    w->outgoing = NULL;
    w->count = 0;
    w->stage = STAGE_IDLE;
}

static void add_letter(struct source_write_back *w, const struct message_view *m) {
    struct source_origin origin;
    if (!source_origin_unpack(m->provenance, &origin) || !origin.is_live || origin.is_incomplete)
        return;
    struct outgoing *out = &w->outgoing[w->count];
    struct source_delivery *d = &w->deliveries[w->count++];
    *out = (struct outgoing){m->id,
                             {m->died_at, m->dead_seq},
                             stored_record_copy(m, true, &d->record),
                             {.max = SIZE_MAX}};
    redrive_mark_write((struct redrive_mark){m->id, (uint16_t)m->redrive_count, m->created_at},
                       &out->mark);
    d->topic = span_str(w->runner->definition->config.dlt);
    d->mark = buf_span(&out->mark);
    d->is_write_back = true;
    d->may_be_repeat = m->updated_at <= w->uncertain_until;
    d->record.origin.attempts = m->deliveries - (m->state == STATE_DEAD ? m->deliveries_before : 0);
}

static void select_batch(struct source_write_back *w) {
    struct service *service = w->runner->service;
    struct engine *e = service->engine;
    uint64_t ids[BATCH_LETTERS];
    struct outbound_selection s = {
        .ids = ids, .count_max = BATCH_LETTERS, .bytes_max = BATCH_BYTES};
    w->cursor = engine_write_back_cursor(e, w->runner->name);
    engine_write_back_select(e, service_now(service), w->runner->name, &w->cursor, &s);
    if (s.count == 0) {
        w->fence_seen = engine_fence(e);
        source_session_recover(&w->session);
        return;
    }
    if (!engine_prefetch(e, ids, s.count, PREFETCH_ALL))
        return;
    w->deliveries = mem_alloc(s.count * sizeof *w->deliveries);
    w->outgoing = mem_alloc(s.count * sizeof *w->outgoing);
    for (size_t i = 0; i < s.count; i++) {
        struct message_view m;
        if (engine_letter_stored(e, ids[i], &m) == OK && !m.is_damaged)
            add_letter(w, &m);
    }
    w->position = service_position(service);
    w->stage = w->count > 0 ? STAGE_SELECTED : STAGE_SENT;
}

static bool is_final(enum source_outcome outcome) {
    return outcome == SOURCE_SENT || outcome == SOURCE_REFUSED;
}

/* A refused letter is given up only if the topic accepted a later one, which shows that the record is at fault. Moves the
 * cursor back to the first that has to be sent again. */
static void review(struct source_write_back *w) {
    size_t end = w->count, i = 0;
    while (end > 0 && w->deliveries[end - 1].outcome != SOURCE_SENT)
        end--;
    for (; i < end && is_final(w->deliveries[i].outcome); i++) {
        w->runner->totals.sent += w->deliveries[i].outcome == SOURCE_SENT;
        if (w->deliveries[i].outcome == SOURCE_SENT)
            continue;
        w->session.errors++;
        log_warn("source %s: dead letter %" PRIu64 " was not written back: %s",
                 w->runner->definition->name, w->outgoing[i].id, w->deliveries[i].result);
    }
    if (i < w->count) {
        w->cursor = w->outgoing[i].place;
        w->cursor.dead_seq--;
    }
    /* The rest of a round that was only cut short has not reached the broker. */
    if (!w->session.is_ok || i < end || (i < w->count && w->deliveries[i].result[0] != '\0'))
        w->uncertain_until = service_now(w->runner->service);
    if (!w->session.is_ok)
        source_session_fail(&w->session, w->session.context.error);
    else if (i < w->count && w->deliveries[i].result[0] != '\0')
        source_session_fail(&w->session, w->deliveries[i].result);
    else
        source_session_recover(&w->session);
}

void source_write_back_turn(struct source_write_back *w) {
    const struct runner *r = w->runner;
    struct service *service = r->service;
    bool is_stopped = r->is_paused || r->is_closing;
    if (source_session_reap(&w->session) && w->stage == STAGE_SENDING) {
        review(w);
        w->stage = STAGE_SENT;
        w->active_at = loop_now(service->loop);
    }
    if ((w->stage == STAGE_SELECTED && is_stopped) ||
        (w->stage == STAGE_SENT &&
         engine_write_back_advance(service->engine, r->name, w->cursor) == OK))
        clear(w);
    if (w->stage == STAGE_IDLE && r->definition->config.dlt != NULL && !is_stopped &&
        w->fence_seen != engine_fence(service->engine) && source_session_is_ready(&w->session) &&
        engine_outbound_has_room(service->engine))
        select_batch(w);
    if (w->stage == STAGE_SELECTED && service_is_committed(service, w->position)) {
        w->stage = STAGE_SENDING;
        source_session_start(&w->session, send_batch);
    }
    if (w->stage == STAGE_IDLE && !w->session.is_busy && w->session.handle != NULL &&
        (r->is_closing || loop_now(service->loop) >= w->active_at + IDLE_CLOSE_MS))
        source_session_start(&w->session, disconnect);
}

bool source_write_back_is_settling(const struct source_write_back *w) {
    return w->stage == STAGE_SENDING || w->stage == STAGE_SENT;
}

void source_write_back_new(struct runner *runner) {
    struct source_write_back *w = mem_alloc(sizeof *w);
    source_session_init(&w->session, runner->service, runner->definition);
    w->runner = runner;
    w->uncertain_until = service_now(runner->service);
    runner->write_back = w;
    runner->sessions[PART_WRITE_BACK] = &w->session;
}

void source_write_back_free(struct source_write_back *w) {
    source_session_join(&w->session);
    (void)disconnect(&w->session);
    clear(w);
    free(w);
}
