/* Exchanges, bindings and what AMQP adds to queues: the verbs. As in engine/engine.h: a verb decides,
 * appends records, and what it did counts when the log is durable up to log_end().
 *
 * Names are scoped (model/scope.h). Each vhost has its default exchange (the scoped empty name), bound
 * to every queue of the vhost by the queue's name, and amq.direct, amq.fanout, amq.topic,
 * amq.headers, amq.match, amq.rabbitmq.trace; a vhost is there as long as its default exchange is.
 * Loop thread.
 *
 * Source of the rules: AMQP 0-9-1 and RabbitMQ's documentation of exchanges, dead letters, policies. */
#pragma once

#include "engine/publish.h"
#include "model/metadata/envelope.h"
#include "model/policy/policy_report.h"
#include "model/policy/queue_role.h"
#include "model/rabbitmq/exchange.h"
#include "model/topic.h"
#include "model/triage.h"

#include <stdbool.h>

struct engine;
struct queue;

/* -- vhosts ------------------------------------------------------------------------------------ */

#define VHOST_NAME_MAX 234 /* with its longest exchange it is LIMIT_QUEUE_NAME */

struct vhost_settings {
    bool reads_deaths; /* x-death of a publisher's headers is taken for the broker's own history */
    enum queue_type default_type; /* of queues that name none */
};
/* Makes the vhost with its exchanges, or changes its settings; OK and nothing done when it is there
 * so. "/" always is there, after engine_begin. `act` (NULL: nobody) goes on the audit. ERR_INVALID
 * (the name), ERR_TOO_MANY_EXCHANGES, ERR_DISK_FULL. */
enum err engine_vhost_put(struct engine *e, int64_t now, struct span vhost,
                          const struct vhost_settings *s, const struct act *act) MUST_CHECK;
bool engine_vhost_is_there(const struct engine *e, struct span vhost);
enum err engine_vhost(const struct engine *e, struct span vhost,
                      struct vhost_settings *ret) MUST_CHECK; /* ERR_NO_VHOST */
/* All, in order of creation: the "/" is the first. Stops when f says false. */
void engine_vhosts(const struct engine *e,
                   bool (*f)(void *ctx, struct span vhost, const struct vhost_settings *settings),
                   void *ctx);

/* -- exchanges --------------------------------------------------------------------------------- */

struct exchange_view {
    uint64_t number; /* in order of creation */
    struct span name;
    enum exchange_type type;
    bool durable, auto_delete, internal, is_delayed;
    struct span arguments, alternate;
    bool has_alternate; /* by its own argument, or else by a policy; the name within the vhost */
    uint64_t bindings;  /* from it */
    struct sender_limits intake;
    bool is_bound; /* something is bound from it, or it to another */
};
/* ERR_NO_EXCHANGE */
enum err engine_exchange(const struct engine *e, struct span name,
                         struct exchange_view *ret) MUST_CHECK;
/* All, in order of creation, until f says false. */
void engine_exchanges(const struct engine *e, bool (*f)(void *ctx, const struct exchange_view *x),
                      void *ctx);
/* Makes it; OK and nothing done when there is one of that name (the caller compares before).
 * ERR_NO_VHOST, ERR_TOO_LARGE (arguments over LIMIT_ARGUMENTS; so below), ERR_TOO_MANY_EXCHANGES,
 * ERR_DISK_FULL. */
enum err engine_exchange_declare(struct engine *e, int64_t now,
                                 const struct exchange_new *x) MUST_CHECK;
/* With its bindings, both ways. ERR_IN_USE when if_unused and something is bound from it; OK when
 * there is none. An auto-delete exchange that loses its last binding by it goes too. */
enum err engine_exchange_delete(struct engine *e, int64_t now, struct span name,
                                bool if_unused) MUST_CHECK;

/* -- bindings ---------------------------------------------------------------------------------- */

/* OK when it is there already. ERR_NO_EXCHANGE, ERR_NO_QUEUE (destination), ERR_DISK_FULL,
 * ERR_TOO_MANY_BINDINGS; for a filter (model/predicate/binding_filter.h) ERR_INVALID. */
enum err engine_bind(struct engine *e, int64_t now, const struct binding_new *b) MUST_CHECK;
bool engine_is_bound(const struct engine *e, const struct binding_new *b);
/* OK when there is none. An auto-delete exchange that loses its last binding goes too. */
enum err engine_unbind(struct engine *e, int64_t now, const struct binding_new *b) MUST_CHECK;

/* -- queues ------------------------------------------------------------------------------------ */

/* What AMQP has to say of a queue. One that AMQP never declared is a durable classic one without
 * arguments: `is_declared` is false. */
struct queue_amqp_view {
    bool is_declared;
    bool
        was_temporary; /* and was restored after its deletion; its next declaration sets the flags */
    bool durable, exclusive, auto_delete;
    enum queue_type type;
    struct span arguments;           /* JSON, or empty */
    struct queue_settings effective; /* with those of the policy that matches */
    struct span policy;              /* its name, or empty */
    struct span definition;          /* of that policy: JSON, or empty */
    uint64_t expired, max_length;    /* messages discarded for it, since ever */
    uint64_t unrouted;               /* pending until the dead-letter exchange leads somewhere */
};
enum err engine_queue_amqp(const struct engine *e, struct span queue,
                           struct queue_amqp_view *ret) MUST_CHECK;
/* True for a deleted queue that was non-durable, exclusive or auto-delete. */
bool engine_queue_was_temporary(const struct engine *e, struct span queue);

/* See inspect/routing/role.h. A missing queue is a work queue. */
struct role_verdict engine_queue_role(const struct engine *e, struct span queue);

/* Makes the queue; or, when it is there and AMQP never declared it, takes these arguments on; else
 * does nothing (the caller compares before). ERR_NO_VHOST, ERR_TOO_MANY_QUEUES, ERR_DISK_FULL. */
enum err engine_queue_declare(struct engine *e, int64_t now, const struct queue_declare *d,
                              bool *ret_created) MUST_CHECK;
enum purge_scope {
    PURGE_READY,   /* also those that a hold on retention withholds */
    PURGE_EXPIRED, /* dead letters with the reason `expired` */
    PURGE_ALL,     /* both, and delayed, held and in-flight messages, and idempotency keys */
};
/* A purge discards messages without dead-lettering them. The caller sets the scope, and zeroes the rest. */
struct purge {
    enum purge_scope scope;
    bool keeps_expired; /* optional, with PURGE_ALL */
    uint64_t cursor;    /* the arrival of the last dead letter or waiting message examined */
    uint64_t fence;     /* what came later stays */
    uint64_t count;     /* removed so far */
    bool is_over;
};
/* Removes up to a thousand. ERR_NO_QUEUE (once it has begun, that is its end), ERR_DISK_FULL. */
enum err engine_queue_purge_some(struct engine *e, int64_t now, struct span queue,
                                 const struct act *act, struct purge *p) MUST_CHECK;
/* Deletes it with its bindings, for a program that has done with it: its dead letters stay, and it with
 * them, until the last one went, or somebody uses it again. ERR_NO_QUEUE: also when it was deleted so. Without `act`, not audited. */
enum err engine_queue_vacate(struct engine *e, int64_t now, struct span queue,
                             const struct act *act) MUST_CHECK;
/* What it had, but for its letters, has to go before it is used again; a verb that uses it removes all of
 * that at once. Whoever has others to serve asks here first, turn by turn until it is true: a part goes each
 * time, no more for all who ask than one record holds until the next engine_trim. */
bool engine_queue_is_free(struct engine *e, struct span queue) MUST_CHECK;

/* -- policies by pattern ----------------------------------------------------------------------- */

/* Takes effect at once on queues and exchanges that are there, and on their messages' ways from now
 * on. ERR_NO_VHOST, ERR_INVALID (pattern or definition: the caller checks before), ERR_DISK_FULL. */
enum err engine_pattern_policy_put(struct engine *e, int64_t now, const struct pattern_policy *p,
                                   const struct act *act) MUST_CHECK;
enum err engine_pattern_policy_delete(struct engine *e, int64_t now, struct span vhost,
                                      struct span name,
                                      const struct act *act) MUST_CHECK; /* ERR_NO_POLICY */
void engine_pattern_policies(const struct engine *e,
                             bool (*f)(void *ctx, const struct pattern_policy *p), void *ctx);

/* -- who waits comes before a limit ------------------------------------------------------------- */

/* Queues that somebody waits at (engine_watch) may be longer than their settings say until this is
 * called: when those who wait were given what they could take. The rest dies of max_length as it would
 * have at once. Returns when to call engine_tick again; TIME_NEVER = not for this. */
int64_t engine_trim(struct engine *e, int64_t now);

/* -- after a start ------------------------------------------------------------------------------ */

/* Once, after engine_attach and before anything else: makes what must be there (vhost "/"), deletes
 * queues and exchanges that do not outlive a restart, and gives back the messages that were held by
 * connections (CLAIM_HELD). True when there is more to do: call again. With a full disk it is tried
 * later. */
bool engine_begin(struct engine *e, int64_t now);

/* A topic exchange's rule: words between dots; * is one word, # any number of them. */
bool topic_matches(struct span pattern, struct span key);
