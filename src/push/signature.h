/* Standard Webhooks signatures. Any thread. */
#pragma once

#include "model/policy/push_policy.h"

/* Appends "v1," and the base64 of HMAC-SHA256 over "id.timestamp.body". */
void push_sign(const struct push_key *key, const char *id, const char *timestamp, struct span body,
               struct buf *out);
