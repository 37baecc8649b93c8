/* A queue as SQS sees it. What Nixie has a setting for is in the queue's policy, so that every protocol goes by it;
 * the rest is kept with the queue for this front end alone (model/policy/sqs_settings.h). */
#pragma once

#include "model/policy/sqs_settings.h"
#include "protocols/sqs/call.h"

struct profile {
    struct policy policy;
    struct policy_texts texts;
    int64_t message_bytes_max, wait_s;
    bool is_never_hidden; /* VisibilityTimeout 0, for which a policy has no word */
    bool is_encrypted;    /* SqsManagedSseEnabled, as it was given */
    struct span access;   /* Policy, the same */
    struct span tags;     /* a JSON object, or empty */
    int64_t modified_at;  /* 0: never */
    struct span kms_key;  /* KmsMasterKeyId; it has no effect */
    int64_t kms_reuse_s;
    /* As the client wrote them, because tools such as Terraform wait until they read them back. The queue's policy has
     * only the names, and takes precedence. */
    struct span target_arn, allow_policy;
    int64_t
        earlier_job; /* the newest job when the queue was created; jobs up to it are not its move tasks */
    /* Of a FIFO queue: ContentBasedDeduplication; DeduplicationScope and FifoThroughputLimit are the group's. */
    bool is_content_based, is_known_by_group, is_limited_by_group;
    const struct profile
        *planned_target; /* in a dry run: a dead-letter queue that does not exist yet */
    /* Where texts lie that were made here. */
    uint8_t target[LIMIT_QUEUE_NAME];
    struct json *extras;
    struct json *memory[4];
    unsigned memory_count;
    struct buf allowed, tag_texts;
};

/* Of a queue that is made by CreateQueue without attributes. */
void profile_begin(struct profile *p);
/* Of the call's queue. Its texts are the queue's: good until the next verb but profile_put. */
void profile_of(const struct call *c, struct profile *p);
void profile_release(struct profile *p);
bool profile_is_fifo(const struct profile *p);

/* Changes an attribute; `v` NULL or "" is its default. False: the call failed. */
bool profile_set(struct call *c, struct profile *p, struct span name, const struct json *v);
/* Appends an attribute's value as SetQueueAttributes would take it; false: it has none, or isn't one of those. */
bool profile_get(const struct call *c, const struct profile *p, struct span name, struct buf *out);
/* Like profile_get, in a form that is the same for equivalent values. Appends nothing if all values are equivalent. */
void profile_get_canonical(const struct call *c, const struct profile *p, struct span name,
                           struct buf *out);
/* The attributes that can be set, in order; NULL behind the last. */
const char *profile_name(size_t i);

/* Makes the queue, or changes it and its messages. False: the call failed, or comes again. */
bool profile_put(struct call *c, struct span queue, struct profile *p);
/* The dry run of profile_put. */
bool profile_check(struct call *c, struct span queue, struct profile *p);
