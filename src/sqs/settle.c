/* DeleteMessage, ChangeMessageVisibility, and their batches. */
#include "engine/dead_letters/late_success.h"
#include "engine/storage/prefetch.h"
#include "sqs/batch.h"
#include "sqs/handle.h"
#include "sqs/operations.h"

enum { VISIBILITY_MOST = 43200 };

/* The receipt handle of an entry, or of the request; false: the call failed. */
static bool read_handle(struct call *c, const struct json *in, struct handle *ret,
                        struct span *ret_text) {
    if (!member_needed(c, in, "ReceiptHandle", ret_text))
        return false;
    return (handle_read(*ret_text, ret) && ret->queue == handle_of_queue(c->queue_name)) ||
           call_fail(c, FAULT_RECEIPT_HANDLE_IS_INVALID,
                     "The input receipt handle \"%.*s\" is not a valid receipt handle.",
                     SPAN_ARGS(*ret_text));
}

/* What came of one; false: the call failed. */
static bool settle(struct call *c, const struct settle *item, enum err *ret) {
    return call_check(c, engine_settle(c->service->engine, c->now, c->queue_name, item, 1, ret));
}

/* What has become of a message; one that is nowhere was deleted. */
static enum state state_of(struct call *c, const struct handle *h) {
    enum state state = STATE_SUCCEEDED;
    (void)!engine_message_state(c->service->engine, c->queue_name, h->id, &state);
    return state;
}

/* False if the request must be repeated. An invalid entry is reported later. */
static bool prefetch(struct call *c, const struct json *in, bool is_deletion) {
    struct engine *e = c->service->engine;
    const struct json *text = member(in, "ReceiptHandle");
    struct handle h;
    if (!json_is(text, JSON_STRING) || !handle_read(json_string(text), &h))
        return true;
    if (is_deletion && state_of(c, &h) != STATE_PROCESSING) /* for engine_late_success */
        c->comes_again |= !engine_prefetch(e, &h.id, 1, PREFETCH_VIEW);
    else
        c->comes_again |=
            !engine_prefetch_settle(e, h.id, is_deletion ? SETTLE_SUCCEED : SETTLE_FAIL);
    return !c->comes_again;
}

/* A message that was not deleted in time may be, as long as it is there: whoever worked on it has done so. In a FIFO
 * queue others may work on it and on those behind it by then. */
static void delete_one(struct call *c, const struct json *in) {
    struct handle h;
    struct span text;
    enum err result;
    if (!read_handle(c, in, &h, &text))
        return;
    const struct settle item = {.action = SETTLE_SUCCEED,
                                .id = h.id,
                                .has_token = true,
                                .generation = h.generation,
                                .lease = h.lease,
                                .is_late = !c->is_fifo};
    if (!settle(c, &item, &result) || result == OK)
        return;
    const struct late_success late = {
        .queue = c->queue_name, .id = h.id, .lease = h.lease, .claimed_at = h.received_at};
    result = engine_late_success(c->service->engine, c->now, &late, call_act(c).actor);
    if (result != ERR_NO_MESSAGE)
        (void)call_check(c, result);
    else if (c->is_fifo && state_of(c, &h) != STATE_SUCCEEDED && state_of(c, &h) != STATE_DISCARDED)
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Value %.*s for parameter ReceiptHandle is invalid. Reason: The receipt handle "
                  "has expired.",
                  SPAN_ARGS(text));
}

void delete_message(struct call *c) {
    if (prefetch(c, c->in, true))
        delete_one(c, c->in);
}

static bool is_beyond_limit(const struct call *c, const struct handle *h, int64_t visibility_s) {
    return c->now + visibility_s * 1000 > h->received_at + INT64_C(1000) * VISIBILITY_MOST;
}

static void change_one(struct call *c, const struct json *in) {
    struct handle h;
    struct span text;
    int64_t visibility_s;
    if (member(in, "VisibilityTimeout") == NULL) {
        call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.",
                  "VisibilityTimeout");
        return;
    }
    if (!member_number(c, in, "VisibilityTimeout", 0, VISIBILITY_MOST, 0,
                       "Must be between 0 and 43200.", &visibility_s) ||
        !read_handle(c, in, &h, &text))
        return;
    if (visibility_s > 0 && is_beyond_limit(c, &h, visibility_s)) {
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Value %lld for parameter VisibilityTimeout is invalid. Reason: Total "
                  "VisibilityTimeout for the message is beyond the limit [43200 seconds]",
                  (long long)visibility_s);
        return;
    }
    /* An old handle speaks for the newest, and a heartbeat may come late, but not in a FIFO queue. Given back, a message
     * has failed: it may have been its last receive. */
    const struct settle item = {.action = visibility_s > 0 ? SETTLE_EXTEND : SETTLE_FAIL,
                                .id = h.id,
                                .has_token = true,
                                .generation = h.generation,
                                .lease = visibility_s > 0 || c->is_fifo ? h.lease : 0,
                                .is_late = visibility_s > 0 && !c->is_fifo,
                                .lease_ms = visibility_s * 1000,
                                .is_generic = true,
                                .error_class = span_str("returned"),
                                .error = span_str("its receiver made it visible again")};
    enum err result;
    if (!settle(c, &item, &result) || result == OK)
        return;
    if (state_of(c, &h) != STATE_PENDING)
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Value %.*s for parameter ReceiptHandle is invalid. Reason: Message does not "
                  "exist or is not available for visibility timeout change.",
                  SPAN_ARGS(text));
    else if (visibility_s > 0)
        call_fail(c, FAULT_MESSAGE_NOT_INFLIGHT, NULL);
}

void change_message_visibility(struct call *c) {
    if (prefetch(c, c->in, false))
        change_one(c, c->in);
}

/* -- many -------------------------------------------------------------------------------------- */

static void each(struct call *c, const char *request, const char *result,
                 void (*one)(struct call *c, const struct json *in)) {
    struct batch b;
    const bool is_valid = batch_read(c, &b, request);
    for (size_t i = 0; is_valid && i < b.n; i++)
        (void)prefetch(c, b.entries[i].in, one == delete_one);
    if (is_valid && !c->comes_again) {
        for (size_t i = 0; i < b.n; i++) {
            one(c, b.entries[i].in);
            if (c->fault != FAULT_NONE)
                batch_note(c, &b, i);
        }
        batch_answer(c, &b, result, NULL, NULL);
    }
    batch_release(&b);
}

void delete_message_batch(struct call *c) {
    each(c, "DeleteMessageBatchRequestEntry", "DeleteMessageBatchResultEntry", delete_one);
}

void change_message_visibility_batch(struct call *c) {
    each(c, "ChangeMessageVisibilityBatchRequestEntry", "ChangeMessageVisibilityBatchResultEntry",
         change_one);
}
