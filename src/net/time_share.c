#include "net/time_share.h"

#include <stddef.h>
#include <sys/param.h>

/* An account's load grows with the time that it uses, and drains at a light client's rate. */
enum {
    LIGHT_RATE_DIVISOR = 20, /* a twentieth of the loop's time */
    LIGHT_LOAD_MAX_US = 2000,
    LOAD_MAX_US = 10000,    /* so that a client counts as light again after 160 ms of rest */
    CONTENTION_US = 100000, /* the slices stay short for this long after a light client's work */
};

void time_share_init(struct time_share *s, int64_t (*now_us)(void)) {
    *s = (struct time_share){.now_us = now_us, .slice_us = SLICE_LONG_US};
    TAILQ_INIT(&s->waiting);
}

/* -- accounts --------------------------------------------------------------------------------- */

void time_share_begin(struct time_share *s, struct time_account *a) {
    const int64_t now_us = s->now_us();
    a->load_us = MAX(a->load_us - (now_us - a->checked_us) / LIGHT_RATE_DIVISOR, 0);
    a->checked_us = now_us;
    if (a->iteration != s->iteration)
        a->used_us = 0;
    a->iteration = s->iteration;
}

static bool is_light(const struct time_account *a) {
    return a->load_us <= LIGHT_LOAD_MAX_US;
}

static void charge(struct time_share *s, struct time_account *a) {
    const int64_t elapsed_us = s->now_us() - a->checked_us;
    a->checked_us += elapsed_us;
    a->used_us += elapsed_us;
    a->load_us = MIN(a->load_us + elapsed_us, LOAD_MAX_US);
    if (!is_light(a))
        return;
    s->light_us += elapsed_us;
    s->contended_until_us = a->checked_us + CONTENTION_US;
}

bool time_share_is_spent(struct time_share *s, struct time_account *a) {
    charge(s, a);
    return a->used_us >= s->slice_us || (s->is_holding && !is_light(a));
}

void time_share_end(struct time_share *s, struct time_account *a) {
    charge(s, a);
}

/* -- iterations ------------------------------------------------------------------------------- */

void time_share_wait(struct time_share *s, struct time_account *a) {
    if (a->is_waiting)
        return;
    a->is_waiting = true;
    TAILQ_INSERT_TAIL(&s->waiting, a, in_waiting);
    s->waiting_count++;
}

void time_share_cancel(struct time_share *s, struct time_account *a) {
    if (!a->is_waiting)
        return;
    a->is_waiting = false;
    TAILQ_REMOVE(&s->waiting, a, in_waiting);
    s->waiting_count--;
}

void time_share_hold(struct time_share *s) {
    s->wants_hold = true;
}

static void begin_iteration(struct time_share *s, int64_t now_us) {
    const bool is_contended = now_us < s->contended_until_us;
    /* If many light clients make the iterations long, a fixed slice would leave almost no time for other work. */
    s->slice_us =
        is_contended ? MIN(MAX(s->light_us, SLICE_SHORT_US), SLICE_LONG_US) : SLICE_LONG_US;
    s->is_holding = s->wants_hold && is_contended && now_us - s->unheld_us < SLICE_HOLD_MAX_US;
    if (!s->is_holding)
        s->unheld_us = now_us;
    s->wants_hold = false;
    s->light_us = 0;
    s->iteration++;
}

bool time_share_advance(struct time_share *s) {
    const int64_t now_us = s->now_us();
    const unsigned waiting_count = s->waiting_count;
    begin_iteration(s, now_us);
    const unsigned count = s->is_holding ? 0 : MIN(waiting_count, SLICES_RESUMED_MAX);
    for (unsigned i = 0; i < count && s->waiting_count > 0; i++) {
        struct time_account *a = TAILQ_FIRST(&s->waiting);
        time_share_cancel(s, a);
        a->load_us = LOAD_MAX_US; /* the wait was no rest */
        a->checked_us = now_us;
        a->resume(a);
    }
    return waiting_count > 0;
}
