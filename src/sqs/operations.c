#include "sqs/operations.h"

#include "sqs/settings.h"

#include <stddef.h>

/* Of the Security Token Service, which scripts ask at the same endpoint who they are. */
void get_caller_identity(struct call *c) {
    const char *account = c->sqs->settings->account;
    struct buf *arn = &c->sqs->texts;
    buf_clear(arn);
    buf_printf(arn, "arn:aws:iam::%s:%s", account, c->user.p != NULL ? "user/" : "root");
    buf_add_span(arn, c->user);
    answer_text(&c->out, "UserId", c->user.p != NULL ? c->user : span_str(account));
    answer_str(&c->out, "Account", account);
    answer_text(&c->out, "Arn", buf_span(arn));
}

/* By name. */
static const struct operation operations[] = {
    {"AddPermission", add_permission, RIGHT_CONFIGURE, true, false, NULL},
    {"CancelMessageMoveTask", cancel_message_move_task, RIGHT_READ, false, true, NULL},
    {"ChangeMessageVisibility", change_message_visibility, RIGHT_READ, true, false, NULL},
    {"ChangeMessageVisibilityBatch", change_message_visibility_batch, RIGHT_READ, true, true, NULL},
    {"CreateQueue", create_queue, RIGHT_CONFIGURE, false, true, NULL},
    {"DeleteMessage", delete_message, RIGHT_READ, true, false, NULL},
    {"DeleteMessageBatch", delete_message_batch, RIGHT_READ, true, true, NULL},
    {"DeleteQueue", delete_queue, RIGHT_CONFIGURE, true, false, NULL},
    {"GetCallerIdentity", get_caller_identity, RIGHT_ANY, false, true,
     "https://sts.amazonaws.com/doc/2011-06-15/"},
    {"GetQueueAttributes", get_queue_attributes, RIGHT_ANY, true, true, NULL},
    {"GetQueueUrl", get_queue_url, RIGHT_ANY, false, true, NULL},
    {"ListDeadLetterSourceQueues", list_dead_letter_source_queues, RIGHT_ANY, true, true, NULL},
    {"ListMessageMoveTasks", list_message_move_tasks, RIGHT_ANY, false, true, NULL},
    {"ListQueueTags", list_queue_tags, RIGHT_ANY, true, true, NULL},
    {"ListQueues", list_queues, RIGHT_ANY, false, true, NULL},
    {"PurgeQueue", purge_queue, RIGHT_READ, true, false, NULL},
    {"ReceiveMessage", receive_message, RIGHT_READ, true, true, NULL},
    {"RemovePermission", remove_permission, RIGHT_CONFIGURE, true, false, NULL},
    {"SendMessage", send_message, RIGHT_WRITE, true, true, NULL},
    {"SendMessageBatch", send_message_batch, RIGHT_WRITE, true, true, NULL},
    {"SetQueueAttributes", set_queue_attributes, RIGHT_CONFIGURE, true, false, NULL},
    {"StartMessageMoveTask", start_message_move_task, RIGHT_READ, false, true, NULL},
    {"TagQueue", tag_queue, RIGHT_CONFIGURE, true, false, NULL},
    {"UntagQueue", untag_queue, RIGHT_CONFIGURE, true, false, NULL},
};

const struct operation *operation_find(struct span name) {
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        if (span_equal_str(name, operations[i].name))
            return &operations[i];
    }
    return NULL;
}
