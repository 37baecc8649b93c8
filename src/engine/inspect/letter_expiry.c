#include "engine/inspect/letter_expiry.h"

int64_t earlier_deadline(int64_t a, int64_t b) {
    return a != 0 && (b == 0 || a < b) ? a : b;
}

bool retention_covers(struct letter_place start, const struct slot *s, const struct letter *l) {
    return s->state == STATE_DEAD ||
           (start.dead_seq != 0 && l->dead_seq >= start.dead_seq && l->died_at >= start.died_at);
}

int64_t retention_end(const struct queue *q, const struct slot *s, const struct letter *l) {
    const bool applies =
        s->queue == q->place ? retention_covers(q->retention_start, s, l) : q->moved_trim_at != 0;
    const int64_t keep_ms = q->effective.base.keep_dead_ms;
    return applies && keep_ms ? l->died_at + keep_ms : 0;
}

static int64_t first_retention_end(const struct engine_state *st, const struct slot *s,
                                   const struct letter *l) {
    const struct span source = group_at(st, l->group)->image.source;
    const struct queue *owner = source.n > 0 ? queue_by_name(st, source) : NULL;
    return earlier_deadline(retention_end(queue_at(st, s->queue), s, l),
                            owner ? retention_end(owner, s, l) : 0);
}

bool retention_has_ended(const struct engine_state *st, const struct slot *s, enum state state,
                         int64_t now) {
    struct slot restored = *s;
    restored.state = (unsigned)state & 7;
    const struct letter *l = slot_letter(st, s);
    const int64_t end = l->group ? first_retention_end(st, &restored, l) : 0;
    return end != 0 && end <= now;
}

static bool drops_expired(const struct effective_policy *p) {
    const bool has_target = p->texts.target.n > 0 && p->base.target_reasons & 1U << REASON_EXPIRED;
    return p->discards_evicted && !has_target && !dead_topic_takes(p, REASON_EXPIRED);
}

int64_t letter_expiry(const struct engine_state *st, const struct letter *l) {
    const struct slot *s = slot_at(st, l->slot);
    const struct queue *q = queue_at(st, s->queue);
    const int64_t at = first_retention_end(st, s, l);
    return s->state != STATE_DEAD && drops_expired(&q->effective)
               ? earlier_deadline(at, slot_extra(st, s)->expires_at)
               : at;
}
