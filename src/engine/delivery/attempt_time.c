#include "engine/delivery/attempt_time.h"

#include "base/clock.h"
#include "engine/delivery/guard.h"
#include "engine/delivery/health_notes.h"
#include "engine/messages.h"
#include "engine/store/read.h"
#include "engine/store/story.h"

#include <sys/param.h>

enum {
    RECEIPT_MS = 250,  /* Pub/Sub SDKs extend every lease on receipt, which must not cost a read */
    USUAL_DECAY = 128, /* each success lowers the usual time by this fraction */
    EXAMINED_MAX = 64,
};

int64_t attempt_claimed_at(struct engine *e, const struct slot *s) {
    const int64_t at = read_claim(e, slot_extra(&e->st, s)->history, &e->cause).at;
    return at != 0 ? at : (int64_t)s->updated_at; /* the history may be damaged */
}

static int64_t deadline_of(struct engine *e, const struct slot *s, bool has_grace) {
    const int64_t max_ms =
        effective_lease_total_ms(&queue_at(&e->st, s->queue)->effective, has_grace);
    return max_ms > 0 ? attempt_claimed_at(e, s) + max_ms : TIME_NEVER;
}

int64_t attempt_deadline(struct engine *e, const struct slot *s) {
    return deadline_of(e, s, !s->has_no_grace);
}

bool attempt_has_timed_out(struct engine *e, const struct slot *s) {
    const int64_t lease_until = slot_extra(&e->st, s)->next_at;
    return lease_until == 0 || lease_until >= deadline_of(e, s, false);
}

void attempt_restart(struct engine *e, const struct slot *s, int64_t now) {
    struct story_amendment claim = {.position = slot_extra(&e->st, s)->history};
    size_t bytes;
    if (claim.position == 0 || attempt_deadline(e, s) == TIME_NEVER ||
        !read_event(e, claim.position, &e->cause, &claim.line, &bytes) ||
        claim.line.event != EVENT_CLAIMED)
        return;
    claim.line.next_at += now - claim.line.at;
    claim.line.at = now;
    if (story_amend(e, s, &claim, 0))
        log_frame_end(e->log);
}

int64_t attempt_elapsed_ms(struct engine *e, const struct slot *s, int64_t now) {
    return now - (s->was_extended ? attempt_claimed_at(e, s) : (int64_t)s->updated_at);
}

bool attempt_predates_start(const struct engine *e, const struct slot *s) {
    return (int64_t)s->updated_at <= e->first_tick_at;
}

void attempt_note_extension(struct engine *e, struct slot *s, int64_t now) {
    if (attempt_predates_start(e, s)) {
        struct health_evidence *ev = &guard_of(queue_at(&e->st, s->queue))->health;
        const int64_t at = attempt_claimed_at(e, s);
        ev->delivered_at = MAX(ev->delivered_at, at);
    }
    if (now - (int64_t)s->updated_at >= RECEIPT_MS)
        s->was_extended = true;
}

void attempt_note_success(struct engine *e, const struct slot *s, int64_t now) {
    struct queue *q = queue_at(&e->st, s->queue);
    duration_note(q, now - (int64_t)s->updated_at); /* creates the guard */
    struct guard *g = q->guard;
    const int64_t ms = attempt_elapsed_ms(e, s, now);
    g->usual_attempt_ms = MAX(ms, g->usual_attempt_ms - g->usual_attempt_ms / USUAL_DECAY);
    g->timed_successes++;
}

struct longest_attempt engine_longest_attempt(struct engine *e, int64_t now, struct span queue) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_in_use(st, queue);
    if (!q || !q->guard || q->guard->timed_successes == 0) /* nothing to compare with */
        return (struct longest_attempt){0};
    struct longest_attempt longest = {.usual_ms = q->guard->usual_attempt_ms,
                                      .successes = q->guard->timed_successes};
    uint32_t i = set_first(st, q, SET_PROCESSING);
    for (unsigned n = 0; i && n < EXAMINED_MAX; n++) {
        const struct slot *s = slot_at(st, i);
        int64_t ms = slot_extra(st, s)->is_outbound ? 0 : attempt_elapsed_ms(e, s, now);
        if (ms > longest.elapsed_ms) { /* a task with a countdown runs only from its end */
            const int64_t eta = read_task_eta(e, s, true);
            ms = MIN(ms, now - eta);
        }
        if (ms > longest.elapsed_ms) {
            longest.id = s->id;
            longest.elapsed_ms = ms;
            longest.was_extended = s->was_extended;
        }
        i = set_after(st, q, SET_PROCESSING, slot_line(s), slot_arrival(st, s));
    }
    return longest;
}
