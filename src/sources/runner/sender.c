/* Sends the rounds of a source's lanes (engine/lanes.h), several at a time, each on its own thread and handle. */
#include "sources/runner/runner.h"

#include "base/mem.h"
#include "engine/lanes.h"
#include "engine/sources.h"
#include "net/loop.h"
#include "sources/dialects.h"
#include "sources/runner/admission.h"
#include "sources/stored_record.h"

#include <stdlib.h>
#include <sys/param.h>

enum { IDLE_CLOSE_MS = 10000 };
enum { RESERVED_WORKERS = 2 }; /* never taken by a lane that is failing or slow */

struct letter_memory {
    char *record;
    struct buf prepared, mark;
    const char *refusal; /* of its dialect; such a letter has no delivery */
};

struct send_worker {
    struct source_session session; /* first */
    struct send_round round;       /* from its beginning until its outcomes are recorded */
    struct buf deliveries, memory; /* a source_delivery and a letter_memory for each letter */
    struct admission admission;    /* of the round's destination */
    struct admission_verdict verdict;
    bool has_outcomes;
    int64_t active_at; /* on the loop's clock */
};

struct source_sender {
    struct runner *runner;
    struct send_worker workers[SENDER_WORKERS];
    struct admissions admissions;
    struct barrier_waiter commit;
};

/* -- a worker's thread --------------------------------------------------------------------------- */

static bool disconnect(struct source_session *session) {
    source_session_disconnect(session, session->definition->connector->writer_close);
    return true;
}

/* A failure then returns at once. Retries of unknown length would leave every letter without proof. */
static bool keeps_retry_counts(const struct send_worker *w) {
    return w->round.is_sample ||
           (w->round.awaits_proof &&
            source_observe_ms(w->session.definition, w->round.observe_ms) == 0);
}

/* Moves the deliveries that go to the broker to the front, and returns their number. */
static size_t prepare(struct send_worker *w) {
    const struct source_config *config = &w->session.definition->config;
    struct source_delivery *deliveries = (void *)w->deliveries.p;
    struct letter_memory *memory = (void *)w->memory.p;
    size_t count = 0;
    for (size_t i = 0; i < w->round.count; i++) {
        struct round_letter *letter = &w->round.letters[i];
        struct source_delivery *d = &deliveries[i];
        letter->digest = source_dialect_digest(config, &d->record);
        if (letter->is_duplicate)
            continue;
        redrive_mark_write(letter->mark, &memory[i].mark);
        redrive_mark_add_attempt(letter->attempt, &memory[i].mark);
        d->topic = w->round.topic;
        d->mark = buf_span(&memory[i].mark);
        d->may_be_repeat = letter->may_be_repeat;
        d->is_forced = letter->is_forced;
        d->is_return = w->round.is_return || source_origin_returns_to(&d->record.origin, d->topic);
        if (!d->is_return)
            memory[i].refusal = source_dialect_prepare(config, &d->record, keeps_retry_counts(w),
                                                       &memory[i].prepared);
        if (memory[i].refusal != NULL)
            continue;
        if (count++ < i)
            deliveries[count - 1] = *d;
    }
    return count;
}

/* `error` is that of the whole call, or NULL. */
static void set_outcome(struct round_letter *letter, struct source_delivery *d, const char *error) {
    char text[SOURCE_TEXT_MAX];
    source_text_copy(
        d->outcome == SOURCE_RETRY && d->result[0] == '\0' && error ? error : d->result, text);
    memcpy(d->result, text, sizeof text);
    letter->text = span_str(d->result);
    letter->may_be_repeat = d->may_be_repeat; /* the connector may have repeated it */
    letter->is_deferred = d->outcome == SOURCE_DEFERRED;
    letter->outcome = d->outcome == SOURCE_SENT      ? ROUND_SENT
                      : d->outcome == SOURCE_REFUSED ? ROUND_REFUSED
                      : letter->text.n > 0           ? ROUND_FAILED
                                                     : ROUND_UNTRIED;
}

static bool send_round(struct source_session *session) {
    struct send_worker *w = (struct send_worker *)session;
    const struct connector *connector = session->definition->connector;
    struct source_delivery *deliveries = (void *)w->deliveries.p;
    const size_t count = prepare(w);
    w->verdict = (struct admission_verdict){0};
    if (count == 0)
        return true;
    bool ok = source_session_connect(session, connector->writer_open, connector->writer_close) &&
              admission_decide(&w->admission, connector, session->handle, w->round.job, deliveries,
                               count, &w->verdict);
    if (!ok) {
        source_deliveries_settle(deliveries, count, SOURCE_DEFERRED, session->context.error);
    } else if (w->verdict.count > 0) {
        ok = connector->send(session->handle, deliveries, w->verdict.count);
        admission_note_sent(&w->admission, deliveries, w->verdict.count);
    }
    if (!ok)
        (void)disconnect(session);
    return ok;
}

/* -- the loop ------------------------------------------------------------------------------------ */

static void add_letter(void *ctx, const struct message_view *m) {
    struct send_worker *w = ctx;
    struct source_delivery d = {0};
    const struct letter_memory memory = {
        stored_record_copy(m, false, &d.record), {.max = SIZE_MAX}, {.max = SIZE_MAX}, NULL};
    buf_add(&w->deliveries, &d, sizeof d);
    buf_add(&w->memory, &memory, sizeof memory);
}

static void release_letters(struct send_worker *w) {
    struct letter_memory *memory = (void *)w->memory.p;
    for (size_t i = 0; i < w->memory.n / sizeof *memory; i++) {
        free(memory[i].record);
        buf_release(&memory[i].prepared);
        buf_release(&memory[i].mark);
    }
    buf_release(&w->memory);
    buf_release(&w->deliveries);
    w->memory = w->deliveries = (struct buf){.max = SIZE_MAX};
    w->has_outcomes = false;
}

static void read_outcomes(struct runner *r, struct send_worker *w) {
    const char *error = w->session.is_ok              ? NULL
                        : w->session.context.error[0] ? w->session.context.error
                                                      : "the broker did not answer";
    struct source_delivery *deliveries = (void *)w->deliveries.p, *d = deliveries;
    const struct letter_memory *memory = (void *)w->memory.p;
    const int64_t death_ms = r->definition->connector->hides_retries ? w->round.death_ms : 0;
    bool has_failed = false;
    for (struct round_letter *l = w->round.letters; l < w->round.letters + w->round.count; l++) {
        const char *refusal = memory[l - w->round.letters].refusal;
        if (refusal != NULL) {
            l->outcome = ROUND_REFUSED;
            l->text = span_str(refusal);
            continue;
        }
        l->observe_ms = source_observation_ms(source_observe_ms(r->definition, w->round.observe_ms),
                                              MAX(l->is_duplicate ? 0 : d->retry_ms, death_ms));
        if (l->is_duplicate) {
            l->outcome = ROUND_SENT;
            continue;
        }
        const bool was_admitted = (size_t)(d - deliveries) < w->verdict.count;
        set_outcome(l, d++, was_admitted ? error : NULL);
        has_failed |= l->outcome == ROUND_FAILED;
        r->totals.sent += l->outcome == ROUND_SENT;
    }
    r->totals.errors += has_failed;
    char obstacle[SOURCE_TEXT_MAX];
    source_text_copy(w->verdict.obstacle, obstacle);
    w->round.obstacle = span_str(memcpy(w->verdict.obstacle, obstacle, sizeof obstacle));
    *admissions_need(&r->sender->admissions, w->round.topic) = w->admission;
    w->has_outcomes = true;
}

static void finish_round(struct runner *r, struct send_worker *w) {
    struct service *service = r->service;
    if (source_session_reap(&w->session) && w->round.count > 0)
        read_outcomes(r, w);
    if (!w->has_outcomes || engine_round_end(service->engine, service_now(service),
                                             loop_now(service->loop), r->name, &w->round) != OK)
        return;
    release_letters(w);
    w->active_at = loop_now(service->loop);
}

/* Prefers one that is connected. */
static struct send_worker *find_idle(struct source_sender *s, size_t *ret_count) {
    struct send_worker *found = NULL;
    *ret_count = 0;
    for (struct send_worker *w = s->workers; w < s->workers + SENDER_WORKERS; w++) {
        if (w->session.is_busy || w->round.count > 0)
            continue;
        ++*ret_count;
        if (found == NULL || (found->session.handle == NULL && w->session.handle != NULL))
            found = w;
    }
    return found;
}

static void begin_rounds(struct source_sender *s) {
    const struct runner *r = s->runner;
    struct service *service = r->service;
    size_t idle;
    for (struct send_worker *w; (w = find_idle(s, &idle)) != NULL;) {
        const struct round_request request = {.clock_ms = loop_now(service->loop),
                                              .durable = service_committed(service),
                                              .is_log = r->definition->connector->is_log,
                                              .has_spare_capacity = idle > RESERVED_WORKERS,
                                              .add = add_letter,
                                              .ctx = w};
        enum round_start start =
            engine_round_begin(service->engine, service_now(service), r->name, &request, &w->round);
        if (start == ROUND_AWAITS_COMMIT && s->commit.link == NULL &&
            !service_is_committed(service, service_position(service)))
            service_wait(service, &s->commit);
        if (start != ROUND_BEGUN)
            return;
        w->admission = *admissions_need(&s->admissions, w->round.topic);
        source_session_start(&w->session, send_round);
    }
}

/* The first worker's session shows the state of all lanes. */
static void show_error(struct source_sender *s) {
    struct source_session *session = &s->workers[0].session;
    const char *error = engine_lanes_error(s->runner->service->engine, s->runner->name);
    if (error == NULL) {
        source_session_recover(session);
    } else if (strcmp(error, session->error) != 0) {
        source_session_fail(session, error);
        session->errors = 0; /* counted by round */
    }
}

void source_sender_turn(struct source_sender *s) {
    struct runner *r = s->runner;
    for (struct send_worker *w = s->workers; w < s->workers + SENDER_WORKERS; w++)
        finish_round(r, w);
    /* The reader must not take the letters that are returned during a pause. */
    if (!r->is_closing && !sources_are_disabled(r->service) &&
        !(r->is_paused && r->reader_type->is_taking && r->reader_type->is_taking(r->reader)))
        begin_rounds(s);
    show_error(s);
    for (struct send_worker *w = s->workers; w < s->workers + SENDER_WORKERS; w++)
        if (!w->session.is_busy && w->round.count == 0 && w->session.handle != NULL &&
            (r->is_closing || loop_now(r->service->loop) >= w->active_at + IDLE_CLOSE_MS))
            source_session_start(&w->session, disconnect);
    source_write_back_turn(r->write_back);
    source_observer_turn(r->observer);
}

bool source_sender_is_settling(const struct source_sender *s) {
    for (const struct send_worker *w = s->workers; w < s->workers + SENDER_WORKERS; w++)
        if (w->round.count > 0)
            return true;
    return source_write_back_is_settling(s->runner->write_back);
}

bool source_sender_has_round_since(const struct source_sender *s, int64_t began_by) {
    for (const struct send_worker *w = s->workers; w < s->workers + SENDER_WORKERS; w++)
        if (w->round.count > 0 && w->round.began_at <= began_by)
            return true;
    return false;
}

/* Only causes a loop iteration. */
static void on_commit(struct barrier_waiter *w) {
    (void)w;
}

void source_sender_new(struct runner *runner) {
    struct source_sender *s = mem_alloc(sizeof *s);
    s->runner = runner;
    s->commit.done = on_commit;
    for (size_t i = 0; i < SENDER_WORKERS; i++) {
        source_session_init(&s->workers[i].session, runner->service, runner->definition);
        release_letters(&s->workers[i]);
        runner->sessions[PART_SENDER + i] = &s->workers[i].session;
    }
    runner->sender = s;
    source_write_back_new(runner);
    source_observer_new(runner);
}

void source_sender_free(struct source_sender *s) {
    const struct runner *r = s->runner;
    for (struct send_worker *w = s->workers; w < s->workers + SENDER_WORKERS; w++) {
        source_session_join(&w->session);
        (void)disconnect(&w->session);
        release_letters(w);
        send_round_release(&w->round);
    }
    barrier_cancel(&r->service->barrier, &s->commit);
    source_write_back_free(r->write_back);
    source_observer_free(r->observer);
    free(s->admissions.items);
    free(s);
}
