#include "base/deadlines.h"

#include "base/clock.h"
#include "base/mem.h"

#include <stdlib.h>

struct deadline_slot {
    struct deadline *deadline;
    uint64_t sequence;
    uint32_t place, next_free;
};

static uint32_t *place_of(void *ctx, uint32_t number) {
    return &((struct deadlines *)ctx)->slots[number].place;
}

static uint64_t rank_of(void *ctx, uint32_t number) {
    return ((struct deadlines *)ctx)->slots[number].sequence;
}

void deadlines_release(struct deadlines *all) {
    timers_release(&all->timers);
    free(all->slots);
}

static uint32_t take_number(struct deadlines *all) {
    const uint32_t number = all->first_free;
    if (number != 0) {
        all->first_free = all->slots[number].next_free;
        return number;
    }
    if (all->slot_cap == 0) {
        timers_init(&all->timers, all, place_of);
        all->timers.rank = rank_of;
    }
    if (++all->slot_count >= all->slot_cap) {
        all->slot_cap = all->slot_cap > 0 ? 2 * all->slot_cap : 8;
        all->slots = mem_grow(all->slots, all->slot_cap * sizeof *all->slots);
    }
    return all->slot_count;
}

void deadlines_set(struct deadlines *all, struct deadline *d, int64_t at) {
    deadlines_clear(all, d);
    d->number = take_number(all);
    all->slots[d->number] = (struct deadline_slot){.deadline = d, .sequence = all->sequence++};
    timers_set(&all->timers, d->number, at);
}

void deadlines_clear(struct deadlines *all, struct deadline *d) {
    if (d->number == 0)
        return;
    timers_clear(&all->timers, d->number);
    all->slots[d->number].next_free = all->first_free;
    all->first_free = d->number;
    d->number = 0;
}

int64_t deadlines_first_at(const struct deadlines *all) {
    const struct timer_entry *first = timers_first(&all->timers);
    return first != NULL ? first->at : TIME_NEVER;
}

struct deadline *deadlines_take(struct deadlines *all, int64_t now) {
    const struct timer_entry *first = timers_first(&all->timers);
    if (first == NULL || first->at > now)
        return NULL;
    struct deadline *d = all->slots[first->owner].deadline;
    deadlines_clear(all, d);
    return d;
}
