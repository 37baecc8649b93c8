#include "protocols/servicebus/management.h"

#include "engine/queues.h"
#include "wire/amqp1/writer.h"

#define PREFIX "com.microsoft:"

/* The entities that an operation applies to. */
enum scope {
    SCOPE_SOURCE,   /* queues, subscriptions and their dead-letter queues */
    SCOPE_SESSIONS, /* queues and subscriptions that require sessions */
    SCOPE_TARGET,   /* queues and topics */
    SCOPE_SUBSCRIPTION,
};

static const struct operation {
    const char *name;
    enum action action;
    enum scope scope;
    bool refuses_transactions; /* otherwise the handler joins one, or acts at once */
    bool (*handle)(const struct sb_request *r, struct sb_reply *reply);
} operations[] = {
    {PREFIX "renew-lock", ACTION_CONSUME, SCOPE_SOURCE, false, sb_renew_lock},
    {PREFIX "update-disposition", ACTION_CONSUME, SCOPE_SOURCE, false, sb_update_disposition},
    {PREFIX "peek-message", ACTION_CONSUME, SCOPE_SOURCE, false, sb_peek},
    {PREFIX "receive-by-sequence-number", ACTION_CONSUME, SCOPE_SOURCE, false, sb_receive_deferred},
    /* Its reply needs sequence numbers, which only a commit assigns. */
    {PREFIX "schedule-message", ACTION_PRODUCE, SCOPE_TARGET, true, sb_schedule},
    {PREFIX "cancel-scheduled-message", ACTION_PRODUCE, SCOPE_TARGET, true, sb_cancel_scheduled},
    {PREFIX "renew-session-lock", ACTION_CONSUME, SCOPE_SESSIONS, false, sb_renew_session_lock},
    {PREFIX "get-session-state", ACTION_CONSUME, SCOPE_SESSIONS, false, sb_get_session_state},
    {PREFIX "set-session-state", ACTION_CONSUME, SCOPE_SESSIONS, false, sb_set_session_state},
    {PREFIX "get-message-sessions", ACTION_CONSUME, SCOPE_SESSIONS, false, sb_list_sessions},
    {PREFIX "add-rule", ACTION_CONSUME, SCOPE_SUBSCRIPTION, true, sb_add_rule},
    {PREFIX "remove-rule", ACTION_CONSUME, SCOPE_SUBSCRIPTION, true, sb_remove_rule},
    {PREFIX "enumerate-rules", ACTION_CONSUME, SCOPE_SUBSCRIPTION, false, sb_enumerate_rules},
};

/* -- arguments ------------------------------------------------------------------------------- */

struct amqp1_value sb_argument(const struct sb_request *r, const char *name) {
    return amqp1_map_get(&r->message->body, name);
}

bool sb_fail_argument(struct sb_error *error, const char *name) {
    return sb_fail(error, SB_ARGUMENT_ERROR, "The argument '%s' is missing or invalid.", name);
}

bool sb_argument_integer(const struct sb_request *r, const char *name, int64_t min, int64_t *ret,
                         struct sb_error *error) {
    const struct amqp1_value v = sb_argument(r, name);
    return (amqp1_integer(&v, ret) && *ret >= min) || sb_fail_argument(error, name);
}

bool sb_argument_items(const struct sb_request *r, const char *name, struct amqp1_items *ret,
                       struct sb_error *error) {
    const struct amqp1_value v = sb_argument(r, name);
    *ret = amqp1_items_of(&v);
    if ((v.type != AMQP1_ARRAY && v.type != AMQP1_LIST) || v.count == 0)
        return sb_fail_argument(error, name);
    return v.count <= LIMIT_BATCH ||
           sb_fail(error, SB_ARGUMENT_OUT_OF_RANGE, "The argument '%s' may have at most %d items.",
                   name, LIMIT_BATCH);
}

size_t sb_reply_begin(struct sb_reply *reply, const char *key) {
    size_t mark = amqp1_begin_map(reply->body);
    amqp1_put_string(reply->body, span_str(key));
    return mark;
}

/* -- the node -------------------------------------------------------------------------------- */

static bool check_scope(const struct sb_link *l, const struct operation *o,
                        struct sb_error *error) {
    struct engine *e = l->sb->service->engine;
    const struct sb_entity *entity = &l->entity;
    struct queue_view q;
    bool applies = o->scope == SCOPE_TARGET;
    if (entity->kind == SB_QUEUE) {
        if (engine_queue_brief(e, entity->name, &q) != OK || q.deleted_at != 0)
            return sb_fail_not_found(error, entity->path);
        applies = o->scope == SCOPE_SOURCE ||
                  (!entity->is_dead_letter &&
                   (o->scope == SCOPE_SESSIONS
                        ? q.effective->requires_key
                        : entity->is_subscription == (o->scope == SCOPE_SUBSCRIPTION)));
    }
    return applies || sb_fail(error, SB_NOT_ALLOWED, "The operation %s does not apply to '%.*s'.",
                              o->name, SB_TEXT(entity->path));
}

static bool handle(const struct sb_request *r, struct sb_reply *reply) {
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        const struct operation *o = &operations[i];
        if (!span_equal_str(r->operation, o->name))
            continue;
        if (r->transaction.p != NULL && o->refuses_transactions)
            return sb_fail(&reply->error, SB_NOT_ALLOWED,
                           "The operation %s cannot be part of a transaction.", o->name);
        return sb_link_require(r->link, o->action, &reply->error) &&
               check_scope(r->link, o, &reply->error) && o->handle(r, reply);
    }
    return sb_fail(&reply->error, SB_NOT_IMPLEMENTED, "The operation '%.*s' is not supported.",
                   SB_TEXT(span_cut_utf8(r->operation, 100)));
}

static bool on_request(struct sb_link *l, const struct amqp1_delivery *d, struct amqp1_state *state,
                       struct sb_error *error) {
    (void)state;
    static const struct sb_node node = {"statusCode", "statusDescription", "errorCondition",
                                        handle};
    return sb_node_request(&node, l, d, error);
}

const struct sb_link_type sb_management_requests = {.action = ACTION_INSPECT,
                                                    .attach = sb_node_attach,
                                                    .message = on_request,
                                                    .release = sb_node_release};
const struct sb_link_type sb_management_replies = {.action = ACTION_INSPECT,
                                                   .attach = sb_node_attach,
                                                   .flow = sb_node_flow,
                                                   .release = sb_node_release};
