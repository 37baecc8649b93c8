/* DeleteMessage, ChangeMessageVisibility, and their batches. */
#include "engine/late_success.h"
#include "engine/prefetch.h"
#include "protocols/sqs/batch.h"
#include "protocols/sqs/handle.h"
#include "protocols/sqs/operations.h"

#define RECEIPT_EXPIRED "The receipt handle has expired"

enum { VISIBILITY_MOST = 43200 };

/* An entry of a batch, or the request. */
struct entry {
    const struct json *in;
    struct span receipt;
    struct handle handle; /* its id is 0 if the receipt is missing or invalid */
    bool is_batched;
};

/* Sets comes_again if the message is not cached. An invalid receipt is reported later, in the order of the other checks. */
static struct entry prepare(struct call *c, const struct json *in, enum settle_action action) {
    const struct json *receipt = member(in, "ReceiptHandle");
    struct handle h;
    if (!json_is(receipt, JSON_STRING) || !handle_read(json_string(receipt), &h) ||
        h.queue != handle_of_queue(c->queue_name) ||
        engine_is_foreign_lease(c->service->engine, h.origin))
        return (struct entry){.in = in};
    c->comes_again |= !engine_prefetch_settle(c->service->engine, h.id, action);
    return (struct entry){.in = in, .receipt = json_string(receipt), .handle = h};
}

/* False: the call failed. */
static bool check_receipt(struct call *c, const struct entry *entry) {
    struct span text;
    if (entry->handle.id == 0 && member_needed(c, entry->in, "ReceiptHandle", &text))
        call_fail(c, FAULT_RECEIPT_HANDLE_IS_INVALID,
                  "The input receipt handle \"%.*s\" is not a valid receipt handle.",
                  SPAN_ARGS(text));
    return entry->handle.id != 0;
}

/* For a receipt that is no longer valid. Amazon gives a batch entry another code than a single call, and libraries
 * ignore only that one. */
static void fail_stale(struct call *c, const struct entry *entry, const char *reason) {
    if (entry->is_batched)
        call_fail(c, FAULT_RECEIPT_HANDLE_IS_INVALID, "%s", reason);
    else
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "Value %.*s for parameter ReceiptHandle is invalid. Reason: %s.",
                  SPAN_ARGS(entry->receipt), reason);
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

/* A message that was not deleted in time may be, as long as it is there: whoever worked on it has done so. In a FIFO
 * queue others may work on it and on those behind it by then. */
static void delete_one(struct call *c, const struct entry *entry) {
    const struct handle h = entry->handle;
    enum err result;
    if (!check_receipt(c, entry))
        return;
    const struct settle item = {.action = SETTLE_SUCCEED,
                                .id = h.id,
                                .has_token = true,
                                .origin = h.origin,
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
        fail_stale(c, entry, RECEIPT_EXPIRED);
}

void delete_message(struct call *c) {
    const struct entry entry = prepare(c, c->in, SETTLE_SUCCEED);
    if (!c->comes_again)
        delete_one(c, &entry);
}

static bool is_beyond_limit(const struct call *c, const struct handle *h, int64_t visibility_s) {
    return c->now + visibility_s * 1000 > h->received_at + INT64_C(1000) * VISIBILITY_MOST;
}

static void change_one(struct call *c, const struct entry *entry) {
    const struct handle h = entry->handle;
    int64_t visibility_s;
    if (member(entry->in, "VisibilityTimeout") == NULL) {
        call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.",
                  "VisibilityTimeout");
        return;
    }
    if (!member_number(c, entry->in, "VisibilityTimeout", 0, VISIBILITY_MOST, 0,
                       entry->is_batched
                           ? "VisibilityTimeout must be an integer between 0 and 43200."
                           : "Must be between 0 and 43200.",
                       &visibility_s) ||
        !check_receipt(c, entry))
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
                                .origin = h.origin,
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
        fail_stale(c, entry,
                   "Message does not exist or is not available for visibility timeout change");
    else if (visibility_s > 0 && entry->is_batched)
        fail_stale(c, entry, RECEIPT_EXPIRED);
    else if (visibility_s > 0)
        call_fail(c, FAULT_MESSAGE_NOT_INFLIGHT, NULL);
}

void change_message_visibility(struct call *c) {
    const struct entry entry = prepare(c, c->in, SETTLE_FAIL);
    if (!c->comes_again)
        change_one(c, &entry);
}

/* -- many -------------------------------------------------------------------------------------- */

static void each(struct call *c, const char *request, const char *result, enum settle_action action,
                 void (*one)(struct call *c, const struct entry *entry)) {
    struct entry entries[BATCH_MAX];
    struct batch b;
    const bool is_valid = batch_read(c, &b, request);
    for (size_t i = 0; is_valid && i < b.n; i++) {
        entries[i] = prepare(c, b.entries[i].in, action);
        entries[i].is_batched = true;
    }
    if (is_valid && !c->comes_again) {
        for (size_t i = 0; i < b.n; i++) {
            one(c, &entries[i]);
            if (c->fault != FAULT_NONE)
                batch_note(c, &b, i);
        }
        batch_answer(c, &b, result, NULL, NULL);
    }
    batch_release(&b);
}

void delete_message_batch(struct call *c) {
    each(c, "DeleteMessageBatchRequestEntry", "DeleteMessageBatchResultEntry", SETTLE_SUCCEED,
         delete_one);
}

void change_message_visibility_batch(struct call *c) {
    each(c, "ChangeMessageVisibilityBatchRequestEntry", "ChangeMessageVisibilityBatchResultEntry",
         SETTLE_FAIL, change_one);
}
