/* Compares an engine that started from a checkpoint with one that read the whole log. */
#pragma once

#include "engine/store/context.h"
#include "engine/upkeep.h"

static inline uint64_t sum_of_locations(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    const struct shared_payload *shared = slot_shared_payload(st, s);
    const uint32_t crowd = !s->crowd ? 0 : s->by_hand ? slot_line_place(st, s)->crowd : x->line;
    const uint64_t fields[] = {s->id,
                               slot_position(s),
                               slot_record_bytes(s),
                               x->history,
                               x->history_bytes,
                               x->error,
                               x->has_story,
                               shared ? shared->position : 0,
                               crowd ? st->crowds[crowd].key : 0,
                               hash64(st->destinations.items[x->destination % UINT8_MAX].topic, 0)};
    return hash64(span_of(fields, sizeof fields), 0);
}

/* Covers the state that engine_checksum leaves out because it depends on positions. */
static inline uint64_t location_checksum(const struct engine_state *st) {
    uint64_t sum = st->live_bytes + 3 * st->succeeded_bytes + 5 * st->engine_position +
                   7 * st->cleaned_segment + st->identity.log_id;
    for (uint32_t i = 1; i <= st->slot_count; i++)
        if (slot_at(st, i)->id)
            sum += sum_of_locations(st, slot_at(st, i));
    for (uint64_t n = st->audit.first; n < st->audit.first + st->audit.count; n++)
        sum += audit_at(st, n) ? audit_at(st, n)->position * n : 0;
    return sum;
}

/* The reason why a checkpoint was refused, or NULL. Only an outdated one may be. */
static inline const char *checkpoint_unexpected_problem(const struct engine *e) {
    const char *problem = checkpoint_use(e).problem;
    return problem && strstr(problem, "no longer exists") ? NULL : problem;
}

/* NULL if they are equal. */
static inline const char *checkpoint_difference(const struct engine *e,
                                                const struct engine *replayed) {
    if (engine_checksum(e) != engine_checksum(replayed))
        return "the checkpoint yields another state than the log";
    if (location_checksum(&e->st) != location_checksum(&replayed->st))
        return "the checkpoint yields other positions or sizes than the log";
    return NULL;
}
