#include "api/messages/claims.h"
#include "api/reading.h"
#include "api/view.h"
#include "base/mem.h"
#include "engine/prefetch.h"

#include <string.h>
#include <sys/param.h>

enum { ITEMS_PER_YIELD = 4 }; /* of a large request, between two readings of the clock */

static struct problem problem_of_item(const struct settle *item, enum err e) {
    struct problem p = problem_of(e);
    if (e == ERR_TOO_LARGE && item->result.kind == RESULT_STORED)
        p.detail = "the result is above 64 KiB, or does not fit into a segment beside its message";
    return p;
}

static void settle_one(struct call *c, enum settle_action action) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct settle settle;
    settle_verb_read(&settle, action, c->id, json, &c->api->errors);
    if (call_is_valid(c)) {
        enum err result = OK;
        enum err e = engine_settle(call_engine(c), c->now, c->queue, &settle, 1, &result);
        if (e == OK)
            e = result;
        if (e == OK) {
            call_show(c, c->id);
        } else if (e == ERR_TOO_LARGE) {
            const struct problem p = problem_of_item(&settle, e);
            reply_problem(&c->reply, p.status, p.title, "%s", p.detail);
        } else {
            call_refuse_verb(c, e);
        }
    }
}

void handle_succeed(struct call *c) {
    settle_one(c, SETTLE_SUCCEED);
}

void handle_fail(struct call *c) {
    settle_one(c, SETTLE_FAIL);
}

void handle_release(struct call *c) {
    settle_one(c, SETTLE_RELEASE);
}

void handle_extend(struct call *c) {
    settle_one(c, SETTLE_EXTEND);
}

/* -- many at once ---------------------------------------------------------------------------- */

/* What a settled message is now. Asking the engine reads the whole message, so it is only asked
 * where the action alone does not tell. */
static enum state state_after(struct call *c, const struct settle *s) {
    switch (s->action) {
    case SETTLE_SUCCEED:
        return STATE_SUCCEEDED;
    case SETTLE_EXTEND:
        return STATE_PROCESSING;
    case SETTLE_FAIL:
        if (s->permanent)
            return STATE_DEAD;
        break;
    case SETTLE_RELEASE:
    case SETTLE_RETURN:
    case SETTLE_DEFER:
    case SETTLE_REJECT:
        break;
    }
    enum state state;
    enum err e = engine_message_state(call_engine(c), c->queue, s->id, &state);
    return e == OK ? state : STATE_DEAD; /* it died, and moved on to its queue's target */
}

/* How many failures of the message count, if it may be retried. */
static unsigned counted_failures(struct call *c, const struct settle *s) {
    const bool may_retry = s->action == SETTLE_FAIL && !s->permanent;
    return may_retry ? engine_message_retries(call_engine(c), c->queue, s->id) : 0;
}

/* Settles the next n items, and notes their outcomes before anybody else can change the messages. False if the reply is set. */
static bool settle_next(struct call *c, struct settle_batch *batch, size_t n) {
    const struct settle *items = &batch->body.items[batch->settled];
    struct item_outcome *outcomes = &batch->outcomes[batch->settled];
    unsigned failures[LIMIT_BATCH];
    for (size_t i = 0; i < n; i++)
        failures[i] = counted_failures(c, &items[i]);
    const enum err e = engine_settle(call_engine(c), c->now, c->queue, items, n, c->api->results);
    if (e != OK) {
        reply_error(&c->reply, e);
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        outcomes[i] = (struct item_outcome){.error = c->api->results[i]};
        if (outcomes[i].error != OK)
            continue;
        outcomes[i].state = state_after(c, &items[i]);
        outcomes[i].is_uncounted = outcomes[i].state == STATE_PENDING &&
                                   items[i].action == SETTLE_FAIL &&
                                   counted_failures(c, &items[i]) == failures[i];
    }
    batch->settled += n;
    return true;
}

/* A queue that rewinds its keys has to see all items together. A nearly full disk has to refuse all of them or none. */
static bool is_divisible(struct call *c) {
    struct queue_view q;
    return c->reading != NULL && service_has_room(c->service) &&
           engine_queue_brief(call_engine(c), c->queue, &q) == OK && !q.effective->rewinds;
}

/* False if the reply is set, or if the call comes again for the rest. */
static bool settle_items(struct call *c, struct settle_batch *batch) {
    const size_t step = is_divisible(c) ? ITEMS_PER_YIELD : LIMIT_BATCH;
    while (batch->settled < batch->body.count) {
        if (!settle_next(c, batch, MIN(step, batch->body.count - batch->settled)))
            return false;
        c->comes_again = batch->settled < batch->body.count && reading_yield(c->reading);
        if (c->comes_again) {
            memcpy(batch->queue, c->queue.p, c->queue.n);
            batch->queue_bytes = c->queue.n;
            return false;
        }
    }
    return true;
}

void settle_batch_abandon(struct api *api, const struct settle_batch *batch) {
    struct service *s = api->service;
    if (batch->settled == 0 || batch->settled == batch->body.count || s->draining)
        return;
    (void)!engine_settle(s->engine, service_now(s), span_of(batch->queue, batch->queue_bytes),
                         &batch->body.items[batch->settled], batch->body.count - batch->settled,
                         api->results);
}

/* Tells a worker of a time limit that was set after its claim. */
static void put_time_limit(struct call *c, struct json_writer *w) {
    struct queue_view q;
    if (engine_queue_brief(call_engine(c), c->queue, &q) == OK && q.effective->attempt_max_ms > 0)
        view_number(w, "max_attempt_seconds", (uint64_t)q.effective->attempt_max_ms / 1000);
}

/* {"results":[...], without its end. */
static void put_results(struct call *c, const struct settle_batch *batch) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "results");
    json_begin(&w, '[');
    for (size_t i = 0; i < batch->body.count; i++) {
        const struct settle *item = &batch->body.items[i];
        const struct item_outcome *outcome = &batch->outcomes[i];
        json_begin(&w, '{');
        view_number(&w, "id", item->id);
        if (item->action == SETTLE_EXTEND)
            put_time_limit(c, &w);
        if (outcome->error == OK) {
            view_str(&w, "status", state_name(outcome->state));
        } else {
            json_name(&w, "error");
            problem_write(problem_of_item(item, outcome->error), &w);
        }
        if (outcome->is_uncounted) {
            json_name(&w, "counted");
            json_put_bool(&w, false);
        }
        json_end(&w, '}');
    }
    json_end(&w, ']');
}

static bool prefetch_items(struct call *c, const struct settle_batch *batch) {
    const struct settle *items = batch->body.items;
    for (size_t i = batch->settled; i < batch->body.count && !c->comes_again; i++)
        c->comes_again = !engine_prefetch_settle(c->service->engine, items[i].id, items[i].action);
    return !c->comes_again;
}

static void settle_many(struct call *c, struct settle_batch *batch) {
    struct claim_body *claim = &batch->body.claim;
    const bool wants_messages = batch->body.has_claim || call_reclaim_id(c).n > 0;
    if (!prefetch_items(c, batch) || (wants_messages && !claim_prepare(c, &claim->claim)) ||
        !settle_items(c, batch))
        return;
    put_results(c, batch);
    if (wants_messages)
        claim_or_wait(c, claim, CLAIM_AFTER_SETTLE);
    else
        buf_add_byte(c->reply.body, '}');
}

void handle_settle(struct call *c) {
    if (c->reading != NULL && c->reading->settle != NULL) {
        settle_many(c, c->reading->settle);
        return;
    }
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct settle_batch *batch = &c->api->settle;
    if (c->reading != NULL) /* it may take several iterations */
        batch = c->reading->settle = mem_alloc(sizeof *batch);
    batch->settled = 0;
    settle_body_read(&batch->body, json, &c->api->errors);
    if (call_is_valid(c))
        settle_many(c, batch);
}
