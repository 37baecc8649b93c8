/* The table of operations. */
#pragma once

#include "protocols/sqs/call.h"
#include "service/identity.h"

struct operation {
    const char *name;
    void (*run)(struct call *c);
    /* Required on the operation's queue. The handler checks the queue of QueueUrl; an operation calls
     * access_require for every queue that it resolves itself. */
    enum action action;
    bool has_queue;    /* it needs a QueueUrl, and that there is such a queue */
    bool has_result;   /* else the reply has no body in JSON */
    const char *space; /* of its XML, when it is another service's; or NULL */
};

/* NULL: there is none of that name. */
const struct operation *operation_find(struct span name);

/* Each is as AWS's reference of that name says (docs/protocols/sqs.md: what differs). */
void add_permission(struct call *c);
void cancel_message_move_task(struct call *c);
void change_message_visibility(struct call *c);
void change_message_visibility_batch(struct call *c);
void create_queue(struct call *c);
void delete_message(struct call *c);
void delete_message_batch(struct call *c);
void delete_queue(struct call *c);
void get_caller_identity(struct call *c);
void get_queue_attributes(struct call *c);
void get_queue_url(struct call *c);
void list_dead_letter_source_queues(struct call *c);
void list_message_move_tasks(struct call *c);
void list_queue_tags(struct call *c);
void list_queues(struct call *c);
void purge_queue(struct call *c);
void receive_message(struct call *c);
void remove_permission(struct call *c);
void send_message(struct call *c);
void send_message_batch(struct call *c);
void set_queue_attributes(struct call *c);
void start_message_move_task(struct call *c);
void tag_queue(struct call *c);
void untag_queue(struct call *c);
