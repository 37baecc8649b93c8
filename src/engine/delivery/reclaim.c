#include "engine/reclaim.h"

#include "base/hash.h"
#include "engine/delivery/attempt_time.h"
#include "engine/delivery/claim_index.h"
#include "engine/delivery/settle.h"
#include "engine/prefetch.h"
#include "engine/store/read.h"

#include <sys/param.h>

uint64_t claim_id_hash(struct span queue, struct span text) {
    const uint64_t hash = hash64(text, hash64(queue, 0));
    return hash != 0 ? hash : 1;
}

enum err engine_prepare_claim_id(struct engine *e, struct span queue, uint64_t claim_id,
                                 size_t bytes_max) {
    struct queue *q = queue_in_use(&e->st, queue);
    if (q && !claim_index_restore(e, q))
        return ERR_UNCACHED;
    uint64_t ids[LIMIT_BATCH];
    const size_t count = claim_index_find(e, claim_id, ids);
    size_t bytes = 0;
    for (size_t i = 0; i < count; i++)
        bytes += slot_content_bytes(slot_at(&e->st, slot_find(&e->st, ids[i])));
    if (bytes > bytes_max)
        return ERR_MEMORY_FULL;
    return count == 0 || engine_prefetch(e, ids, count, PREFETCH_VIEW) ? OK : ERR_UNCACHED;
}

bool engine_is_repeated_claim(struct engine *e, uint64_t claim_id) {
    uint64_t ids[LIMIT_BATCH];
    return claim_index_is_closed(e, claim_id) || claim_index_find(e, claim_id, ids) > 0;
}

void engine_close_claim(struct engine *e, uint64_t claim_id) {
    claim_index_close(e, claim_id);
}

/* False if the worker could not settle the delivery. */
static bool renew(struct engine *e, int64_t now, struct span queue, uint64_t id) {
    const struct queue *q = queue_in_use(&e->st, queue);
    struct settle extension = {.id = id, .action = SETTLE_EXTEND};
    if (!q || settle_check(e, q, &extension) != OK)
        return false;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
    const struct record_event claim = read_claim(e, slot_extra(&e->st, s)->history, &e->story);
    extension.lease_ms =
        MAX(claim.next_at - claim.at, 0); /* the queue's if the history is damaged */
    attempt_restart(e, s, now);
    enum err result = OK;
    const enum err err = engine_settle(e, now, queue, &extension, 1, &result);
    return err == ERR_DISK_FULL || (err == OK && result == OK);
}

size_t engine_reclaim(struct engine *e, int64_t now, struct span queue, uint64_t claim_id,
                      uint64_t *ret_ids) {
    claim_index_close(e, claim_id);
    const size_t found = claim_index_find(e, claim_id, ret_ids);
    size_t n = 0;
    for (size_t i = 0; i < found; i++)
        if (renew(e, now, queue, ret_ids[i]))
            ret_ids[n++] = ret_ids[i];
    return n;
}
