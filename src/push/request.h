/* Builds the signed HTTP request for a message. */
#pragma once

#include "base/secrets.h"
#include "model/message.h"
#include "model/policy/push_policy.h"
#include "outbound/webhook_client.h"

struct log_part;

/* The part of a request that the policy determines, with its named secrets read. */
struct push_template {
    struct webhook_call call;
    enum push_format format;
    struct push_key keys[PUSH_SECRETS_MAX];
    size_t key_count;
    const struct json *forward_headers; /* borrowed from the policy; may be NULL */
    struct secret_error error;          /* if it is not empty, no request can be made */
};
void push_template_init(struct push_template *t, const struct push_policy *policy);
void push_template_release(struct push_template *t);

struct push_request {
    struct webhook_call call;
    struct push_key keys[PUSH_SECRETS_MAX];
    size_t key_count;
    enum push_format format;
    struct log_part
        *payload;       /* optional: set by the caller if the message's payload was not read */
    struct buf wrapper; /* Pub/Sub's JSON up to the value of `data`, or empty */
    char id[48];
};

struct push_context {
    uint64_t salt;               /* the webhook id is derived from it and the message */
    struct span root_project;    /* wire/pubsub/resource.h */
    bool has_dead_letter_policy; /* Pub/Sub reports the delivery attempt only then */
};

/* Copies everything that it needs. Loop thread. */
void push_request_init(struct push_request *r, const struct push_template *t,
                       const struct message_view *m, const struct push_context *context);
/* Does the work that grows with the payload: reading, encoding and signing. Any thread. False if the payload is
 * damaged: the request must not be sent. */
bool push_request_finish(struct push_request *r);
void push_request_release(struct push_request *r);

/* Appends the start of the response as UTF-8. */
void push_request_detail(const struct push_request *r, struct buf *out);
