/* Purges a queue in one call, for simulators and unit tests. */
#pragma once

#include "engine/topology.h"

static inline enum err purge_all(struct engine *e, int64_t now, struct span queue,
                                 uint64_t *ret_count) {
    const struct act act = {.actor = span_str("anonymous")};
    struct purge p = {.scope = PURGE_READY};
    enum err err = OK;
    while (err == OK && !p.is_over)
        err = engine_queue_purge_some(e, now, queue, &act, &p);
    *ret_count = p.count;
    return err;
}
