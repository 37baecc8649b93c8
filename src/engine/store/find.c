#include "engine/store/find.h"

#include "engine/store/letter_source.h"

enum err find_message(const struct engine *e, struct span queue, uint64_t id, uint32_t *ret_slot) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    uint32_t i = slot_find(&e->st, id);
    if (!i || slot_at(&e->st, i)->queue != q->place)
        return ERR_NO_MESSAGE;
    *ret_slot = i;
    return OK;
}

enum err find_message_in(const struct engine *e, struct span queue, uint64_t id, enum state state,
                         uint32_t *ret_slot) {
    enum err r = find_message(e, queue, id, ret_slot);
    if (r == OK && slot_at(&e->st, *ret_slot)->state != state)
        r = ERR_WRONG_STATE;
    return r;
}

enum err find_letter(const struct engine *e, struct span queue, uint64_t id, uint32_t *ret_slot) {
    enum err r = find_owned(e, queue, id, ret_slot);
    if (r != OK)
        return r;
    const struct slot *s = slot_at(&e->st, *ret_slot);
    if (!slot_is_letter(s, slot_letter(&e->st, s)) || letter_lease_of(&e->st, s).token)
        return ERR_WRONG_STATE;
    return goes_with_queue(queue_at(&e->st, s->queue), s->state != STATE_DEAD) ? ERR_NO_MESSAGE
                                                                               : OK;
}
