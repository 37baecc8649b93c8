/* The links of a connection. The client's attach selects a link type, which does the work. The terms are the
 * client's: a sender link brings messages, and a receiver link gets them. Loop thread. */
#pragma once

#include "protocols/servicebus/connection.h"
#include "service/consumers/settler.h"

#define SB_CREDIT 1000 /* granted to links that bring messages or requests */

/* Hooks other than `attach` may be NULL if the link's role does not need them. */
struct sb_link_type {
    enum action
        action; /* required on the entity for the life of the link; ACTION_NONE: it has no entity */
    /* Answers with amqp1_accept, now or later. False refuses the link. */
    bool (*attach)(struct sb_link *l, const struct amqp1_attach *attach, struct sb_error *error);
    /* False rejects the delivery. Otherwise it is settled with *state, which starts as accepted. */
    bool (*message)(struct sb_link *l, const struct amqp1_delivery *d, struct amqp1_state *state,
                    struct sb_error *error);
    /* The link may be able to send. May close it. */
    void (*flow)(struct sb_link *l);
    void (*outcome)(struct sb_link *l, const struct amqp1_outcome *o);
    /* Before the link is freed, also after a refusal. */
    void (*release)(struct sb_link *l);
};

struct sb_link {
    struct consumer consumer; /* first; of a receiver */
    const struct sb_link_type *type;
    struct amqp1_link *amqp;
    struct sb_connection *connection;
    struct servicebus *sb;
    LIST_ENTRY(sb_link) in_connection;

    /* Of a receiver. */
    struct sb_session *session; /* or NULL */
    bool sends_settled;
    /* Not a Service Bus SDK's: its unsettled messages return when it closes, and it cannot defer. */
    bool is_plain;
    struct unsettled unsettled;  /* only with is_plain */
    uint64_t last_delivery;      /* its id, extended so that it does not wrap around */
    struct loop_timer ack_timer; /* runs while it holds deliveries without a lease */
    bool is_overdue;             /* it is closed for not settling in time */
    char worker_name[LIMIT_WORKER + 1];

    /* Of a node's reply link. */
    struct buf reply_address; /* its target */
    struct buf replies;       /* that wait for credit, each behind its length */

    struct sb_entity entity;
};

/* Detaches or refuses the link with this error, and frees it. */
void sb_link_close(struct sb_link *l, const struct sb_error *error);
/* Checks the connection's credentials for an action on the link's entity. */
bool sb_link_require(const struct sb_link *l, enum action action,
                     struct sb_error *error) MUST_CHECK;

/* Calls `flow` for each link. */
void sb_links_wake(struct sb_connection *c);
/* Drops invalid grants, and closes the links that depended on them. */
void sb_links_reauthorize(struct sb_connection *c);

/* The members of struct amqp1_hooks. */
void sb_link_on_attached(struct amqp1_link *amqp, const struct amqp1_attach *attach);
void sb_link_on_flow(struct amqp1_link *amqp);
void sb_link_on_message(struct amqp1_link *amqp, const struct amqp1_delivery *d);
void sb_link_on_outcome(struct amqp1_link *amqp, const struct amqp1_outcome *o);
void sb_link_on_detached(struct amqp1_link *amqp, const struct amqp1_error *error);
