/* The steps of the world of subscriptions: publishing through filters, workers, webhook calls, and faults. */
#include "sim/subscription_world.h"

#include "engine/store/context.h"
#include "engine/topics.h"
#include "model/predicate/binding_filter.h"

#include <assert.h>
#include <stdio.h>

enum { FILTERS = 4, KEYS = 5, COPIES_TO_PUBLISH = 100, CLAIM_MAX = 3, RETRY_AFTER_MS = 5000 };

/* -- filters and publishing -------------------------------------------------------------------- */

/* A message has the header `n`, its tag modulo 3, unless that is 0; and `odd` if its tag is. */
static const char *const filters[FILTERS] = {
    "",
    "attributes.n != \"1\"",
    "attributes:odd AND NOT hasPrefix(attributes.n, \"2\")",
    "attributes.n = \"2\" OR -attributes:odd",
};

/* The same as routing rules. A message that matches two of them still gives one copy. */
static const char *const rules[FILTERS] = {
    "[{\"name\":\"a\"},{\"name\":\"b\"}]",
    "[{\"name\":\"a\",\"sql\":\"n IS NULL OR n <> '1'\"}]",
    "[{\"name\":\"a\",\"sql\":\"odd AND (n NOT LIKE '2%' OR EXISTS (m))\"}]",
    "[{\"name\":\"a\",\"correlation\":{\"properties\":{\"n\":\"2\"}}},{\"name\":\"b\",\"sql\":\"even\"}]",
};

bool filter_accepts(unsigned filter, uint32_t tag) {
    const bool results[FILTERS] = {true, tag % 3 != 1, tag % 2 == 1 && tag % 3 != 2,
                                   tag % 3 == 2 || tag % 2 == 0};
    return results[filter];
}

static void subscribe(struct world *w, int queue, unsigned filter) {
    struct buf arguments;
    buf_init(&arguments, SIZE_MAX);
    if (w->control != CONTROL_FILTER_FORGOTTEN && w->next_tag % 2 == 1)
        buf_printf(&arguments, "{\"" BINDING_RULES_ARGUMENT "\":%s}", rules[filter]);
    else if (w->control != CONTROL_FILTER_FORGOTTEN)
        binding_filter_add(&arguments, span_str(filters[filter]));
    const struct subscription s = {.topic = span_str("topic"),
                                   .queue = subscription_queue_name(queue),
                                   .key_count = 1,
                                   .arguments = buf_span(&arguments)};
    bool existed;
    world_note(w, "queue %d gets filter %u", queue, filter);
    subscription_expect(w, "subscribe", engine_subscribe(w->engine, w->now, &s, &sim_act, &existed),
                        OK);
    buf_release(&arguments);
    w->subscriptions->live.queues[queue].filter = filter;
    subscription_commit(w);
}

static void step_filter(struct world *w) {
    int queue = (int)rng_below(&w->rng, SUBSCRIPTIONS);
    subscribe(w, queue, (unsigned)rng_below(&w->rng, FILTERS));
}

/* Queues get their copies in order of creation. Returns -1 after the last. */
static int next_queue(const struct subscription_state *s, int after) {
    uint32_t serial = after < 0 ? 0 : s->queues[after].serial;
    int next = -1;
    for (int i = 0; i < Q_COUNT; i++)
        if (s->queues[i].serial > serial &&
            (next < 0 || s->queues[i].serial < s->queues[next].serial))
            next = i;
    return next;
}

static void step_publish(struct world *w) {
    struct subscription_state *s = &w->subscriptions->live;
    if (s->count >= COPIES_TO_PUBLISH)
        return;
    uint32_t tag = w->next_tag++;
    char payload[2000] = {0}, headers[48], key = (char)('a' + tag % KEYS);
    snprintf(payload, sizeof payload, "%u", tag);
    snprintf(headers, sizeof headers, "{\"%s\":\"%u\",\"%s\":true}", tag % 3 ? "n" : "m", tag % 3,
             tag % 2 ? "odd" : "even");
    const struct message_new m = {.payload = span_of(payload, 16 + rng_below(&w->rng, 1900)),
                                  .headers = span_str(headers),
                                  .key = span_of(&key, 1),
                                  .delay_ms = -1,
                                  .ttl_ms = -1};
    const struct publish p = {.topic = span_str("topic"), .messages = &m, .count = 1};
    struct enqueued got;
    world_note(w, "publish %u", tag);
    subscription_expect(w, "publish", engine_publish(w->engine, w->now, &p, &got), OK);
    const struct message_copy c = {.publish_id = s->next_id, .created_at = w->now, .tag = tag};
    for (int queue = -1; (queue = next_queue(s, queue)) >= 0;)
        if (!s->queues[queue].is_unbound && filter_accepts(s->queues[queue].filter, tag))
            copy_add(s, w->now, queue, c);
    if (got.id != c.publish_id || got.queues != s->next_id - c.publish_id)
        world_fail(w, "publish: %u copies, should be %llu", got.queues,
                   (unsigned long long)(s->next_id - c.publish_id));
    s->next_id += got.queues == 0;
    subscription_checkpoint(w);
}

/* -- queues ------------------------------------------------------------------------------------ */

static void configure(struct world *w, int queue, bool is_push) {
    struct policy p = policy_default();
    p.max_retries = ATTEMPTS;
    p.backoff.kind = BACKOFF_FIXED;
    p.backoff.jitter = JITTER_NONE;
    p.backoff.base_ms = BACKOFF_MS;
    p.keep_succeeded_max = SUCCEEDED_MAX;
    p.keep_succeeded_ms = INT64_C(10000) * HOUR_MS;
    p.keep_dead_ms = 0;
    p.order = queue == Q_ORDERED ? ORDER_BLOCK : ORDER_NONE;
    const struct policy_texts texts = {
        .extensions = span_str(is_push ? "{\"push\":{\"url\":\"https://example.invalid/\"}}" : "")};
    bool is_created;
    world_note(w, "queue %d: push %d", queue, is_push);
    subscription_expect(w, "put",
                        engine_queue_put(w->engine, w->now, subscription_queue_name(queue), &p,
                                         &texts, &sim_act, &is_created),
                        OK);
    w->subscriptions->live.queues[queue].is_push = is_push;
    subscription_checkpoint(w);
}

/* Calls and workers keep their messages across the change. */
static void step_push_policy(struct world *w) {
    configure(w, Q_PUSH, rng_below(&w->rng, 4) > 0);
}

static void pause_push(struct world *w, bool is_paused) {
    world_note(w, "paused %d", is_paused);
    subscription_expect(
        w, "pause",
        engine_queue_pause(w->engine, w->now, subscription_queue_name(Q_PUSH), is_paused, &sim_act),
        OK);
    w->subscriptions->live.queues[Q_PUSH].is_paused = is_paused;
    subscription_checkpoint(w);
}

static void step_resume(struct world *w) {
    w->subscriptions->held_until = 0;
    pause_push(w, false);
}

void subscription_create_all(struct world *w) {
    const struct exchange_new topic = {
        .name = span_str("topic"), .type = EXCHANGE_FANOUT, .durable = true};
    subscription_expect(w, "topic", engine_topic_create(w->engine, w->now, &topic, &sim_act), OK);
    for (int queue = 0; queue < SUBSCRIPTIONS; queue++) {
        w->subscriptions->live.queues[queue].serial = ++w->subscriptions->serials;
        configure(w, queue, queue == Q_PUSH);
        subscribe(w, queue, (unsigned)queue);
    }
}

/* -- workers and webhook calls ----------------------------------------------------------------- */

static bool is_deliverable(const struct world *w, const struct message_copy *c) {
    const struct subscription_world *k = w->subscriptions;
    if (c->state != STATE_PENDING || c->due_at > w->now || c->queue >= SUBSCRIPTIONS ||
        k->live.queues[c->queue].is_paused || k->seeks[c->queue].handle != NULL)
        return false;
    for (size_t i = 0; c->queue == Q_ORDERED && i < k->live.count; i++) {
        const struct message_copy *o = &k->live.copies[i];
        if (o->queue == Q_ORDERED && o->tag % KEYS == c->tag % KEYS &&
            (o->state == STATE_PROCESSING || (o->state == STATE_PENDING && o->tag < c->tag)))
            return false;
    }
    return true;
}

static void spoil_claim(struct world *w, struct queue *q, bool begins) {
    const struct subscription_world *k = w->subscriptions;
    if (w->control == CONTROL_PUSH_SHARED)
        q->effective.is_push = !begins && k->live.queues[Q_PUSH].is_push;
    if (w->control == CONTROL_SEEK_DELIVERS)
        q->is_seeking = !begins && k->seeks[Q_PUSH].handle != NULL;
}

static void claim(struct world *w, int queue, bool is_call) {
    struct subscription_world *k = w->subscriptions;
    struct subscription_state *s = &k->live;
    const struct claim request = {.count = 1 + rng_below(&w->rng, CLAIM_MAX),
                                  .lease_ms = CLAIM_HELD,
                                  .bytes_max = SIZE_MAX,
                                  .is_push = is_call};
    if (k->lease_count + CLAIM_MAX > LEASES_MAX || !s->queues[queue].serial)
        return;
    subscription_tick(w); /* a retry that waited behind its key becomes ready only then */
    bool is_refused = is_call != s->queues[queue].is_push;
    size_t want = 0, n = 0;
    for (size_t i = 0; !is_refused && i < s->count && want < request.count; i++)
        want += s->copies[i].queue == queue && is_deliverable(w, &s->copies[i]);
    uint64_t ids[CLAIM_MAX];
    struct queue *spoiled = queue_by_name(&w->engine->st, subscription_queue_name(Q_PUSH));
    spoil_claim(w, spoiled, true);
    enum err e = engine_claim(w->engine, w->now, subscription_queue_name(queue), &request, ids, &n);
    spoil_claim(w, spoiled, false);
    world_note(w, "claim from queue %d, call %d: %zu", queue, is_call, n);
    subscription_expect(w, "claim", e, is_refused ? ERR_PUSH_QUEUE : OK);
    if (n != want)
        world_fail(w, "claim: %zu messages, should be %zu", n, want);
    for (size_t i = 0; i < n; i++) {
        struct message_copy *c = copy_find(s, queue, ids[i]);
        if (c == NULL || !is_deliverable(w, c))
            world_fail(w, "claim: message %llu is not deliverable", (unsigned long long)ids[i]);
        assert(c != NULL);
        c->state = STATE_PROCESSING;
        k->leases[k->lease_count++] = (struct lease){.id = c->id,
                                                     .position = log_end(w->log),
                                                     .delivery = ++c->deliveries,
                                                     .queue = queue,
                                                     .is_call = is_call};
        subscription_checkpoint(w);
    }
}

static void step_worker_claim(struct world *w) {
    claim(w, (int)rng_below(&w->rng, rng_below(&w->rng, 4) ? SUBSCRIPTIONS : Q_COUNT), false);
}

static void step_call(struct world *w) {
    if (w->now >= w->subscriptions->held_until)
        claim(w, Q_PUSH, true);
}

/* Settles as service/dispatcher.c does. A seek may have removed or replaced the message. */
static void settle(struct world *w, size_t index, enum settle_action action, int64_t delay_ms) {
    struct subscription_world *k = w->subscriptions;
    const struct lease l = k->leases[index];
    k->leases[index] = k->leases[--k->lease_count];
    const struct settle item = {.action = action,
                                .tried = WAS_BUFFERED,
                                .id = l.id,
                                .lease = l.delivery,
                                .delay_ms =
                                    w->control == CONTROL_RETRY_AFTER_IGNORED ? 0 : delay_ms,
                                .is_delay_minimum = true,
                                .error = span_str("failed")};
    struct message_copy *c = copy_find(&k->live, l.queue, l.id);
    enum err result;
    world_note(w, "settle %llu: action %d", (unsigned long long)l.id, action);
    subscription_expect(
        w, "settle",
        engine_settle(w->engine, w->now, subscription_queue_name(l.queue), &item, 1, &result), OK);
    subscription_expect(w, "settled message", result, c != NULL ? OK : ERR_NO_MESSAGE);
    if (c == NULL)
        return;
    c->state = action == SETTLE_SUCCEED ? STATE_SUCCEEDED : STATE_PENDING;
    c->due_at =
        action == SETTLE_FAIL ? w->now + (delay_ms > BACKOFF_MS ? delay_ms : BACKOFF_MS) : 0;
    if (action == SETTLE_FAIL && ++c->failures == ATTEMPTS) {
        c->state = STATE_DEAD;
        c->has_died = true;
    }
    subscription_checkpoint(w);
}

/* The responses of an endpoint are handled as in push/push.c. */
static void step_settle(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    if (k->lease_count == 0)
        return;
    size_t index = rng_below(&w->rng, k->lease_count);
    const struct lease *l = &k->leases[index];
    if (l->position > log_durable(w->log))
        return;
    uint64_t choice = rng_below(&w->rng, 20);
    if (l->is_call && w->now < k->held_until && choice < 10) { /* it had not been sent yet */
        settle(w, index, SETTLE_RETURN, 0);
    } else if (l->is_call && choice == 0) { /* 410 */
        if (k->live.queues[Q_PUSH].is_push)
            pause_push(w, true);
        settle(w, index, SETTLE_RETURN, 0);
    } else if (l->is_call && choice < 3) { /* 429, with less or more than the backoff */
        int64_t delay_ms = choice == 1 ? BACKOFF_MS / 2 : RETRY_AFTER_MS;
        k->held_until = w->now + delay_ms;
        settle(w, index, SETTLE_FAIL, delay_ms);
    } else {
        settle(w, index, choice < 10 ? SETTLE_FAIL : SETTLE_SUCCEED, 0);
    }
}

static void step_redrive(struct world *w) {
    struct subscription_state *s = &w->subscriptions->live;
    struct message_copy *c = s->copies;
    while (c < s->copies + s->count && c->state != STATE_DEAD)
        c++;
    if (c == s->copies + s->count)
        return;
    world_note(w, "redrive %llu", (unsigned long long)c->id);
    subscription_expect(w, "redrive",
                        engine_replay(w->engine, w->now, subscription_queue_name(c->queue), c->id,
                                      true, false, &sim_act),
                        OK);
    c->state = STATE_PENDING;
    c->failures = 0;
    c->due_at = 0;
    subscription_checkpoint(w);
}

/* -- time and faults --------------------------------------------------------------------------- */

static void step_time(struct world *w) {
    w->now += (int64_t)rng_below(&w->rng, rng_below(&w->rng, 100) ? 2 * BACKOFF_MS : 2 * HOUR_MS);
    subscription_tick(w);
}

static void step_commit(struct world *w) {
    (void)world_commit(w);
}

static void step_fault(struct world *w) {
    if (rng_below(&w->rng, 3) == 0)
        world_crash(w, rng_below(&w->rng, 2));
    else
        crash_io_die_in(w->disk, 1 + (unsigned)rng_below(&w->rng, 4));
}

static void step_check(struct world *w) {
    subscription_compare(w);
    world_verify(w);
}

void subscription_step(struct world *w) {
    static const struct weighted_step steps[] = {
        {100, step_publish}, {130, step_worker_claim}, {60, step_call},     {300, step_settle},
        {10, step_redrive},  {100, step_seek},         {20, step_snapshot}, {10, step_archives},
        {3, step_filter},    {3, step_push_policy},    {10, step_resume},   {80, step_time},
        {130, step_commit},  {30, world_clean},        {4, step_fault},     {10, step_check},
    };
    if (!world_has_room(w))
        return;
    world_choose_step(w, steps, sizeof steps / sizeof *steps, 1)->run(w);
}

/* With healthy workers and a healthy endpoint, every subscription drains. */
void subscription_settle_all(struct world *w) {
    struct subscription_world *k = w->subscriptions;
    seeks_abandon(w);
    step_resume(w);
    for (int round = 0; round < COPIES_MAX; round++) {
        while (k->lease_count > 0)
            settle(w, 0, SETTLE_SUCCEED, 0);
        w->now += RETRY_AFTER_MS;
        subscription_tick(w);
        subscription_commit(w);
        for (int queue = 0; queue < SUBSCRIPTIONS; queue++)
            claim(w, queue, k->live.queues[queue].is_push);
        if (k->lease_count == 0)
            break;
    }
    for (const struct message_copy *c = k->live.copies; c < k->live.copies + k->live.count; c++)
        if (c->queue < SUBSCRIPTIONS && copy_is_unfinished(c))
            world_fail(w, "message %llu never completes", (unsigned long long)c->id);
    step_check(w);
}
