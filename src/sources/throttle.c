#include "sources/throttle.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"

#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

enum { WAITS_MAX = 16 }; /* another one replaces the wait that ends first */

struct wait {
    uint64_t action; /* its hash */
    int64_t ends_at;
    char error[SOURCE_TEXT_MAX];
};

struct source_throttle {
    pthread_mutex_t mutex;
    struct wait waits[WAITS_MAX];
};

struct source_throttle *source_throttle_new(void) {
    struct source_throttle *t = mem_alloc(sizeof *t);
    pthread_mutex_init(&t->mutex, NULL);
    return t;
}

void source_throttle_free(struct source_throttle *t) {
    if (t != NULL)
        pthread_mutex_destroy(&t->mutex);
    free(t);
}

/* The action's wait, or else the one to replace. */
static struct wait *find_wait(struct source_throttle *t, uint64_t action) {
    struct wait *first = t->waits;
    for (struct wait *w = t->waits; w < t->waits + WAITS_MAX; w++) {
        if (w->action == action)
            return w;
        if (w->ends_at < first->ends_at)
            first = w;
    }
    return first;
}

void source_throttle_start(const struct source_context *context, const char *action,
                           int64_t wait_ms, const char *answer) {
    struct source_throttle *t = context->config->throttle;
    struct wait wait = {.action = hash64(span_str(action), 0),
                        .ends_at = clock_awake_ms() + wait_ms};
    snprintf(wait.error, sizeof wait.error, "%.440s (retry after %" PRId64 " s)", answer,
             wait_ms / 1000);
    pthread_mutex_lock(&t->mutex);
    struct wait *w = find_wait(t, wait.action);
    if (w->ends_at < wait.ends_at)
        *w = wait;
    pthread_mutex_unlock(&t->mutex);
}

bool source_throttle_check(struct source_context *context, const char *action) {
    struct source_throttle *t = context->config->throttle;
    const uint64_t hash = hash64(span_str(action), 0);
    pthread_mutex_lock(&t->mutex);
    const struct wait wait = *find_wait(t, hash);
    pthread_mutex_unlock(&t->mutex);
    return wait.action != hash || clock_awake_ms() >= wait.ends_at ||
           source_fail(context, "%s", wait.error);
}
