#include "api/messages/claims.h"
#include "api/view.h"
#include "engine/prefetch.h"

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

/* How many failures of each message count, of those that may have failed. */
static void read_retries(struct call *c, const struct settle_body *body,
                         uint8_t ret[static LIMIT_BATCH]) {
    for (size_t i = 0; i < body->count; i++) {
        const struct settle *s = &body->items[i];
        ret[i] = s->action == SETTLE_FAIL && !s->permanent
                     ? (uint8_t)engine_message_retries(call_engine(c), c->queue, s->id)
                     : 0;
    }
}

/* Tells a worker of a time limit that was set after its claim. */
static void put_time_limit(struct call *c, struct json_writer *w) {
    struct queue_view q;
    if (engine_queue_brief(call_engine(c), c->queue, &q) == OK && q.effective->attempt_max_ms > 0)
        view_number(w, "max_attempt_seconds", (uint64_t)q.effective->attempt_max_ms / 1000);
}

/* {"results":[...], without its end. retries: as they were before */
static void put_results(struct call *c, const struct settle_body *body, const enum err *results,
                        const uint8_t *retries) {
    uint8_t retries_now[LIMIT_BATCH];
    read_retries(c, body, retries_now);
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "results");
    json_begin(&w, '[');
    for (size_t i = 0; i < body->count; i++) {
        json_begin(&w, '{');
        view_number(&w, "id", body->items[i].id);
        if (body->items[i].action == SETTLE_EXTEND)
            put_time_limit(c, &w);
        if (results[i] == OK) {
            enum state state = state_after(c, &body->items[i]);
            view_str(&w, "status", state_name(state));
            if (state == STATE_PENDING && body->items[i].action == SETTLE_FAIL &&
                retries[i] == retries_now[i]) {
                json_name(&w, "counted");
                json_put_bool(&w, false);
            }
        } else {
            json_name(&w, "error");
            problem_write(problem_of_item(&body->items[i], results[i]), &w);
        }
        json_end(&w, '}');
    }
    json_end(&w, ']');
}

static bool prefetch_items(struct call *c, const struct settle_body *body) {
    for (size_t i = 0; i < body->count && !c->comes_again; i++)
        c->comes_again =
            !engine_prefetch_settle(c->service->engine, body->items[i].id, body->items[i].action);
    return !c->comes_again;
}

static void settle_many(struct call *c, struct settle_body *body) {
    struct api *api = c->api;
    const bool wants_messages = body->has_claim || call_reclaim_id(c).n > 0;
    if (!prefetch_items(c, body) || (wants_messages && !claim_prepare(c, &body->claim.claim)))
        return;
    uint8_t retries[LIMIT_BATCH];
    read_retries(c, body, retries);
    if (body->count > 0) {
        enum err e =
            engine_settle(call_engine(c), c->now, c->queue, body->items, body->count, api->results);
        if (e != OK) {
            reply_error(&c->reply, e);
            return;
        }
    }
    put_results(c, body, api->results, retries);
    if (wants_messages)
        claim_or_wait(c, &body->claim, CLAIM_AFTER_SETTLE);
    else
        buf_add_byte(c->reply.body, '}');
}

void handle_settle(struct call *c) {
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    settle_body_read(&c->api->settle, json, &c->api->errors);
    if (call_is_valid(c))
        settle_many(c, &c->api->settle);
}
