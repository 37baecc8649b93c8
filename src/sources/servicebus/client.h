/* A blocking AMQP 1.0 connection to a namespace, with one session. One thread at a time.
 *
 * A function that returns false has called source_fail(), and the connection is unusable. A problem of
 * one entity is not a failure: it leaves the link closed, with an error. */
#pragma once

#include "amqp1/connection.h"
#include "sources/servicebus/credentials.h"
#include "sources/servicebus/entities.h"
#include "sources/stream.h"
#include "wire/amqp1/reader.h"

struct bus_error {
    bool is_permanent; /* the same request would be refused again */
    char text[SOURCE_TEXT_MAX];
    bool is_missing;    /* the entity does not exist */
    bool is_over_limit; /* the namespace is throttled, or the entity is full */
    int64_t wait_ms;    /* that the broker asks for, or 0 */
};

/* The caller zeroes it, and keeps it until it is detached or the client is closed. */
struct bus_link {
    struct amqp1_link *amqp; /* NULL while it is closed */
    bool is_attached;
    struct bus_error error; /* why it is closed */
    char path[BUS_PATH_SIZE];

    /* Private. */
    enum amqp1_role role;
    bool is_node, is_opening;
    int64_t renew_at;       /* of its token */
    uint64_t token_request; /* without a reply yet, or 0 */
    struct bus_link *next;  /* of those that await such a reply */
};

/* The two links to a node that answers requests. The caller treats it like a link. */
struct bus_node {
    struct bus_link requests, replies;
};

struct bus_reply {
    bool is_success;
    struct bus_error error;
    struct amqp1_value body; /* valid until the next request */
};

/* Called from bus_step, and from the functions that wait. Each may be NULL. */
struct bus_handlers {
    void (*message)(void *owner, struct bus_link *l, const struct amqp1_delivery *d);
    void (*outcome)(void *owner, const struct amqp1_outcome *o);
    void (*confirmed)(void *owner, const struct amqp1_state *state);
    void *owner;
};

struct bus_client;

/* Validates the URL and the TLS options. */
bool bus_client_check(struct source_context *context);
/* The host if the URL has the form of a namespace in Azure, with TLS and without a port; else empty. */
struct span bus_service_host(const struct source_config *config);
struct bus_client *bus_client_open(struct source_context *context, struct bus_handlers handlers);
void bus_client_close(struct bus_client *c); /* accepts NULL */

/* Handles one frame. If none is at hand, sends the output and waits up to wait_ms for input instead. */
bool bus_step(struct bus_client *c, int wait_ms, bool *ret_is_idle);
bool bus_flush(struct bus_client *c);
/* Steps until the condition holds. Fails after 30 seconds. */
bool bus_wait(struct bus_client *c, bool (*is_done)(const void *), const void *argument);

/* Puts a token for the path, opens the link and waits for the answer. A receiver locks its messages, and
 * has no credit yet. */
bool bus_attach(struct bus_client *c, struct bus_link *l, enum amqp1_role role, struct span path);
/* The same in two steps, so that up to 200 links can be opened at once. */
bool bus_attach_start(struct bus_client *c, struct bus_link *l, enum amqp1_role role,
                      struct span path);
bool bus_attach_wait(struct bus_client *c, struct bus_link *l);
/* Puts a new token for an open link if one is due. */
bool bus_renew(struct bus_client *c, struct bus_link *l);
void bus_detach(struct bus_link *l); /* accepts a closed link */

/* Sends a request to an entity's management node, which it opens if necessary, and waits for the reply. `arguments` is an
 * encoded map. */
bool bus_request(struct bus_client *c, struct bus_node *node, const char *entity,
                 const char *operation, struct span arguments, struct bus_reply *ret);

struct bus_error bus_error_of(const struct amqp1_error *error);
/* Calls source_fail() with the link's path and the error. */
bool bus_fail_link(struct source_context *context, const struct bus_link *l,
                   const struct bus_error *error);
