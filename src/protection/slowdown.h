/* The reason why a queue holds work back, and its one description. Any thread. */
#pragma once

#include "base/bytes.h"

#include <stdint.h>

enum slowdown_kind {
    SLOWDOWN_NONE,
    SLOWDOWN_WORKER,
    SLOWDOWN_KEY,
    SLOWDOWN_OUTAGE,
    SLOWDOWN_BREAKER,
    SLOWDOWN_THROTTLED,
};

/* Any text may be empty. */
struct slowdown {
    enum slowdown_kind kind;
    uint32_t
        count; /* of workers or keys; the other members describe the one that has been failing for longest */
    int64_t since;
    struct span name, address;
    uint16_t port;
    struct span error;   /* its class */
    bool is_only_worker; /* no other worker succeeds, so it may be an outage */
    bool is_task;        /* the key is the name of a task */
    bool is_suspension;  /* an outage holds back only the retries */
};

const char *slowdown_kind_name(enum slowdown_kind kind);
bool slowdown_is_by_protect(const struct slowdown *s);
/* Appends one sentence, without a final period. The kind is not SLOWDOWN_NONE. */
void slowdown_describe(const struct slowdown *s, struct buf *out);
