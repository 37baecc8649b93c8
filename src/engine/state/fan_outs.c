#include "engine/state/fan_outs.h"

#include "engine/state/state.h"

static uint64_t hash_of(void *ctx, uint32_t letter) {
    return letter_at(ctx, letter)->fan_out;
}

static uint32_t *link_of(void *ctx, uint32_t letter) {
    return &letter_at(ctx, letter)->next_in_fan_outs;
}

void fan_outs_init(struct engine_state *st) {
    hash_index_init(&st->fan_outs, st, hash_of, link_of);
}

const struct slot *fan_out_member(const struct engine_state *st, const struct letter_image *l,
                                  uint64_t except) {
    for (uint32_t i = l->fan_out ? hash_index_first(&st->fan_outs, l->fan_out) : 0; i;) {
        const struct letter *member = letter_at(st, i);
        const struct slot *s = slot_at(st, member->slot);
        if (member->fan_out == l->fan_out && member->job == l->job && s->id != except)
            return s;
        i = member->next_in_fan_outs;
    }
    return NULL;
}

bool slot_represents_fan_out(const struct engine_state *st, const struct slot *s) {
    const struct letter_image l = slot_image(st, s).letter;
    return !l.fan_out || fan_out_member(st, &l, 0) == s;
}

void fan_out_close(struct engine_state *st, const struct letter_image *l) {
    for (const struct slot *s; (s = fan_out_member(st, l, 0));) {
        struct letter *member = slot_letter(st, s);
        slot_detach(st, member->slot);
        member->job_part = JOB_PART_NONE;
        member->is_in_fan_out = false;
        slot_attach_again(st, member->slot, !s->aside);
    }
}
