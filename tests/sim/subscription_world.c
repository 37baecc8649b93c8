/* The life of the world of subscriptions: checkpoints, comparison with the engine, and restarts. */
#include "sim/subscription_world.h"

#include "base/mem.h"
#include "engine/archive.h"
#include "engine/topics.h"

#include <assert.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

const struct act sim_act = {.actor = {(const uint8_t *)"sim", 3}};

struct span subscription_queue_name(int queue) {
    static const char *const names[Q_COUNT] = {"plain",           "ordered",    "push",
                                               "retention:topic", "snapshot:a", "snapshot:b"};
    return span_str(names[queue]);
}

void subscription_expect(struct world *w, const char *operation, enum err got, enum err want) {
    w->report->operations++;
    if (got != want)
        world_fail(w, "%s: %s, should be %s", operation, err_text(got), err_text(want));
}

/* -- the model's messages ---------------------------------------------------------------------- */

struct message_copy *copy_find(struct subscription_state *s, int queue, uint64_t id) {
    for (size_t i = 0; i < s->count; i++)
        if (s->copies[i].id == id && s->copies[i].queue == queue)
            return &s->copies[i];
    return NULL;
}

void copy_add(struct subscription_state *s, int64_t now, int queue, struct message_copy of) {
    assert(s->count < COPIES_MAX);
    s->copies[s->count++] =
        (struct message_copy){.id = s->next_id++,
                              .publish_id = of.publish_id,
                              .created_at = of.created_at,
                              .expires_at = queue == Q_RETENTION ? now + RETENTION_MS : 0,
                              .tag = of.tag,
                              .queue = (uint8_t)queue,
                              .state = STATE_PENDING};
}

void copy_remove(struct subscription_state *s, struct message_copy *c) {
    s->count--;
    memmove(c, c + 1, (size_t)(s->copies + s->count - c) * sizeof *c);
}

void queue_forget(struct subscription_state *s, int queue) {
    for (size_t i = s->count; i-- > 0;)
        if (s->copies[i].queue == queue)
            copy_remove(s, &s->copies[i]);
    s->queues[queue] = (struct subscription_queue){0};
}

/* -- checkpoints ------------------------------------------------------------------------------- */

static size_t state_bytes(const struct subscription_state *s) {
    return offsetof(struct subscription_state, copies) + s->count * sizeof *s->copies;
}

void subscription_checkpoint(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    if (k->checkpoint_count == k->checkpoint_cap) {
        k->checkpoint_cap = k->checkpoint_cap ? 2 * k->checkpoint_cap : 64;
        k->checkpoints = mem_grow(k->checkpoints, k->checkpoint_cap * sizeof *k->checkpoints);
    }
    size_t bytes = state_bytes(&k->live);
    k->checkpoints[k->checkpoint_count++] = (struct checkpoint){
        .state = memcpy(mem_grow(NULL, bytes), &k->live, bytes), .end = log_end(w->log)};
}

static void forget_checkpoints(struct subscription_world *k, size_t n) {
    for (size_t i = 0; i < n; i++)
        free(k->checkpoints[i].state);
    k->checkpoint_count -= n;
    memmove(k->checkpoints, k->checkpoints + n, k->checkpoint_count * sizeof *k->checkpoints);
}

static void certain(struct world *w, uint64_t durable) {
    struct subscription_world *k = w->subscriptions;
    size_t n = 0;
    while (n + 1 < k->checkpoint_count && k->checkpoints[n + 1].end <= durable)
        n++;
    forget_checkpoints(k, n);
}

void subscription_commit(struct world *w) {
    subscription_checkpoint(w);
    crash_io_die_in(w->disk, 0);
    (void)world_commit(w);
}

/* -- comparison -------------------------------------------------------------------------------- */

static bool is_same_copy(struct engine *e, const struct message_copy *c) {
    struct message_view v;
    char tag[16];
    snprintf(tag, sizeof tag, "%u", c->tag);
    return engine_message(e, subscription_queue_name(c->queue), c->id, &v) == OK &&
           v.state == c->state && v.deliveries == c->deliveries && v.retry_count == c->failures &&
           v.publish_id == c->publish_id && v.created_at == c->created_at &&
           (c->state != STATE_PENDING || v.retry_after == c->due_at) && v.payload.n > strlen(tag) &&
           memcmp(v.payload.p, tag, strlen(tag) + 1) == 0;
}

/* Returns NULL, or the kind of difference. */
static const char *queue_difference(struct world *w, const struct subscription_state *s, int queue,
                                    int64_t now) {
    const struct subscription_queue *q = &s->queues[queue];
    struct span name = subscription_queue_name(queue);
    struct queue_view v;
    if (engine_queue_brief(w->engine, name, &v) != OK)
        return q->serial ? "it is missing" : NULL;
    if (!q->serial)
        return "it should not exist";
    if (!queue_view_holds(&v))
        return "the conservation equation does not hold";
    if ((v.paused_at != 0) != q->is_paused || v.effective->is_push != q->is_push)
        return "its pause or its push policy differs";
    struct binding_new binding;
    if (engine_oldest_binding(w->engine, name, &binding) == q->is_unbound)
        return "its binding differs";
    struct snapshot_view snapshot;
    bool is_snapshot = engine_snapshot(w->engine, now, name, &snapshot);
    if (is_snapshot != (q->is_complete && q->expires_at > now) ||
        (is_snapshot && snapshot.expires_at != q->expires_at))
        return "the snapshot differs";
    uint64_t count[STATE_COUNT] = {0};
    for (size_t i = 0; i < s->count; i++) {
        if (s->copies[i].queue != queue)
            continue;
        count[s->copies[i].state]++;
        if (!is_same_copy(w->engine, &s->copies[i]))
            return "a message is missing or differs";
    }
    return memcmp(count, v.count, sizeof count) == 0 ? NULL : "it has further messages";
}

static bool is_same(struct world *w, const struct subscription_state *s, int64_t now,
                    char text[static 128]) {
    for (int queue = 0; queue < Q_COUNT; queue++) {
        const char *difference = queue_difference(w, s, queue, now);
        if (difference != NULL) {
            snprintf(text, 128, "queue %s: %s", subscription_queue_name(queue).p, difference);
            return false;
        }
    }
    return true;
}

void subscription_compare(struct world *w) {
    char text[128];
    if (!is_same(w, &w->subscriptions->live, w->now, text))
        world_fail(w, "%s", text);
}

/* -- time -------------------------------------------------------------------------------------- */

static void tick_engine(struct world *w, int64_t now) {
    while (engine_tick(w->engine, now) <= now)
        continue;
}

void subscription_tick(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    struct subscription_state *s = &k->live;
    uint64_t end = log_end(w->log);
    tick_engine(w, w->now);
    for (int queue = Q_SNAPSHOT_A; queue < Q_COUNT; queue++)
        if (s->queues[queue].serial && s->queues[queue].expires_at <= w->now)
            queue_forget(s, queue);
    unsigned succeeded[Q_COUNT] = {0};
    for (size_t i = s->count; i-- > 0;) {
        struct message_copy *c = &s->copies[i];
        if ((c->expires_at && c->expires_at <= w->now) ||
            (c->state == STATE_SUCCEEDED && ++succeeded[c->queue] > SUCCEEDED_MAX))
            copy_remove(s, c);
    }
    if (log_end(w->log) == end)
        return;
    subscription_checkpoint(w);
    k->checkpoints[k->checkpoint_count - 1].tick_at = w->now;
}

/* -- restarts ---------------------------------------------------------------------------------- */

static const struct subscription_state *find_survivor(struct world *w, uint64_t end) {
    struct subscription_world *k = w->subscriptions;
    certain(w, end);
    char first[128], text[128];
    if (is_same(w, k->checkpoints[0].state, w->now, first))
        return k->checkpoints[0].state;
    for (size_t i = 1; i < k->checkpoint_count && k->checkpoints[i].end == k->checkpoints[1].end;
         i++) {
        if (k->checkpoints[i].tick_at)
            tick_engine(w, k->checkpoints[i].tick_at);
        if (is_same(w, k->checkpoints[i].state, w->now, text))
            return k->checkpoints[i].state;
    }
    world_fail(w, "after the restart: %s", first);
}

/* The engine gives back the messages of workers and calls, at no cost to them. */
static void start(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    world_commit_safely(w);
    log_look_for_room(w->log);
    world_commit_safely(w);
    while (engine_begin(w->engine, w->now))
        world_commit_safely(w);
    for (struct message_copy *c = k->live.copies; c < k->live.copies + k->live.count; c++) {
        if (c->state == STATE_PROCESSING) {
            c->state = STATE_PENDING;
            c->due_at = 0;
        }
    }
    k->lease_count = 0;
    k->held_until = 0;
    subscription_commit(w);
    subscription_tick(w);
}

static void survive(struct world *w, uint64_t end) {
    struct subscription_world *k = w->subscriptions;
    const struct subscription_state *s = find_survivor(w, end);
    memcpy(&k->live, s, state_bytes(s));
    forget_checkpoints(k, k->checkpoint_count);
    start(w);
}

static void begin(struct world *w) {
    w->subscriptions = mem_alloc(sizeof *w->subscriptions);
    w->subscriptions->live.next_id = 1;
    start(w);
    subscription_create_all(w);
}

static void release(struct world *w) {
    forget_checkpoints(w->subscriptions, w->subscriptions->checkpoint_count);
    free(w->subscriptions->checkpoints);
    free(w->subscriptions);
}

const struct world_kind world_of_subscriptions = {
    .name = "subscriptions",
    .begin = begin,
    .release = release,
    .certain = certain,
    .before_crash = seeks_abandon,
    .survive = survive,
    .step = subscription_step,
    .settle_all = subscription_settle_all,
};
