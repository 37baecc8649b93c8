#include "protocols/sqs/operations.h"

#include "protocols/sqs/settings.h"

#include <stddef.h>

/* Of the Security Token Service, which scripts ask at the same endpoint who they are. */
void get_caller_identity(struct call *c) {
    const char *account = c->sqs->settings->account;
    struct span user = call_user(c);
    struct buf *arn = &c->sqs->texts;
    buf_clear(arn);
    buf_printf(arn, "arn:aws:iam::%s:%s", account, user.n > 0 ? "user/" : "root");
    buf_add_span(arn, user);
    answer_text(&c->out, "UserId", user.n > 0 ? user : span_str(account));
    answer_str(&c->out, "Account", account);
    answer_text(&c->out, "Arn", buf_span(arn));
}

/* By name. */
static const struct operation operations[] = {
    {"AddPermission", add_permission, ACTION_CONFIGURE, true, false, NULL},
    {"CancelMessageMoveTask", cancel_message_move_task, ACTION_OPERATE, false, true, NULL},
    {"ChangeMessageVisibility", change_message_visibility, ACTION_CONSUME, true, false, NULL},
    {"ChangeMessageVisibilityBatch", change_message_visibility_batch, ACTION_CONSUME, true, true,
     NULL},
    {"CreateQueue", create_queue, ACTION_DECLARE, false, true, NULL},
    {"DeleteMessage", delete_message, ACTION_CONSUME, true, false, NULL},
    {"DeleteMessageBatch", delete_message_batch, ACTION_CONSUME, true, true, NULL},
    {"DeleteQueue", delete_queue, ACTION_CONFIGURE, true, false, NULL},
    {"GetCallerIdentity", get_caller_identity, ACTION_INSPECT, false, true,
     "https://sts.amazonaws.com/doc/2011-06-15/"},
    {"GetQueueAttributes", get_queue_attributes, ACTION_INSPECT, true, true, NULL},
    {"GetQueueUrl", get_queue_url, ACTION_INSPECT, false, true, NULL},
    {"ListDeadLetterSourceQueues", list_dead_letter_source_queues, ACTION_INSPECT, true, true,
     NULL},
    {"ListMessageMoveTasks", list_message_move_tasks, ACTION_MONITOR, false, true, NULL},
    {"ListQueueTags", list_queue_tags, ACTION_INSPECT, true, true, NULL},
    {"ListQueues", list_queues, ACTION_INSPECT, false, true, NULL},
    {"PurgeQueue", purge_queue, ACTION_OPERATE, true, false, NULL},
    {"ReceiveMessage", receive_message, ACTION_CONSUME, true, true, NULL},
    {"RemovePermission", remove_permission, ACTION_CONFIGURE, true, false, NULL},
    {"SendMessage", send_message, ACTION_PRODUCE, true, true, NULL},
    {"SendMessageBatch", send_message_batch, ACTION_PRODUCE, true, true, NULL},
    {"SetQueueAttributes", set_queue_attributes, ACTION_CONFIGURE, true, false, NULL},
    {"StartMessageMoveTask", start_message_move_task, ACTION_OPERATE, false, true, NULL},
    {"TagQueue", tag_queue, ACTION_CONFIGURE, true, false, NULL},
    {"UntagQueue", untag_queue, ACTION_CONFIGURE, true, false, NULL},
};

const struct operation *operation_find(struct span name) {
    for (size_t i = 0; i < sizeof operations / sizeof operations[0]; i++) {
        if (span_equal_str(name, operations[i].name))
            return &operations[i];
    }
    return NULL;
}
