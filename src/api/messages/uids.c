/* The routes /queues/{queue}/uids/{uid}: a producer reads its message, waits for its outcome, or cancels it. */
#include "engine/uids.h"

#include "api/access.h"
#include "api/dead_letters/letter.h"
#include "api/front.h"
#include "api/messages/outbox_wait.h"
#include "api/messages/story.h"
#include "api/parameters.h"
#include "api/parts.h"
#include "api/view.h"
#include "base/mem.h"
#include "engine/prefetch.h"
#include "model/uid.h"
#include "net/reply_budget.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* -- finding the message --------------------------------------------------------------------- */

static bool check_uid(struct call *c) {
    if (!uid_is_valid(c->key))
        field_error_add(&c->api->errors, "", "uid", "out_of_range",
                        "must be 1 to %d bytes of UTF-8", LIMIT_UID);
    return call_is_valid(c);
}

/* The role `track` follows its message into any queue. Other roles reach only what they can reach by id, which for a cancellation is not
 * even a letter that the queue owns. */
static bool may_access(const struct call *c, enum action action, const struct uid_match *match) {
    return (match->is_owned && action == ACTION_TRACK) ||
           call_permits(c, action, match->stored_in) || call_permits(c, ACTION_FOLLOW, c->queue);
}

/* False when the reply is set. */
static bool check_access(struct call *c, enum action action, const struct uid_match *match) {
    if (may_access(c, action, match))
        return true;
    reply_problem(&c->reply, 403, "forbidden",
                  "the message has moved to another queue; following it needs the role track");
    return false;
}

/* A header says that an outbox is behind, because the libraries recognize Nixie's problems by their exact members. */
static void reply_not_found(struct call *c, enum err e, const char *reason) {
    const struct span source = c->lagging_outbox;
    if (source.n == 0) {
        reply_problem(&c->reply, 404, problem_of(e).title, "%s", reason);
        return;
    }
    reply_problem(&c->reply, 404, problem_of(e).title,
                  "%s, but the source %.*s has not caught up with its outbox", reason,
                  (int)source.n, (const char *)source.p);
    reply_header_text(&c->reply, "Nixie-Outbox", "behind");
}

/* False when the reply is set. */
static bool find(struct call *c, struct uid_match *ret) {
    const enum err e = engine_uid_find(call_engine(c), c->queue, c->key, ret);
    if (e == ERR_NO_MESSAGE)
        reply_not_found(c, e, "the queue stores no message with that uid");
    else if (e == ERR_NO_QUEUE)
        reply_not_found(c, e, problem_of(e).detail);
    else if (e != OK)
        reply_error(&c->reply, e);
    return e == OK;
}

/* Needs PREFETCH_VIEW. False when the reply is set. */
static bool read_match(struct call *c, const struct uid_match *match, struct message_view *ret) {
    /* The result of a dead-letter queue's consumer is not the job's. */
    const unsigned flags = match->outcome == STATE_SUCCEEDED ? VIEW_RESULT : 0;
    const enum err e = call_message(c, (struct span){0}, match->id, flags, ret);
    if (e != OK) {
        reply_error(&c->reply, e);
        return false;
    }
    if (ret->result.kind != RESULT_SUPERSEDED)
        return true;
    char reason[192];
    snprintf(reason, sizeof reason,
             "message %" PRIu64
             " was forwarded or replaced, and the queue does not know its outcome; "
             "if it went to a topic, ask the queue of each subscription",
             match->id);
    reply_not_found(c, ERR_NO_MESSAGE, reason);
    return false;
}

/* False, without a reply, if the message has to be loaded first. */
static bool show(struct call *c, const struct uid_match *match) {
    if (!engine_prefetch(call_engine(c), &match->id, 1, PREFETCH_VIEW))
        return false;
    struct message_view m;
    if (!read_match(c, match, &m))
        return true;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_text(&w, "uid", c->key);
    view_text_or_null(&w, "outcome",
                      span_str(match->outcome != STATE_PENDING ? state_name(match->outcome) : ""));
    if (c->lagging_outbox.n > 0)
        view_flag(&w, "outbox_behind", true);
    view_message_members(&m, VIEW_DETAIL, c->now, &w);
    story_write_refusal(call_engine(c), &m, &w);
    json_end(&w, '}');
    return true;
}

/* -- waiting for the outcome ----------------------------------------------------------------- */

struct outcome_waiter {
    struct uid_watch watch; /* first */
    struct later later;
    struct loop_timer check, deadline;
    struct reply_waiter memory;
    bool is_due; /* it replies without an outcome too */
    uint64_t
        outbox_ticket; /* of the call, if an outbox was behind when the wait began; otherwise 0 */
    struct api *api;
    struct connection *connection;
    struct principal principal;
    struct span queue, uid;
    char *texts; /* of those two */
};

#define WAITER_OF(pointer, member)                                                                 \
    ((struct outcome_waiter *)(void *)((char *)(pointer)-offsetof(struct outcome_waiter, member)))

static void waiter_free(struct outcome_waiter *w) {
    connection_set_later(w->connection, NULL);
    engine_uid_unwatch(w->api->service->engine, &w->watch);
    reply_wait_cancel(&w->memory);
    loop_timer_close(&w->check);
    loop_timer_close(&w->deadline);
    free(w->texts);
    free(w);
}

/* False if the waiter goes on. Something then calls on_check again. */
static bool build_reply(struct outcome_waiter *w, struct call *c) {
    struct uid_match match;
    if (!find(c, &match) || !check_access(c, ACTION_TRACK, &match))
        return true;
    if (match.outcome == STATE_PENDING && !w->is_due)
        return false;
    if (!show(c, &match)) {
        loop_timer_start(&w->check, PREFETCH_RETRY_MS);
        return false;
    }
    if (reply_admit(connection_account(w->connection), c->reply.body->n, &w->memory))
        return true;
    parts_forget(w->api);
    return false;
}

static void on_check(struct loop_timer *t) {
    struct outcome_waiter *w = WAITER_OF(t, check);
    struct call c = {.api = w->api,
                     .service = w->api->service,
                     .connection = w->connection,
                     .principal = w->principal,
                     .queue = w->queue,
                     .key = w->uid,
                     .now = service_now(w->api->service)};
    if (w->outbox_ticket != 0) {
        const struct catch_up_request request = {.queue = w->queue, .ticket = w->outbox_ticket};
        c.lagging_outbox = catch_up_poll(c.service->sources, &request).source;
    }
    reply_init(&c.reply, &w->api->later_body);
    if (!build_reply(w, &c))
        return;
    waiter_free(w);
    call_answer(c.connection, &c.reply);
}

static void on_changed(struct uid_watch *watch) {
    loop_timer_start(&WAITER_OF(watch, watch)->check, 0);
}

static void on_memory(struct reply_waiter *memory) {
    loop_timer_start(&WAITER_OF(memory, memory)->check, 0);
}

static void stop_waiting(struct outcome_waiter *w) {
    w->is_due = true;
    loop_timer_start(&w->check, 0);
}

static void on_deadline(struct loop_timer *t) {
    stop_waiting(WAITER_OF(t, deadline));
}

static void on_drain(struct later *l) {
    stop_waiting(WAITER_OF(l, later));
}

static void on_closed(struct later *l) {
    waiter_free(WAITER_OF(l, later));
}

static void wait_for_outcome(struct call *c, int64_t wait_ms) {
    struct outcome_waiter *w = mem_alloc(sizeof *w);
    struct span texts[] = {c->queue, c->key};
    char *memory = spans_keep(texts, 2);
    *w = (struct outcome_waiter){
        .watch.changed = on_changed,
        .later = {.closed = on_closed, .drain = on_drain, .ends_with_peer = true},
        .memory.wake = on_memory,
        .outbox_ticket = call_lagging_ticket(c),
        .api = c->api,
        .connection = c->connection,
        .principal = c->principal,
        .queue = texts[0],
        .uid = texts[1],
        .texts = memory};
    loop_timer_init(c->service->loop, &w->check, on_check);
    loop_timer_init(c->service->loop, &w->deadline, on_deadline);
    loop_timer_start(&w->deadline, wait_ms);
    engine_uid_watch(call_engine(c), c->queue, c->key, &w->watch);
    connection_set_later(c->connection, &w->later);
    c->waits = true;
}

/* -- cancelling ------------------------------------------------------------------------------ */

/* Says why this message, which is not waiting, cannot be cancelled. */
static void refuse_cancellation(struct call *c, const struct uid_match *match) {
    if (!check_access(c, ACTION_CANCEL, match))
        return;
    c->comes_again = !engine_prefetch(call_engine(c), &match->id, 1, PREFETCH_VIEW);
    struct message_view m;
    if (c->comes_again || !read_match(c, match, &m))
        return;
    /* A dead letter may be pending in a dead-letter queue. */
    const char *status =
        match->outcome == STATE_DEAD ? state_name(STATE_DEAD) : message_status_name(&m);
    const struct problem p = problem_of(ERR_WRONG_STATE);
    reply_problem(&c->reply, p.status, p.title,
                  "message %" PRIu64 " is %s: only a waiting message can be cancelled", match->id,
                  status);
}

/* Cancels none unless it may cancel all. The newest goes last, so that the uid is not reported as discarded if a full disk or a crash
 * interrupts this. */
static void cancel_all(struct call *c, const struct uid_matches *unfinished) {
    uint64_t ids[UID_UNFINISHED_MAX];
    for (size_t i = 0; i < unfinished->count; i++) {
        const struct uid_match *match = &unfinished->items[i];
        if (!match->is_waiting) {
            refuse_cancellation(c, match);
            return;
        }
        if (!check_access(c, ACTION_CANCEL, match))
            return;
        ids[i] = match->id;
    }
    const size_t last = unfinished->count - 1;
    c->comes_again = !engine_prefetch(call_engine(c), ids, last, PREFETCH_VIEW) ||
                     !engine_prefetch(call_engine(c), &ids[last], 1, PREFETCH_ALL);
    if (c->comes_again)
        return;
    for (size_t i = 0; i <= last; i++) {
        c->queue = unfinished->items[i].stored_in;
        c->id = ids[i];
        if (!call_cancel(c))
            return;
    }
    call_show(c, c->id);
}

/* True if no stored message with the uid can run afterwards. */
static bool cancel_stored(struct call *c) {
    struct uid_match newest;
    if (!find(c, &newest))
        return true;
    struct uid_matches unfinished;
    if (!engine_uid_find_unfinished(call_engine(c), c->queue, c->key, &unfinished)) {
        const struct problem p = problem_of(ERR_WRONG_STATE);
        reply_problem(&c->reply, p.status, p.title,
                      "too many messages share that uid: cancel them by id or with a filter");
        return false;
    }
    if (unfinished.count == 0) {
        refuse_cancellation(c, &newest);
        return true;
    }
    cancel_all(c, &unfinished);
    return c->reply.status == 200;
}

/* The replies that say whether a job with the uid can still run. */
static bool is_verdict(const struct reply *r) {
    return r->status == 200 || r->status == 404 || r->status == 409;
}

/* -- the handlers ---------------------------------------------------------------------------- */

void handle_uid(struct call *c) {
    static const char *const names[] = {"wait", NULL};
    struct span wait;
    query_read(c->request->query, names, &wait, &c->api->scratch, &c->api->errors);
    const uint64_t wait_seconds =
        parameter_number(wait, "wait", 0, LIMIT_OUTCOME_WAIT_SECONDS, 0, &c->api->errors);
    struct uid_match match;
    if (!check_uid(c) || !call_await_outboxes(c) || !find(c, &match) ||
        !check_access(c, ACTION_TRACK, &match))
        return;
    const int64_t wait_ms = (int64_t)wait_seconds * 1000 - call_outbox_wait_ms(c);
    if (match.outcome == STATE_PENDING && wait_ms > 0)
        wait_for_outcome(c, wait_ms);
    else
        c->comes_again = !show(c, &match);
}

void handle_uid_cancel(struct call *c) {
    if (!check_uid(c) || !call_await_outboxes(c))
        return;
    char source[LIMIT_QUEUE_NAME + 1] = "";
    if (c->lagging_outbox.n > 0)
        memcpy(source, c->lagging_outbox.p, c->lagging_outbox.n);
    const bool is_none_left = cancel_stored(c);
    if (source[0] == '\0' || c->comes_again || !is_verdict(&c->reply))
        return;
    reply_problem(
        &c->reply, 503, "outbox behind",
        "%s; the source %s has not caught up with its outbox, which may hold such a job, so "
        "repeat the cancellation",
        is_none_left ? "no stored message with that uid waits any more"
                     : "a stored message with that uid cannot be cancelled",
        source);
    c->reply.retry_after_s = 1;
}
