#include "engine/reclaim.h"

#include "base/hash.h"
#include "engine/delivery/attempt_time.h"
#include "engine/delivery/claim_index.h"
#include "engine/delivery/settle.h"
#include "engine/prefetch.h"
#include "engine/store/read.h"

#include <sys/param.h>

enum { RENEWALS_MAX = 3 }; /* C4 */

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

static void renew(struct engine *e, int64_t now, struct span queue, struct settle extension) {
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, extension.id));
    const struct record_event claim = read_claim(e, slot_extra(&e->st, s)->history, &e->story);
    /* With a damaged history, 0 selects the queue's lease. */
    extension.lease_ms = MAX(claim.next_at - claim.at, 0);
    attempt_restart(e, s, now);
    enum err result;
    const enum err err = engine_settle(e, now, queue, &extension, 1, &result);
    (void)err; /* on a full disk, the old lease stays */
}

size_t engine_reclaim(struct engine *e, int64_t now, struct span queue, uint64_t claim_id,
                      uint64_t *ret_ids) {
    const bool renews = claim_index_note_reclaim(e, claim_id) <= RENEWALS_MAX;
    const size_t found = claim_index_find(e, claim_id, ret_ids);
    size_t n = 0;
    for (size_t i = 0; i < found; i++) {
        const struct queue *q = queue_in_use(&e->st, queue);
        const struct settle extension = {.id = ret_ids[i], .action = SETTLE_EXTEND};
        if (!q || settle_check(e, q, &extension) != OK)
            continue;
        if (renews)
            renew(e, now, queue, extension);
        ret_ids[n++] = extension.id;
    }
    return n;
}
