#include "engine/probe_wait.h"

#include "engine/delivery/selection.h"
#include "engine/delivery/suspension.h"

int64_t engine_probe_wait_until(struct queue *q, int64_t now, const struct claim *claim) {
    if (claim->keeps_order || claim->worker_id == 0 || !queue_protects_now(q, now))
        return 0;
    const struct work_request r = {.now = now,
                                   .worker = claim->worker_id,
                                   .host = claim->host_id ? claim->host_id : claim->worker_id};
    return protection_wait_until(protection_of(q), &r);
}

uint64_t engine_probe_epoch(struct engine *e, struct queue *q, int64_t now) {
    if (!queue_protects_now(q, now) || is_near_length_limit(q) ||
        has_new_of_several_priorities(&(struct search){.st = &e->st, .q = q}))
        return 0;
    return protection_epoch(protection_of(q)) + 1;
}
