/* RedrivePolicy and RedriveAllowPolicy: where dead letters go, and whose a queue takes. */
#pragma once

#include "protocols/sqs/profile.h"

/* An empty text takes the policy away. False: the call failed. */
bool redrive_policy_set(struct call *c, struct profile *p, struct span text);
bool redrive_allow_set(struct call *c, struct profile *p, struct span text);
/* Append it; false: there is none. */
bool redrive_policy_get(const struct call *c, const struct profile *p, struct buf *out);
bool redrive_allow_get(const struct call *c, const struct profile *p, struct buf *out);
