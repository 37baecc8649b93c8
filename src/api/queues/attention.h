/* The conditions under which a queue needs an operator. Loop thread. */
#pragma once

#include "engine/queues.h"

enum {
    ATTENTION_PAUSED = 1,
    ATTENTION_BREAKER_OPEN = 2,
    ATTENTION_NO_WORKERS = 4,
    ATTENTION_EXPIRING = 8,
};
enum { ATTENTION_IDLE_MS = 10 * 60 * 1000, ATTENTION_EXPIRY_MS = 24 * 3600 * 1000 };

/* The conditions that apply. The view must not be a brief one. */
unsigned queue_attention(const struct engine *e, int64_t now, const struct queue_view *q);
/* Writes the member `attention`, unless the set is empty. */
void view_attention(unsigned attention, struct json_writer *w);
