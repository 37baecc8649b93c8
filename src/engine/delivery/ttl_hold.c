#include "engine/delivery/ttl_hold.h"

#include "base/clock.h"
#include "engine/state/retention_hold.h"
#include "engine/store/read.h"

static bool is_ttl_held(struct engine *e, const struct slot *s) {
    const struct extra *x = slot_extra(&e->st, s);
    /* The deadline of an unrouted message is only its next attempt to find a route. */
    if (retention_held_before(&e->st) == 0 || is_unrouted(s, x))
        return false;
    if (retention_is_held(&e->st, (int64_t)s->updated_at))
        return true;
    struct record_message m;
    read_message_but(e, s, 0, &e->message, &m);
    return retention_is_held(&e->st, x->expires_at - m.ttl_ms);
}

bool withhold_if_held(struct engine *e, uint32_t slot) {
    const struct slot *s = slot_at(&e->st, slot);
    if (!is_ttl_held(e, s))
        return false;
    if (slot_set(s) == SET_READY)
        slot_begin_aside(&e->st, slot);
    timers_set(&e->st.timers, slot, TIME_NEVER);
    return true;
}
