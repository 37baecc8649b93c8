#include "health/objectives.h"

#include <string.h>
#include <sys/param.h>

enum {
    MINUTE_MS = 60 * 1000,
    EXCESS_FAILING_LETTERS = 10,
    EXCESS_LETTERS_MAX = 20,
    CREDIT_STEP_LETTERS = 5
};

uint64_t beyond_dead_share(const struct objectives *o, uint64_t failing, uint64_t succeeded) {
    if (!objective_replaces_rules(o, OBJECTIVE_DEAD_SHARE))
        return failing;
    const uint64_t allowed = (uint64_t)(o->dead_share * (double)(failing + succeeded));
    return failing - MIN(failing, allowed);
}

/* -- the time to finish ------------------------------------------------------------------------ */

static int64_t age_in(const struct oldest_due *d, enum due_stage stage, int64_t now) {
    return d->at[stage] != 0 ? MAX(now - d->at[stage], 0) : 0;
}

static enum due_stage oldest_stage(const struct oldest_due *d, int64_t now) {
    enum due_stage oldest = DUE_READY;
    for (enum due_stage stage = DUE_READY; stage <= DUE_RETRYING; stage++)
        if (age_in(d, stage, now) >= age_in(d, oldest, now))
            oldest = stage;
    return oldest;
}

int64_t oldest_due_age_ms(const struct oldest_due *d, int64_t now) {
    return age_in(d, oldest_stage(d, now), now);
}

/* In a backlog, the oldest messages are running, but have spent most of their time ready. */
enum due_stage oldest_due_stage(const struct oldest_due *d, int64_t now) {
    const enum due_stage oldest = oldest_stage(d, now);
    return 2 * age_in(d, DUE_READY, now) > age_in(d, oldest, now) ? DUE_READY : oldest;
}

int64_t finish_late_since(int64_t finish_ms, int64_t age_ms, int64_t late_since, int64_t now) {
    if (finish_ms == 0 || age_ms <= finish_ms / 2)
        return 0;
    if (late_since != 0)
        return MIN(late_since, now);
    return age_ms >= finish_ms ? now - (age_ms - finish_ms) : 0;
}

/* -- the excess of deaths ---------------------------------------------------------------------- */

struct death_limit death_limit_of(const struct objectives *o, bool lacks_successes) {
    if (o->has_dead_per_hour && (lacks_successes || !o->has_dead_share))
        return (struct death_limit){.is_set = true, .is_hourly = true, .allowed = o->dead_per_hour};
    if (lacks_successes && o->dead_share > 0)
        return (struct death_limit){
            .is_set = true, .is_hourly = true, .allowed = DEAD_PER_HOUR_DEFAULT};
    return (struct death_limit){.is_set = o->has_dead_share, .allowed = o->dead_share};
}

int64_t death_limit_allows(struct death_limit limit, uint64_t finished, int64_t minutes) {
    const double letters =
        limit.allowed * (limit.is_hourly ? (double)minutes / 60 : (double)finished);
    return (int64_t)(MIN(letters, UINT32_MAX) * EXCESS_PER_LETTER + 0.5);
}

int64_t death_limit_tolerance(struct death_limit limit) {
    return limit.allowed > 0 ? EXCESS_FAILING_LETTERS * EXCESS_PER_LETTER : 0;
}

int64_t excess_floor(struct death_limit limit, uint64_t retrying) {
    return death_limit_is_share(limit) ? -(int64_t)MIN(retrying, INT32_MAX) * EXCESS_PER_LETTER : 0;
}

struct finish_counts excess_floor_counts(struct death_limit limit, int64_t floor) {
    const double letters = (double)-floor / EXCESS_PER_LETTER;
    return (struct finish_counts){.finished =
                                      floor < 0 ? (uint64_t)(letters / limit.allowed + 0.5) : 0};
}

int64_t excess_after(int64_t amount, uint64_t died, int64_t allowed, int64_t floor) {
    amount += (int64_t)died * EXCESS_PER_LETTER - allowed;
    return MIN(MAX(amount, floor), EXCESS_LETTERS_MAX * EXCESS_PER_LETTER);
}

uint64_t excess_credit_to_store(int64_t amount) {
    return (uint64_t)(MAX(-amount, 0) / (CREDIT_STEP_LETTERS * EXCESS_PER_LETTER));
}

uint64_t excess_in_letters(int64_t amount) {
    return (uint64_t)((amount + EXCESS_PER_LETTER - 1) / EXCESS_PER_LETTER);
}

int64_t excess_projected(const struct death_excess *x, double share) {
    const struct death_limit limit = {.is_set = true, .allowed = share};
    return excess_after(x->amount, x->minute.died, death_limit_allows(limit, x->minute.finished, 1),
                        0);
}

static void set_amount(struct death_excess *x, struct death_limit limit, int64_t amount,
                       int64_t floor) {
    x->amount = amount;
    if (amount <= 0)
        x->failing_since = 0;
    if (amount <= floor) {
        x->began_at = 0;
        x->total = excess_floor_counts(limit, floor);
    }
}

static void complete_minute(struct death_excess *x, double share, uint64_t retrying, int64_t now) {
    const struct death_limit limit = {.is_set = true, .allowed = share};
    const int64_t floor = excess_floor(limit, retrying);
    const int64_t allowed = death_limit_allows(limit, x->minute.finished, 1);
    x->total.finished += x->minute.finished;
    x->total.died += x->minute.died;
    set_amount(x, limit, excess_after(x->amount, x->minute.died, allowed, floor), floor);
    if (x->failing_since == 0 && x->amount > EXCESS_FAILING_LETTERS * EXCESS_PER_LETTER)
        x->failing_since = x->minute_end;
    x->minute = (struct finish_counts){0};
    x->minute_end = now - now % MINUTE_MS + MINUTE_MS;
    /* The clock may have been set back. */
    x->failing_since = MIN(x->failing_since, now);
    x->died_at = MIN(x->died_at, now);
    x->began_at = MIN(x->began_at, now);
}

void excess_advance(struct death_excess *x, double share, uint64_t retrying, int64_t now) {
    if (now >= x->minute_end || now < x->minute_end - MINUTE_MS)
        complete_minute(x, share, retrying, now);
}

void excess_note_finish(struct death_excess *x, int64_t now, uint64_t count, bool is_death) {
    x->minute.finished += count;
    if (is_death) {
        x->minute.died++;
        x->died_at = now;
        if (x->began_at == 0)
            x->began_at = now;
    }
}

/* The current minute comes first: its deaths are not capped yet, and would otherwise reopen a verdict that has just ended. */
void excess_note_resolved(struct death_excess *x) {
    if (x->minute.died > 0)
        x->minute.died--;
    else if (x->amount > 0)
        set_amount(x, (struct death_limit){0}, MAX(x->amount - EXCESS_PER_LETTER, 0), 0);
}

/* -- the share of the last hour ---------------------------------------------------------------- */

/* The number of buckets that have left the window. */
static size_t expired_buckets(const struct finish_window *w, int64_t now) {
    if (now < w->newest_at)
        return FINISH_BUCKETS;
    return (size_t)MIN((now - w->newest_at) / FINISH_BUCKET_MS, FINISH_BUCKETS);
}

static void advance_window(struct finish_window *w, int64_t now) {
    const size_t expired = expired_buckets(w, now);
    memmove(w->buckets + expired, w->buckets, (FINISH_BUCKETS - expired) * sizeof *w->buckets);
    memset(w->buckets, 0, expired * sizeof *w->buckets);
    w->newest_at = now - now % FINISH_BUCKET_MS;
}

void finish_window_add(struct finish_window *w, int64_t now, bool is_death) {
    if ((uint64_t)(now - w->newest_at) >= FINISH_BUCKET_MS)
        advance_window(w, now);
    w->buckets[0].finished++;
    w->buckets[0].died += is_death;
}

struct finish_counts finish_window_sum(const struct finish_window *w, int64_t now) {
    struct finish_counts sum = {0};
    const size_t count = FINISH_BUCKETS - expired_buckets(w, now);
    for (size_t i = 0; i < count; i++) {
        sum.finished += w->buckets[i].finished;
        sum.died += w->buckets[i].died;
    }
    return sum;
}
