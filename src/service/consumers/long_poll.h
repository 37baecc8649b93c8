/* A long poll is a consumer that ends after one delivery, or when its time is up. Loop thread. */
#pragma once

#include "net/loop.h"
#include "service/consumers/consumer.h"

struct long_poll {
    struct consumer consumer; /* first */
    struct loop_timer timer;
};

/* Waits for what `claim` asks for; its texts must outlive the poll, and its holder is from workers_ask. Both `deliver` and
 * `ended` must call long_poll_stop, and may then free the poll. Errors are those of engine_watch. */
enum err long_poll_start(struct long_poll *p, struct service *s, const struct consumer_ops *ops,
                         struct span queue, const struct claim *claim, int64_t wait_ms) MUST_CHECK;
/* Call it also when the client disconnects, so that no message is claimed for it. */
void long_poll_stop(struct long_poll *p);
/* The room that its claim asks for. */
struct room long_poll_room(struct consumer *c, bool is_urgent);
