/* The operations of $management on message sessions. */
#include "protocols/servicebus/management.h"

#include "base/be.h"
#include "engine/prefetch.h"
#include "protocols/servicebus/session.h"
#include "protocols/servicebus/transaction.h"
#include "wire/amqp1/writer.h"

#define ALL_SESSIONS_MS INT64_C(253402300799000) /* the SDKs' largest times are at or above it */

static struct sb_session *find_session(const struct sb_request *r, struct span *ret_id,
                                       struct sb_error *error) {
    const struct amqp1_value id = sb_argument(r, "session-id");
    *ret_id = amqp1_text(&id);
    if (amqp1_is_text(&id))
        return sb_session_find(r->link, id.bytes, error);
    sb_fail_argument(error, "session-id");
    return NULL;
}

bool sb_renew_session_lock(const struct sb_request *r, struct sb_reply *reply) {
    struct span id;
    struct sb_session *session = find_session(r, &id, &reply->error);
    if (session == NULL ||
        !sb_check(&reply->error, sb_session_renew(session), r->link->entity.path))
        return false;
    size_t mark = sb_reply_begin(reply, "expiration");
    amqp1_put_timestamp(reply->body, sb_session_lock(session)->until);
    amqp1_end(reply->body, mark);
    return true;
}

bool sb_get_session_state(const struct sb_request *r, struct sb_reply *reply) {
    struct span id, state;
    if (find_session(r, &id, &reply->error) == NULL)
        return false;
    if (!sb_check_cached(&reply->error, engine_prefetch_key_state(r->link->sb->service->engine,
                                                                  r->link->entity.name, id)))
        return false;
    size_t mark = sb_reply_begin(reply, "session-state");
    if (engine_key_state(r->link->sb->service->engine, r->link->entity.name, id, &state))
        amqp1_put_binary(reply->body, state);
    else
        amqp1_put_null(reply->body);
    amqp1_end(reply->body, mark);
    return true;
}

bool sb_set_session_state(const struct sb_request *r, struct sb_reply *reply) {
    struct sb_link *l = r->link;
    struct service *s = l->sb->service;
    struct span id;
    if (find_session(r, &id, &reply->error) == NULL)
        return false;
    const struct amqp1_value v = sb_argument(r, "session-state");
    if (v.type != AMQP1_NULL && v.type != AMQP1_BINARY && v.type != AMQP1_STRING)
        return sb_fail_argument(&reply->error, "session-state");
    /* The Go SDK clears the state with an empty value. */
    const struct span *state = v.bytes.n > 0 ? &v.bytes : NULL;
    if (r->transaction.p != NULL)
        return sb_transaction_set_state(l, r->transaction, id, state, &reply->error);
    return sb_check(&reply->error,
                    engine_key_state_put(s->engine, service_now(s), l->entity.name, id, state),
                    l->entity.path);
}

struct listing {
    struct buf *out;
    uint32_t count;
};

static void add_id(void *ctx, struct span key) {
    struct listing *l = ctx;
    if (!span_is_utf8(key))
        key.n = 0;
    be_add32(l->out, (uint32_t)key.n);
    buf_add_span(l->out, key);
    l->count++;
}

bool sb_list_sessions(const struct sb_request *r, struct sb_reply *reply) {
    int64_t skip, top, since;
    if (!sb_argument_integer(r, "skip", 0, &skip, &reply->error) ||
        !sb_argument_integer(r, "top", 1, &top, &reply->error) ||
        !sb_argument_integer(r, "last-updated-time", INT64_MIN, &since, &reply->error))
        return false;
    const struct key_list list = {.since = since >= ALL_SESSIONS_MS ? 0
                                           : since > 0              ? since
                                                                    : 1,
                                  .skip = (uint64_t)skip,
                                  .count = top < LIMIT_BATCH ? (size_t)top : LIMIT_BATCH};
    struct listing found = {.out = reply->body};
    size_t map = sb_reply_begin(reply, "sessions-ids");
    size_t array = amqp1_begin_array(reply->body, AMQP1_CODE_STRING32);
    if (!sb_check_cached(&reply->error, engine_keys(r->link->sb->service->engine,
                                                    r->link->entity.name, &list, add_id, &found)))
        return false;
    if (found.count == 0) { /* the Python SDK cannot decode an empty array */
        reply->body->n = array;
        array = amqp1_begin_list(reply->body);
    }
    amqp1_end_counted(reply->body, array, found.count);
    amqp1_put_string(reply->body, span_str("skip"));
    amqp1_put_int(reply->body, (int32_t)(list.skip + found.count));
    amqp1_end(reply->body, map);
    reply->status = found.count > 0 ? 200 : 204;
    return true;
}
