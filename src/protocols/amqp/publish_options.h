/* Publish options that AMQP has no property for, which publishers set as x-nixie-* headers. Pure; any
 * thread. */
#pragma once

#include "wire/amqp/content.h"

#define IDEMPOTENCY_KEY_HEADER "x-nixie-idempotency-key"

/* Sets the options that are given; the spans of `m` borrow from the content. Returns NULL, or a static
 * description of the first invalid header. */
const char *publish_options_read(const struct content_head *content, struct message_new *m,
                                 bool *is_atomic);
