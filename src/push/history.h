/* The recent results of a push endpoint's calls. Those of an external endpoint are stored in its queue's record, because the restart
 * that begins an outage must not erase the successes before it. Loop thread. */
#pragma once

#include "base/bytes.h"

struct engine;
struct queue_view;

/* A time is 0 if it has not happened. */
struct endpoint_times {
    int64_t called_at, succeeded_at;
    /* The first failure of a new message after the latest success. The retry of an older one shows only that it is bad. */
    int64_t failing_since;
    bool has_failed_several; /* three new messages since then */
};

struct endpoint_history {
    struct endpoint_times times;
    char error_class[16];  /* of the latest call; empty after a success or a restart */
    unsigned new_failures; /* since the latest success or the start */
    struct endpoint_times stored;
    int64_t stored_at;
};

/* From the queue's alert state. Without a stored history, its successes count as of its creation. */
struct endpoint_history endpoint_history_read(const struct queue_view *q);
/* `error_class` is empty after a success. */
void endpoint_history_note_call(struct endpoint_history *h, struct span error_class,
                                bool is_first_delivery, int64_t now);
/* Moves its times back with the server's clock. */
void endpoint_history_limit(struct endpoint_history *h, int64_t now);
/* Stores it if it has changed and that is due. Returns true if it has tried. Invalidates the engine's views. */
bool endpoint_history_store(struct endpoint_history *h, struct engine *e, struct span queue,
                            int64_t now);
