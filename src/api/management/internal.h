/* Shared by the files of the management API. Functions that return false have set the reply. */
#pragma once

#include "api/management/management.h"
#include "api/view.h"
#include "model/rabbitmq/version.h"
#include "model/scope.h"
#include "service/connections.h"

#define NODE_NAME "nixie"
#define DEFAULT_EXCHANGE_ALIAS "amq.default"

struct management_call {
    struct call *call;
    /* The decoded parameters of the path; p is NULL if the route has none. */
    struct span vhost;           /* as in scoped names */
    struct span queue, exchange; /* scoped */
    struct span destination;     /* a binding's destination exchange; scoped */
    struct span name, unit;
    struct fields body;
    struct act act;
    struct json_writer out;
};

static inline struct span local_name(struct span scoped) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return name;
}

static inline struct span vhost_of(struct span scoped) {
    struct span vhost, name;
    scope_split(scoped, &vhost, &name);
    return vhost;
}

/* -- routes.c --------------------------------------------------------------------------------- */

/* The decoded value of a query parameter, which replaces the contents of `storage`; empty if it is absent. */
struct span management_parameter(const struct call *c, const char *name, struct buf *storage);
bool management_flag(const struct call *c, const char *name);
void management_finish(struct management_call *m, enum err e, unsigned status);

/* -- auth.c ----------------------------------------------------------------------------------- */

/* True for an administrator's token, and for a user whom no permission limits. */
bool management_is_admin(const struct service *s, const struct principal *p);
bool management_may_enter(const struct service *s, const struct principal *p, struct span vhost);
/* Like authorize(), and knows the alias of the default exchange. */
bool management_permits(const struct service *s, const struct principal *p, enum action action,
                        struct span resource);
bool management_require(struct management_call *m, enum action action, struct span resource);
/* The same for a name within the call's vhost. */
bool management_require_local(struct management_call *m, enum action action, struct span name);
bool management_deny(struct management_call *m, const char *kind, struct span name);

/* -- objects.c: each writes the members of an open object --------------------------------------- */

struct queue_totals {
    uint64_t ready, unacknowledged, delayed, consumers, published, delivered, acknowledged;
    double publish_rate, deliver_rate, ack_rate;
};
/* Rates are unavailable for a few loop iterations each minute. */
bool management_has_rates(const struct service *s, int64_t now);
void queue_totals_add(struct queue_totals *t, const struct service *s, int64_t now,
                      const struct queue_view *q);
void write_message_counts(struct json_writer *w, const struct queue_totals *t);
void write_message_stats(struct json_writer *w, const struct queue_totals *t);
void write_queue(struct json_writer *w, const struct queue_view *q,
                 const struct queue_amqp_view *amqp, const struct queue_totals *t);
void write_exchange(struct json_writer *w, const struct exchange_view *x);
void write_binding(struct json_writer *w, const struct binding_new *b);
void write_connection(struct json_writer *w, const struct connection_info *c);
void write_consumer(struct json_writer *w, const struct consumer_info *c);
/* Appends the text that distinguishes a binding from others with the same source and destination. */
void binding_properties_key(const struct binding_new *b, struct buf *out);
/* Accepts that text whether or not its routing key is percent-encoded. */
bool binding_has_properties_key(const struct binding_new *b, struct span key, struct buf *scratch);

/* -- topology.c ------------------------------------------------------------------------------- */

/* Checks that the call's queue exists and is not exclusive to a connection. */
bool management_queue_is_usable(struct management_call *m);

/* -- health.c --------------------------------------------------------------------------------- */

void write_server(struct json_writer *w, const struct service *s);

/* -- handlers --------------------------------------------------------------------------------- */

typedef void management_handler(struct management_call *m);

/* lists.c */
management_handler management_overview, management_queues, management_exchanges,
    management_bindings, management_connections, management_consumer_list, management_vhosts,
    management_policies;
/* topology.c */
management_handler management_queue_put, management_queue_delete, management_exchange_put,
    management_exchange_delete, management_bind, management_unbind, management_vhost_put,
    management_vhost_delete, management_policy_put, management_policy_delete,
    management_definitions;
/* messages.c */
management_handler management_publish, management_get, management_purge;
/* health.c */
management_handler management_whoami, management_nodes, management_node, management_cluster_name,
    management_feature_flags, management_check_quorum, management_check_serving,
    management_check_alarms, management_check_port, management_check_protocol,
    management_check_certificate;
