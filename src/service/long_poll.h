/* Long polling: a request that waits for messages of one queue. Polls of all protocols are served in
 * order of arrival. A front end embeds a struct long_poll and supplies the replies. Loop thread. */
#pragma once

#include "base/limits.h"
#include "net/loop.h"
#include "service/service.h"

struct long_poll;

/* A hook that replies must call long_poll_stop, and may then free the poll. */
struct long_poll_hooks {
    bool (*claim)(struct long_poll *p);  /* messages may be ready; returns true if it replied */
    void (*expire)(struct long_poll *p); /* replies without messages */
};

struct long_poll {
    struct loop_timer timer; /* first */
    struct subscriber subscriber;
    struct service *service;
    const struct long_poll_hooks *hooks;
    uint32_t worker;
    struct span queue; /* points to queue_text */
    uint8_t queue_text[LIMIT_QUEUE_NAME];
};

/* `worker` is from workers_ask. Errors are those of engine_watch; the poll is then not started. */
enum err long_poll_start(struct long_poll *p, struct service *s,
                         const struct long_poll_hooks *hooks, struct span queue, uint32_t worker,
                         int64_t wait_ms) MUST_CHECK;
/* Call it also when the client disconnects, so that no message is claimed for it. */
void long_poll_stop(struct long_poll *p);

/* Expires all polls of a deleted queue. `q` is the result of engine_watched before the deletion. */
void long_polls_expire(struct service *s, const struct queue *q);
