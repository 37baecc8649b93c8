#include "engine/state/holders.h"

#include "engine/state/state.h"

static void tell(const struct engine_state *st, const struct slot *s, enum event event,
                 int64_t at) {
    const struct extra *x = slot_extra(st, s);
    if (st->holders.told)
        st->holders.told(st->holders.ctx, x->next, s->id, event, at, x->next_at, s->payload_bytes);
}

void holder_set(struct engine_state *st, struct slot *s, uint32_t holder) {
    struct extra *x = slot_need_extra(st, s);
    x->next = holder;
    if (holder)
        tell(st, s, EVENT_CLAIMED, (int64_t)s->updated_at);
}

void holder_follow(struct engine_state *st, const struct slot *s, enum event event, int64_t at,
                   bool has_it) {
    struct extra *x = extra_at(st, s->extra);
    if (!x->next)
        return;
    tell(st, s, event, at);
    if (!has_it)
        x->next = 0;
}

unsigned holder_flags(const struct engine_state *st, const struct slot *s) {
    const uint32_t holder = s->state == STATE_PROCESSING ? slot_extra(st, s)->next : 0;
    return holder && st->holders.query
               ? st->holders.query(st->holders.ctx, holder, s->id, (int64_t)s->updated_at)
               : 0;
}

struct worker_identity holder_identity(const struct engine_state *st, const struct slot *s) {
    const uint32_t holder = s->state == STATE_PROCESSING ? slot_extra(st, s)->next : 0;
    return holder && st->holders.identify ? st->holders.identify(st->holders.ctx, holder)
                                          : (struct worker_identity){0};
}

int64_t holder_renewal(const struct engine_state *st, const struct slot *s, int64_t now) {
    return st->holders.renew ? st->holders.renew(st->holders.ctx, now, s->id) : 0;
}

void holder_forget(struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    if (s->state == STATE_PROCESSING && x->next)
        tell(st, s, EVENT_DISCARDED, (int64_t)s->updated_at);
}
