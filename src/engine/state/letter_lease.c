#include "engine/state/letter_lease.h"

#include "engine/state/state.h"

struct letter_lease letter_lease_of(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    if (s->state != STATE_DEAD || !x->next)
        return (struct letter_lease){0};
    return (struct letter_lease){.token = x->next, .until = st->timers.entries[x->timer].at};
}

void letter_lease_set(struct engine_state *st, uint32_t slot, struct letter_lease lease) {
    slot_detach(st, slot);
    extra_at(st, slot_at(st, slot)->extra)->next = lease.token;
    slot_attach(st, slot);
    if (lease.token)
        timers_set(&st->timers, slot, lease.until);
}
