#include "protocols/servicebus/link.h"

#include "base/mem.h"
#include "model/predicate/message_fields.h"
#include "protocols/servicebus/management.h"
#include "protocols/servicebus/node.h"
#include "protocols/servicebus/receive.h"
#include "protocols/servicebus/send.h"
#include "protocols/servicebus/transaction.h"

#include <stdlib.h>

static void link_free(struct sb_link *l) {
    settler_flush(l->sb->service->settler);
    if (l->type != NULL && l->type->release != NULL)
        l->type->release(l);
    LIST_REMOVE(l, in_connection);
    l->sb->link_count--;
    free(l);
}

void sb_link_close(struct sb_link *l, const struct sb_error *error) {
    struct amqp1_link *amqp = l->amqp;
    const struct amqp1_error reason = sb_error_to_amqp(error);
    sb_connection_touch(l->connection);
    link_free(l);
    amqp1_detach(amqp, &reason);
}

bool sb_link_require(const struct sb_link *l, enum action action, struct sb_error *error) {
    return sb_access_require(l->sb, &l->connection->access, action, &l->entity, error);
}

/* -- attach ---------------------------------------------------------------------------------- */

/* A client sends via another entity only to share a transaction with it, and here any entities may share one. */
static struct span address_of(const struct amqp1_attach *attach) {
    if (attach->role != AMQP1_SENDER)
        return attach->source.address;
    const struct amqp1_value properties = amqp1_decode(attach->properties);
    const struct amqp1_value destination =
        amqp1_map_get(&properties, "com.microsoft:transfer-destination-address");
    return amqp1_is_text(&destination) ? destination.bytes : attach->target.address;
}

/* The property tells RabbitMQ's node from a queue with the name `management`. */
static bool is_rabbitmq_node(const struct amqp1_attach *attach) {
    const struct amqp1_value properties = amqp1_decode(attach->properties);
    return span_equal_str(address_of(attach), "/management") &&
           amqp1_map_get(&properties, "paired").number != 0;
}

/* Sets the entity and the type. */
static bool route(struct sb_link *l, const struct amqp1_attach *attach, struct sb_error *error) {
    bool is_sender = attach->role == AMQP1_SENDER;
    const struct amqp1_terminus *terminus = is_sender ? &attach->target : &attach->source;
    if (terminus->kind == AMQP1_COORDINATOR) {
        l->type = &sb_coordinator;
        return true;
    }
    if (terminus->is_dynamic || terminus->address.n == 0)
        return sb_fail(
            error, SB_NOT_IMPLEMENTED,
            "A link needs an address: dynamic nodes and anonymous senders are not supported.");
    if (!sb_entity_resolve(l->sb->service->engine, address_of(attach), &l->entity, error))
        return false;
    if (names_match(l->entity.path, span_str("$cbs")))
        l->type = is_sender ? &sb_cbs_requests : &sb_cbs_replies;
    else if (is_rabbitmq_node(attach))
        l->type = is_sender ? &sb_rabbitmq_requests : &sb_rabbitmq_replies;
    else if (l->entity.is_management)
        l->type = is_sender ? &sb_management_requests : &sb_management_replies;
    else
        l->type = is_sender ? &sb_sender : &sb_receiver;
    return l->type->action == ACTION_NONE || sb_link_require(l, l->type->action, error);
}

void sb_link_on_attached(struct amqp1_link *amqp, const struct amqp1_attach *attach) {
    struct sb_link *l = mem_alloc(sizeof *l);
    l->amqp = amqp;
    l->connection = amqp->session->connection->user;
    l->sb = l->connection->sb;
    LIST_INSERT_HEAD(&l->connection->links, l, in_connection);
    l->sb->link_count++;
    amqp->user = l;
    struct sb_error error;
    if (!route(l, attach, &error) || !l->type->attach(l, attach, &error)) {
        sb_connection_log_failure(l->connection, "attach", &error);
        sb_link_close(l, &error);
    } else if (amqp->role == AMQP1_RECEIVER) {
        amqp1_grant(amqp, SB_CREDIT, false);
    }
}

void sb_link_on_detached(struct amqp1_link *amqp, const struct amqp1_error *error) {
    (void)error;
    link_free(amqp->user);
}

/* -- traffic --------------------------------------------------------------------------------- */

void sb_link_on_flow(struct amqp1_link *amqp) {
    struct sb_link *l = amqp->user;
    if (amqp->role == AMQP1_SENDER)
        l->type->flow(l);
    else if (amqp->credit < SB_CREDIT / 2)
        amqp1_grant(amqp, SB_CREDIT, false);
}

void sb_link_on_message(struct amqp1_link *amqp, const struct amqp1_delivery *d) {
    struct sb_link *l = amqp->user;
    struct amqp1_state state = {.outcome = AMQP1_ACCEPTED, .transaction = d->transaction};
    struct sb_error error;
    if (!l->type->message(l, d, &state, &error)) {
        if (error.condition == SB_UNCACHED) {
            sb_connection_postpone(l->connection);
            return;
        }
        sb_connection_log_failure(l->connection, "send", &error);
        if (d->is_settled) { /* there is no other way to report it */
            sb_link_close(l, &error);
            return;
        }
        state.outcome = AMQP1_REJECTED;
        state.error = sb_error_to_amqp(&error);
    }
    if (!d->is_settled)
        amqp1_settle(amqp, d->id, &state);
    sb_link_on_flow(amqp);
}

void sb_link_on_outcome(struct amqp1_link *amqp, const struct amqp1_outcome *o) {
    struct sb_link *l = amqp->user;
    l->connection->window.has_ack = true;
    l->type->outcome(l, o);
}

void sb_links_wake(struct sb_connection *c) {
    for (struct sb_link *l = LIST_FIRST(&c->links), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, in_connection);
        if (l->amqp->role == AMQP1_SENDER)
            l->type->flow(l);
    }
}

/* After an expiry the condition is one that every SDK answers by reconnecting with a new token. */
void sb_links_reauthorize(struct sb_connection *c) {
    unsigned grants = c->access.grant_count;
    bool is_revoked = sb_access_renew(c->sb, &c->access);
    bool has_expired = !is_revoked && c->access.grant_count < grants;
    for (struct sb_link *l = LIST_FIRST(&c->links), *next; l != NULL; l = next) {
        next = LIST_NEXT(l, in_connection);
        struct sb_error error;
        if (l->type->action == ACTION_NONE || sb_link_require(l, l->type->action, &error))
            continue;
        if (has_expired)
            sb_fail(&error, SB_DETACH_FORCED, "The link was closed because its token has expired.");
        is_revoked |= !has_expired;
        sb_link_close(l, &error);
    }
    if (is_revoked)
        sb_transactions_fail(c);
    sb_connection_reauthorize(c);
}
