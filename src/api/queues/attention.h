/* The conditions under which a queue needs an operator. Loop thread. */
#pragma once

#include "engine/queues.h"

enum {
    ATTENTION_PAUSED = 1,
    ATTENTION_BREAKER_OPEN = 2,
    ATTENTION_NO_WORKERS = 4,
    ATTENTION_EXPIRING = 8,
    ATTENTION_SOURCE = 16,
    ATTENTION_SLOWED = 32,
};
enum { ATTENTION_IDLE_MS = 10 * 60 * 1000, ATTENTION_EXPIRY_MS = 24 * 3600 * 1000 };

struct service;

/* Whether the queue has a source that is paused, full or failing, or that reports a stall. */
bool queue_source_needs_attention(const struct service *s, struct span queue);
/* The conditions that apply. The view must not be a brief one. */
unsigned queue_attention(const struct service *s, int64_t now, const struct queue_view *q);
/* Writes the member `attention`, unless the set is empty. */
void view_attention(unsigned attention, struct json_writer *w);
