#include "engine/delivery/length.h"

#include "engine/delivery/dead_letters/death.h"
#include "engine/delivery/prefetch_delivery.h"
#include "engine/store/append.h"
#include "engine/store/space.h"

/* Of the lowest priority in that lane the one that is there for longest: the first of its last line. */
static uint32_t head_of_lane(const struct engine_state *st, const struct queue *q, enum lane lane) {
    uint32_t i = set_before(st, q, SET_READY, (lane + 1) * LANE_LINES, 0);
    return set_after(st, q, SET_READY, slot_line(slot_at(st, i)), 0);
}

/* The ready message of the lowest priority that is there for longest, of those that it may lose. A fair
 * queue loses first what there is most of. */
static uint32_t head_of(const struct engine_state *st, const struct queue *q) {
    const struct slot *head = NULL;
    uint32_t ret = 0;
    for (enum lane lane = LANE_MOST; lane >= LANE_MANY; lane--)
        if (q->ready_in[lane] > 0)
            return head_of_lane(st, q, lane);
    for (enum lane lane = LANE_NEW; lane <= queue_last_lane_to_lose(q); lane++) {
        if (q->ready_in[lane] == 0)
            continue;
        uint32_t i = head_of_lane(st, q, lane);
        const struct slot *s = slot_at(st, i);
        if (!head || s->priority < head->priority ||
            (s->priority == head->priority && slot_arrival(st, s) < slot_arrival(st, head))) {
            head = s;
            ret = i;
        }
    }
    return ret;
}

bool relieve(struct engine *e, int64_t now) {
    struct queue *q;
    const uint64_t end = log_end(e->log);
    for (unsigned n = 0; (q = state_over(&e->st)); n++) {
        if (e->is_committing || n == LIMIT_RELIEVE_MESSAGES ||
            log_end(e->log) - end > LIMIT_RELIEVE_BYTES || is_disk_behind(e) ||
            !log_has_room(e->log, LOG_USE_SETTLE, LOG_DEATH_ROOM))
            return false;
        struct slot *head = slot_at(&e->st, head_of(&e->st, q));
        if (!prefetch_death(e, head, REASON_MAX_LENGTH))
            return false;
        die_of_length(e, head, now);
    }
    return true;
}
