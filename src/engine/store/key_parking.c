#include "engine/store/key_parking.h"

#include "engine/store/read.h"

void slot_set_parked(struct engine *e, uint32_t i, uint64_t key) {
    bool was_on_time = !slot_at(&e->st, i)->aside;
    slot_detach(&e->st, i);
    if (key)
        line_take_in(&e->st, i, key);
    else
        line_clear(&e->st, i);
    slot_attach_again(&e->st, i, was_on_time);
}

uint64_t parked_key_of(struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if (queue_keys_parked(q) == 0)
        return 0;
    struct record_message m;
    read_message_but(e, s, 0, &e->keys, &m);
    uint64_t key = m.key.n ? hash64(m.key, q->number) : 0;
    return key && parked_key_find(q, key) ? key : 0;
}

bool park_if_parked(struct engine *e, uint32_t i) {
    const struct slot *s = slot_at(&e->st, i);
    const struct queue *q = queue_at(&e->st, s->queue);
    if (queue_keys_parked(q) == 0 || s->state != STATE_PENDING || slot_line_place(&e->st, s) ||
        is_unrouted(s, slot_extra(&e->st, s)))
        return false;
    uint64_t key = parked_key_of(e, s);
    if (!key)
        return false;
    slot_set_parked(e, i, key);
    return true;
}
