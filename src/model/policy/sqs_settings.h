/* The attributes of an SQS queue that have no equivalent in the queue policy. */
#pragma once

#include "model/policy/effective_policy.h"
#include "model/policy/protocol_settings.h"

#define SQS_MESSAGE_MAX 1048576 /* default and maximum of MaximumMessageSize */
#define SQS_MESSAGE_MAX_LEAST 1024
#define SQS_POLICY_MAX 8192 /* bytes of Policy */
enum { SQS_TAGS_MAX = 50, SQS_TAG_KEY_MAX = 128, SQS_TAG_VALUE_MAX = 256 };

extern const struct protocol_schema sqs_schema;

/* Adds the stored SQS settings that sends and receives need to the effective policy. */
void sqs_settings_compile(struct span protocols, struct effective_policy *p);

/* The SQS attribute or operation that corresponds to the value of a policy field, or NULL. */
const char *sqs_attribute_of(const char *field, const struct policy *p);
