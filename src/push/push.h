/* Webhook push (docs/guides/webhooks.md): the server is the worker of each queue whose policy has the member `push`. It is a front
 * end without a listener, so it runs on the leader only. Loop thread. */
#pragma once

#include "push/history.h"
#include "service/front.h"

extern const struct front push_front; /* sets service->push */

/* Call after a queue's policy has changed. */
void push_refresh(struct push *p, struct span queue);

enum push_response { PUSH_NO_RESPONSE, PUSH_2XX, PUSH_3XX, PUSH_4XX, PUSH_5XX, PUSH_RESPONSES };
/* Of a queue's calls since the server started or the queue got an endpoint. */
struct push_stats {
    uint64_t calls[PUSH_RESPONSES];
    uint64_t duration_us;
};
struct push_stats push_stats(const struct push *p, struct span queue);

/* Visits the endpoints that are declared external. `p` may be NULL. */
void push_visit_external(const struct push *p,
                         void (*visit)(void *ctx, struct span queue,
                                       const struct endpoint_history *h),
                         void *ctx);

/* Returns the reason why the URL can never be called, or NULL. Host names are checked at connection time. */
const char *push_check_url(struct push *p, struct span url);

struct push_test_result {
    int status;                             /* 0 if there was no response */
    struct span error_class, error, detail; /* the first two are empty on success */
};
typedef void push_test_done(void *ctx, const struct push_test_result *result);

/* Makes one signed call that involves no message, and calls `done` exactly once, later. Otherwise returns the reason, which is
 * valid until the next call. */
const char *push_test(struct push *p, struct span queue, push_test_done *done,
                      void *ctx) MUST_CHECK;
