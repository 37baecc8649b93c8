#include "engine/delivery/dead_letters/set_aside.h"

#include "base/clock.h"
#include "base/logging.h"
#include "engine/damage.h"
#include "engine/delivery/dead_letters/death.h"
#include "engine/prefetch.h"
#include "engine/store/damage.h"
#include "log/log_prefetch.h"

#include <inttypes.h>

#define CONTENT_ERROR "the stored message cannot be read from the disk"
#define HISTORY_ERROR "part of the attempt history cannot be read from the disk"

void damage_set_aside(struct engine *e, uint32_t slot, int64_t now) {
    const struct slot *s = slot_at(&e->st, slot);
    const struct queue *q = queue_at(&e->st, s->queue);
    const char *error = message_damaged_at(e, s) ? CONTENT_ERROR : HISTORY_ERROR;
    log_warn("message %" PRIu64 " in queue %.*s is set aside as a dead letter: %s", (uint64_t)s->id,
             (int)q->name_bytes, q->name, error);
    log_frame_begin(e->log, UNROUTABLE_ROOM);
    append_unroutable(e, slot, now, span_str(DAMAGE_CLASS), span_str(error), false);
    log_frame_end(e->log);
}

int64_t damage_step(struct engine *e, int64_t now) {
    const uint64_t misses = log_prefetch_misses(e->log);
    if (!damage_begin_step(e, now))
        return TIME_NEVER;
    struct time_budget budget = engine_budget(e);
    for (uint32_t slot; (slot = damage_next_confirmed(e, &budget));)
        damage_set_aside(e, slot, now);
    if (log_prefetch_misses(e->log) != misses)
        return now + PREFETCH_RETRY_MS;
    return damage_has_work(e) ? now : TIME_NEVER;
}
