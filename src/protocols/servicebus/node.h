/* Request-reply nodes, such as $cbs. A client sends requests over one link, and gets the replies over another
 * link of the same session. Like all output, a reply waits for durability. Loop thread. */
#pragma once

#include "protocols/servicebus/link.h"

struct sb_request {
    struct sb_link *link;                /* has the entity and the connection */
    const struct amqp1_message *message; /* its body and application properties are the arguments */
    struct span operation;
    struct span transaction; /* p is NULL outside a transaction */
};

struct sb_reply {
    int status;            /* starts as 200 */
    struct buf *body;      /* starts empty; takes one encoded value */
    struct sb_error error; /* after a failure */
};

struct sb_node {
    /* Of the reply's application properties. If they are NULL, the status is the subject, and an error is the body. */
    const char *status_name, *description_name, *condition_name;
    /* False replies with the error instead of the status and body. Must not close a link of the node. */
    bool (*handle)(const struct sb_request *request, struct sb_reply *reply);
};

/* A node has two link types, which are made of these functions; see cbs.c. */
bool sb_node_attach(struct sb_link *l, const struct amqp1_attach *attach, struct sb_error *error);
bool sb_node_request(const struct sb_node *node, struct sb_link *l, const struct amqp1_delivery *d,
                     struct sb_error *error);
void sb_node_flow(struct sb_link *l);
void sb_node_release(struct sb_link *l);

extern const struct sb_link_type sb_cbs_requests, sb_cbs_replies;           /* cbs.c */
extern const struct sb_link_type sb_rabbitmq_requests, sb_rabbitmq_replies; /* rabbitmq_node.c */
