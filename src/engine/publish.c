/* Publishing: an exchange finds the queues, and each gets the message as its settings allow. */
#include "engine/engine_int.h"
#include "engine/memory.h"

#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>

/* Into all that take it: as many in one frame as fit. */
static void put_all(struct engine *e, int64_t now, const struct message_new *m,
                    const struct publish *p, const enum intake *intakes, struct published *ret) {
    const struct routes *r = &e->published;
    size_t one = log_record_bytes(STATE_RECORD_BYTES,
                                  m->key.n + m->headers.n + m->payload.n + e->envelope.n);
    size_t most = log_frame_bytes_max(e->log) / one, left = 0;
    for (size_t i = 0; i < r->n; i++) {
        if (intakes[i] != INTAKE_TAKES)
            continue;
        if (left == 0) {
            if (ret->queues > 0)
                log_frame_end(e->log);
            left = r->n - i < most ? r->n - i : most;
            log_frame_begin(e->log, left * one);
        }
        struct record_message record =
            message_for(e, r->queues[i], now, m, p->expiration_ms, buf_span(&e->envelope));
        append_message(e, &record);
        ret->queues++;
        left--;
    }
    if (ret->queues > 0)
        log_frame_end(e->log);
}

/* Those that were full when the others took it: queues do not fill each other. */
static void put_rest(struct engine *e, int64_t now, const struct message_new *m,
                     const struct publish *p, const enum intake *intakes, struct published *ret) {
    const struct routes *r = &e->published;
    for (size_t i = 0; i < r->n; i++) {
        struct queue *q = r->queues[i];
        if (intakes[i] == INTAKE_TAKES)
            continue;
        if (intakes[i] == INTAKE_KILLS || intakes[i] == INTAKE_REFUSES_DEAD) {
            struct record_message record =
                message_for(e, q, now, m, p->expiration_ms, buf_span(&e->envelope));
            struct arrival a;
            arrival_plan(e, now, q, &record, log_frame_bytes_max(e->log) - 2 * LOG_DEATH_ROOM, &a);
            log_frame_begin(e->log, a.bytes);
            arrival_append(e, now, &record, &a);
            log_frame_end(e->log);
        }
        ret->queues += intakes[i] == INTAKE_KILLS;
        ret->refused += intakes[i] != INTAKE_KILLS;
    }
}

/* What becomes of it in that queue, after what was tried before. */
static enum intake intake_tried(struct queue *q, const struct publish_trial *t, uint64_t bytes) {
    if (q->trial != t->number)
        q->tried = q->tried_bytes = 0;
    q->trial = t->number;
    q->tried++;
    q->tried_bytes += bytes;
    return q->watchers > 0 ? INTAKE_TAKES : intake_of(q, q->tried, q->tried_bytes);
}

/* `one`: what a record of it takes. */
static enum err try_all(struct engine *e, const struct publish *p, size_t one,
                        struct published *ret) {
    struct publish_trial *t = p->trial;
    const struct routes *r = &e->published;
    if (t->number == 0)
        t->number = ++e->st.topology.trials;
    for (size_t i = 0; i < r->n; i++) {
        enum intake intake = intake_tried(r->queues[i], t, p->payload.n);
        t->room += intake == INTAKE_TAKES ? one : 2 * one + LOG_DEATH_ROOM;
        ret->refused += intake == INTAKE_REFUSES || intake == INTAKE_REFUSES_DEAD;
    }
    ret->queues = (unsigned)r->n - ret->refused;
    return log_has_room(e->log, LOG_USE_ACCEPT, t->room) ? OK : ERR_DISK_FULL;
}

void publish_rest_release(struct publish_rest *r) {
    free(r->queues);
    *r = (struct publish_rest){0};
}

/* How many queues get it in one turn: `one` is what a record of it takes. */
static size_t queues_at_once(size_t one) {
    size_t n = LIMIT_PUBLISH_BYTES / one;
    return n == 0 ? 1 : n < LIMIT_PUBLISH_QUEUES ? n : LIMIT_PUBLISH_QUEUES;
}

/* Too many for one turn, in which to find them was enough. */
static void note_rest(struct routes *found, size_t at_once, struct publish_rest *rest) {
    if (found->n <= at_once)
        return;
    rest->count = found->n;
    rest->queues = mem_alloc(rest->count * sizeof *rest->queues);
    for (size_t i = 0; i < rest->count; i++)
        rest->queues[i] = found->queues[i]->number;
    found->n = 0;
}

/* The next ones, without those that were deleted meanwhile. */
static void go_on(struct engine *e, size_t at_once, struct publish_rest *rest) {
    struct routes *r = &e->published; /* has held more */
    r->n = 0;
    for (; rest->at < rest->count && r->n < at_once; rest->at++) {
        struct queue *q = queue_by_number(&e->st, rest->queues[rest->at]);
        if (q && !q->dropping)
            r->queues[r->n++] = q;
    }
}

/* What the exchange and its bindings say. */
static enum err find_queues(struct engine *e, const struct publish *p) {
    struct exchange *x = exchange_by_name(&e->st, p->exchange);
    if (!x)
        return ERR_NO_EXCHANGE;
    if (x->image.internal)
        return ERR_REFUSED;
    const struct message_keys keys = {.keys = p->envelope->keys,
                                      .count = p->envelope->key_count,
                                      .headers = p->headers,
                                      .deaths = p->envelope};
    route(&e->st, x, &keys, &e->published);
    return OK;
}

/* Into those of e->published: `one` is what a record of it takes. */
static enum err put(struct engine *e, int64_t now, const struct publish *p, size_t one,
                    struct published *ret) {
    const struct routes *r = &e->published;
    const struct message_new m = {.payload = p->payload,
                                  .headers = p->headers,
                                  .priority = p->priority,
                                  .key = p->options ? p->options->key : (struct span){0},
                                  .delay_ms = p->options ? p->options->delay_ms : -1,
                                  .ttl_ms = -1};
    buf_clear(&e->intakes);
    enum intake *intakes = (void *)buf_reserve(&e->intakes, r->n * sizeof *intakes);
    size_t room = 0;
    for (size_t i = 0; i < r->n; i++) {
        intakes[i] = intake_of(r->queues[i], 1, p->payload.n);
        if (intakes[i] != INTAKE_TAKES && r->queues[i]->watchers > 0 && p->may_come_again)
            return ERR_QUEUE_FULL;
        room += intakes[i] == INTAKE_TAKES ? one : 2 * one + LOG_DEATH_ROOM;
    }
    if (!log_has_room(e->log, LOG_USE_ACCEPT, room))
        return ERR_DISK_FULL;
    put_all(e, now, &m, p, intakes, ret);
    put_rest(e, now, &m, p, intakes, ret);
    (void)relieve(e, now);
    return OK;
}

/* What came of the ones before counts, too. */
static void add_up(struct publish_rest *rest, struct published *ret) {
    ret->queues = rest->taken += ret->queues;
    ret->refused = rest->refused += ret->refused;
    if (rest->at == rest->count)
        publish_rest_release(rest);
}

enum err engine_publish(struct engine *e, int64_t now, const struct publish *p,
                        struct published *ret) {
    *ret = (struct published){0};
    struct publish_rest none = {0}, *rest = p->rest ? p->rest : &none;
    size_t was_at = rest->at;
    buf_clear(&e->envelope);
    envelope_pack(&e->envelope, p->envelope);
    size_t one =
        log_record_bytes(STATE_RECORD_BYTES, (p->options ? p->options->key.n : 0) + p->headers.n +
                                                 p->payload.n + e->envelope.n);
    if (rest->queues)
        go_on(e, queues_at_once(one), rest);
    enum err err = rest->queues ? OK : find_queues(e, p);
    if (err != OK)
        return err;
    /* What dies on its arrival is written twice. */
    if (2 * one + LOG_DEATH_ROOM + LOG_STATE_ROOM > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    if (!p->is_admitted && !rest->queues && e->published.n > 0 && engine_memory_is_full(e))
        return ERR_MEMORY_FULL;
    if (p->trial)
        return try_all(e, p, one, ret);
    if (p->rest && !rest->queues)
        note_rest(&e->published, queues_at_once(one), rest);
    if (e->published.n > 0)
        err = put(e, now, p, one, ret);
    if (err == OK)
        add_up(rest, ret);
    else
        rest->at = was_at;
    return err;
}
