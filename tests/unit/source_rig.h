/* The part of a source's sender, for tests on an engine_rig. */
#pragma once

#include "engine/lanes.h"
#include "engine_rig.h"

static inline void rig_ignore_letter(void *ctx, const struct message_view *m) {
    (void)ctx;
    (void)m;
}

static inline bool rig_begin_round(struct rig *r, struct span name, struct send_round *ret) {
    const struct round_request request = {.clock_ms = r->now,
                                          .durable = UINT64_MAX,
                                          .is_log = true,
                                          .has_spare_capacity = true,
                                          .add = rig_ignore_letter};
    return engine_round_begin(r->engine, r->now, name, &request, ret) == ROUND_BEGUN;
}

/* Gives all letters the outcome, text and observation period of `result`. */
static inline void rig_end_round(struct rig *r, struct span name, struct send_round *round,
                                 struct round_letter result) {
    for (struct round_letter *l = round->letters; l < round->letters + round->count; l++) {
        struct message_view m = {0};
        CHECK(engine_letter(r->engine, l->mark.id, &m) == OK);
        l->digest = hash64(m.payload, 0);
        l->outcome = result.outcome;
        l->text = result.text;
        l->observe_ms = result.observe_ms;
    }
    CHECK(engine_round_end(r->engine, r->now, r->now, name, round) == OK);
}

/* Confirms every letter that can be sent, and returns their number. */
static inline uint64_t rig_send_all(struct rig *r, struct span name, int64_t observe_ms) {
    uint64_t count = 0;
    for (struct send_round round; rig_begin_round(r, name, &round);) {
        count += round.count;
        rig_end_round(r, name, &round,
                      (struct round_letter){.outcome = ROUND_SENT, .observe_ms = observe_ms});
    }
    return count;
}
