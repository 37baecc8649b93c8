#include "engine/redrive/sources/return_time.h"

#include "engine/redrive/sources/outbound.h"
#include "engine/return_time.h"
#include "engine/store/source_records.h"
#include "model/dialect/table.h"

#include <sys/param.h>

enum {
    DEATH_MAX_MS =
        90000, /* its wait stays below two minutes; a longer time to die is attributed to a backlog */
    LATE_MAX_MS = 60 * 60000, /* a later return is attributed to a rewound consumer */
    LATE_KEPT_MS = 24 * 60 * 60000,
    CLOSINGS_MAX = 256,
};

/* -- the time to die (T1) ---------------------------------------------------------------------- */

/* A record without a time of death gets the time of its collection, which is accurate only while the source keeps up. */
static bool has_time_of_death(const struct engine *e, const struct slot *s, int64_t died_at) {
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct source_entry *source = source_definition(e, span_of(q->name, q->name_bytes));
    return died_at != (int64_t)s->updated_at ||
           (source && died_at > MAX(source->behind_at, e->back_at));
}

void death_times_add(struct death_times *times, const struct engine *e, const struct slot *s,
                     const struct source_origin *origin, int64_t died_at) {
    const enum reason reason = (enum reason)slot_extra(&e->st, s)->reason;
    const bool was_retried = reason == REASON_MAX_RETRIES || reason == REASON_REJECTED;
    const int64_t ms = MAX(died_at - MAX(origin->timestamp, 0), 1);
    /* Outside a log, a letter of a backlog may be dated by the time at which it was sent. */
    const bool is_dated_by_sending = died_at == origin->timestamp && origin->read_offset < 0;
    if (!was_retried || ms > DEATH_MAX_MS || is_dated_by_sending ||
        !has_time_of_death(e, s, died_at) || dialect_is_proof_final(origin->dialect))
        return;
    int32_t *shortest = &times->shortest_ms[slot_letter(&e->st, s)->group % DEATH_TIME_CAUSES];
    if (*shortest == 0 || ms < *shortest)
        *shortest = (int32_t)ms;
}

int64_t death_times_estimate_ms(const struct death_times *times) {
    int64_t longest = 0;
    for (size_t i = 0; i < DEATH_TIME_CAUSES; i++)
        longest = MAX(longest, times->shortest_ms[i]);
    return longest > 0 ? longest : -1;
}

/* -- late returns (T2) ------------------------------------------------------------------------- */

/* A kept copy has only the time of its closing. This gives the time at which it was taken. */
struct closing {
    uint64_t cohort, topic;
    int64_t from, until, taken_at;
};

void late_returns_note_closing(struct job *j, const struct cohort *c, int64_t now,
                               int64_t clock_ms) {
    struct buf *list = &j->sending.closings;
    struct closing *all = (void *)list->p;
    const size_t count = list->n / sizeof *all;
    if (c->taken_at == 0)
        return;
    if (count > 0 && all[count - 1].cohort == c->id) {
        all[count - 1].until = now;
        return;
    }
    if (count == CLOSINGS_MAX) {
        list->n -= sizeof *all;
        memmove(all, all + 1, list->n);
    }
    const struct closing added = {c->id, c->topic, now, now, now - (clock_ms - c->taken_at)};
    list->max = SIZE_MAX;
    buf_add(list, &added, sizeof added);
}

static const struct closing *find_closing(const struct job *j, uint64_t topic, int64_t closed_at) {
    const struct closing *all = (const void *)j->sending.closings.p;
    for (size_t i = 0; i < j->sending.closings.n / sizeof *all; i++)
        if (all[i].topic == topic && closed_at >= all[i].from && closed_at <= all[i].until)
            return &all[i];
    return NULL;
}

/* The topic's entry, or else the oldest one. */
static struct late_return *entry_for(struct source_entry *source, uint64_t topic) {
    struct late_return *oldest = source->late;
    for (struct late_return *r = source->late; r < source->late + LATE_RETURN_TOPICS; r++) {
        if (r->topic == topic)
            return r;
        if (r->at < oldest->at)
            oldest = r;
    }
    return oldest;
}

void late_returns_add(struct engine *e, const struct slot *kept, int64_t now, int64_t died_at) {
    const struct job *j = job_by_number(&e->st, slot_letter(&e->st, kept)->job);
    struct source_entry *source = j ? source_definition(e, j->image.queue_name) : NULL;
    if (source == NULL || (died_at == 0 && source->coverage == COVERAGE_BEHIND))
        return;
    const uint64_t topic = hash64(outbound_route(e, kept, j->image.to_name, false).topic, 0);
    const struct closing *closing = find_closing(j, topic, (int64_t)kept->updated_at);
    const int64_t returned_at = died_at > 0 ? MIN(died_at, now) : now;
    const int64_t ms = closing ? returned_at - closing->taken_at : 0;
    if (ms <= 0 || ms > LATE_MAX_MS)
        return;
    struct late_return *r = entry_for(source, topic);
    *r = (struct late_return){topic, MAX(ms, r->topic == topic ? r->ms : 0), now};
}

void late_returns_expire(struct engine *e, struct span source, int64_t now) {
    struct source_entry *entry = source_definition(e, source);
    for (size_t i = 0; entry && i < LATE_RETURN_TOPICS; i++)
        if (now - entry->late[i].at > LATE_KEPT_MS)
            entry->late[i] = (struct late_return){0};
}

static int64_t late_ms(const struct engine *e, struct span source, uint64_t topic) {
    struct source_entry *entry = source_definition(e, source);
    const struct late_return *r = entry ? entry_for(entry, topic) : NULL;
    return r && r->topic == topic ? r->ms : 0;
}

int64_t engine_late_return_ms(const struct engine *e, struct span source, struct span topic) {
    return late_ms(e, source, hash64(topic, 0));
}

int64_t late_returns_wait_ms(const struct engine *e, struct span source, uint64_t topic) {
    const int64_t ms = late_ms(e, source, topic);
    return ms > 0 ? return_wait_ms(ms) : 0;
}
