#include "protocols/pubsub/acknowledge.h"

#include "engine/prefetch.h"
#include "protocols/pubsub/data.h"
#include "service/consumers/consumer.h"
#include "service/receipt.h"

#include <sys/param.h>

#define IDS_BYTES_MAX (512 * 1024)
#define DEADLINE_SECONDS_MAX 43200 /* Google's limit is 600, but its emulator has none */
#define DETAILS_BYTES_MAX 5000     /* see rpc_fail_with_info */
#define INVALID_ACK_ID "PERMANENT_FAILURE_INVALID_ACK_ID"
enum { CHUNK = 250 };

static bool read_id(ProtobufCBinaryData text, struct settle *item) {
    return receipt_read_any(pb_span(text), &item->id, &item->lease, &item->origin) &&
           item->lease > 0;
}

static int32_t deadline_of(const struct ack_request *r, size_t i) {
    return r->deadlines[r->is_one_deadline ? 0 : i];
}

static enum settle_action action_of(const struct ack_request *r, size_t i) {
    return r->deadlines == NULL    ? SETTLE_SUCCEED
           : deadline_of(r, i) > 0 ? SETTLE_EXTEND
                                   : SETTLE_FAIL;
}

bool acks_prefetch(struct rpc *c, const struct ack_request *r, size_t offset) {
    for (struct settle item; c->progress < offset + r->count; c->progress++) {
        const size_t i = c->progress - offset;
        if (read_id(r->ids[i], &item) &&
            !engine_prefetch_settle(c->service->engine, item.id, action_of(r, i)) &&
            rpc_postpone(c))
            return false;
    }
    return true;
}

/* With exactly-once delivery, a malformed id fails alone. */
static bool check_request(struct rpc *c, const struct pubsub_subscription *s,
                          const struct ack_request *r) {
    size_t bytes = 0;
    struct settle item;
    for (size_t i = 0; i < r->count; i++) {
        bytes += r->ids[i].len + 2; /* as encoded */
        if (bytes > IDS_BYTES_MAX)
            return rpc_fail(c, GRPC_INVALID_ARGUMENT,
                            "Request payload size exceeds the limit: %d bytes.", IDS_BYTES_MAX);
        if (r->deadlines != NULL &&
            (deadline_of(r, i) < 0 || deadline_of(r, i) > DEADLINE_SECONDS_MAX))
            return rpc_fail(c, GRPC_INVALID_ARGUMENT, "An ack deadline must be 0 to %d seconds.",
                            DEADLINE_SECONDS_MAX);
        if (!s->is_exactly_once && !read_id(r->ids[i], &item))
            return rpc_fail(c, GRPC_INVALID_ARGUMENT, "Invalid ack id (ack_id=%.*s).",
                            RPC_SPAN(span_cut_utf8(pb_span(r->ids[i]), 100)));
    }
    return true;
}

/* Only an ack may be late. An SDK's extension can arrive after its nack, and must not undo it. */
static void make_item(const struct pubsub_subscription *s, const struct ack_request *r, size_t i,
                      struct settle *ret) {
    *ret = (struct settle){.action = action_of(r, i), .has_token = true, .delay_ms = -1};
    if (!read_id(r->ids[i], ret))
        ret->id = 0;
    if (ret->action == SETTLE_SUCCEED) {
        ret->is_late = !s->is_exactly_once && !s->is_ordered;
        ret->is_void_after_replay = true;
    } else if (ret->action == SETTLE_EXTEND) {
        ret->lease_ms = deadline_of(r, i) * INT64_C(1000);
    } else {
        ret->is_generic = true;
        ret->error_class = span_str("nacked");
        ret->error = span_str("the subscriber nacked the message");
    }
}

static bool is_repeated_ack(struct engine *engine, struct span queue, const struct settle *item) {
    enum state state;
    return item->action == SETTLE_SUCCEED && !engine_is_foreign_lease(engine, item->origin) &&
           engine_message_state(engine, queue, item->id, &state) == OK &&
           state == STATE_SUCCEEDED && engine_claim_info(engine, item->id).lease == item->lease;
}

bool acks_apply(struct rpc *c, const struct pubsub_subscription *s, const struct ack_request *r,
                struct ack_outcome *ret) {
    struct engine *engine = c->service->engine;
    struct span queue = scoped_span(&s->name);
    if (!check_request(c, s, r))
        return false;
    struct ack_outcome o = {0};
    if (s->is_exactly_once && r->count > 0) {
        o.done = rpc_alloc(c, r->count * sizeof *o.done);
        o.invalid = rpc_alloc(c, r->count * sizeof *o.invalid);
    }
    for (size_t at = 0; at < r->count; at += CHUNK) {
        struct settle items[CHUNK];
        enum err results[CHUNK];
        size_t n = MIN(r->count - at, CHUNK);
        for (size_t i = 0; i < n; i++)
            make_item(s, r, at + i, &items[i]);
        consumers_note_settlements(c->service->consumers, queue, items, n);
        if (!rpc_check(c, engine_settle(engine, c->now, queue, items, n, results)))
            return false;
        for (size_t i = 0; o.done != NULL && i < n; i++) {
            if (results[i] == OK || is_repeated_ack(engine, queue, &items[i]))
                o.done[o.done_count++] = r->ids[at + i];
            else
                o.invalid[o.invalid_count++] = r->ids[at + i];
        }
    }
    *ret = o;
    return true;
}

/* Clients take an id that the details omit for a success. So if they do not all fit, there are no details,
 * and the whole request counts as failed. */
static void fail_invalid(struct rpc *c, const struct ack_outcome *o) {
    static const char text[] =
        "Some acknowledgement ids in the request were invalid. This could be because the "
        "acknowledgement ids have expired or the acknowledgement ids were malformed.";
    size_t bytes = 0;
    for (size_t i = 0; i < o->invalid_count; i++)
        bytes += o->invalid[i].len + sizeof INVALID_ACK_ID + 6;
    if (bytes > DETAILS_BYTES_MAX) {
        rpc_fail(c, GRPC_INVALID_ARGUMENT, "%s", text);
        return;
    }
    Ps__ErrorInfo info = PS__ERROR_INFO__INIT;
    info.reason = pb_str("EXACTLY_ONCE_ACKID_FAILURE");
    info.domain = pb_str("pubsub.googleapis.com");
    info.n_metadata = o->invalid_count;
    info.metadata = rpc_alloc(c, o->invalid_count * sizeof(Ps__Entry *));
    for (size_t i = 0; i < o->invalid_count; i++) {
        Ps__Entry *entry = info.metadata[i] = rpc_alloc(c, sizeof *entry);
        ps__entry__init(entry);
        entry->key = o->invalid[i];
        entry->value = pb_str(INVALID_ACK_ID);
    }
    rpc_fail_with_info(c, GRPC_INVALID_ARGUMENT, text, &info);
}

static void handle(struct rpc *c, ProtobufCBinaryData subscription, const struct ack_request *r) {
    struct pubsub_subscription s;
    struct ack_outcome outcome;
    if (!pubsub_subscription_resolve(c, subscription, ACTION_CONSUME, &s) ||
        !acks_prefetch(c, r, 0) || !acks_apply(c, &s, r, &outcome))
        return;
    if (r->count == 0)
        rpc_fail(c, GRPC_INVALID_ARGUMENT, "The request has no ack ids.");
    else if (outcome.invalid_count > 0)
        fail_invalid(c, &outcome);
    else
        rpc_reply(c, NULL);
}

void pubsub_acknowledge(struct rpc *c) {
    const Ps__AcknowledgeRequest *r = c->request;
    handle(c, r->subscription, &(struct ack_request){.ids = r->ack_ids, .count = r->n_ack_ids});
}

void pubsub_modify_ack_deadline(struct rpc *c) {
    const Ps__ModifyAckDeadlineRequest *r = c->request;
    const struct ack_request request = {.ids = r->ack_ids,
                                        .count = r->n_ack_ids,
                                        .deadlines = &r->ack_deadline_seconds,
                                        .is_one_deadline = true};
    handle(c, r->subscription, &request);
}
