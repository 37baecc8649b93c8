/* The attempt history of a message (engine_history in messages.h). */
#include "engine/inspect/masking.h"
#include "engine/messages.h"
#include "engine/store/find.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/source_records.h"
#include "engine/store/story.h"

#include <sys/param.h>

static struct history_entry entry_of(const struct record_event *ev) {
    return (struct history_entry){
        .event = ev->event,
        .attempt = ev->attempt,
        .at = ev->at,
        .next_at = ev->next_at,
        .worker = ev->worker,
        .worker_version = ev->worker_version,
        .error_class = ev->error_class,
        .error = ev->error,
        .detail = ev->detail,
        .fingerprint = ev->event != EVENT_CLAIMED ? ev->fingerprint : (struct span){0},
    };
}

static bool is_told(uint32_t attempt, uint32_t deliveries) {
    return attempt <= LIMIT_ATTEMPTS_FIRST || attempt + LIMIT_ATTEMPTS_LAST > deliveries;
}

/* About an EVENT_SUCCEEDED. A collected letter truly succeeds only with a worker, which ends its history. */
static bool was_sent_to_broker(struct engine *e, const struct slot *s, bool is_last_line) {
    return !(is_last_line && slot_is_succeeded(s)) && slot_letter(&e->st, s) &&
           letter_is_collected(e, s);
}

/* A line of the chain, which leads back in time. */
struct place {
    uint64_t at;
    bool is_counted;
    enum excuse excuse;
};

struct places {
    struct buf list; /* newest first */
    uint32_t attempts;
};

static struct place *place_at(const struct places *p, size_t i) {
    return (struct place *)(void *)p->list.p + i;
}

static size_t place_count(const struct places *p) {
    return p->list.n / sizeof(struct place);
}

/* The failures between two events that reset retry_count. */
struct series {
    size_t first_place;
    uint32_t unexcused, counted_max;
};

/* Earlier releases recorded no excuses, and neither does a full disk. If more failures lack one than can have counted, it is
 * unknown which of them did. */
static void series_end(const struct series *series, struct places *p) {
    if (series->unexcused <= series->counted_max)
        return;
    for (size_t i = series->first_place; i < place_count(p); i++)
        place_at(p, i)->is_counted = false;
}

/* Stands in for the retry_count that a redrive or a move has reset. */
static uint32_t former_retries_max(const struct engine *e, const struct slot *s) {
    const struct span source_name = slot_source(&e->st, s);
    const struct queue *source = source_name.n > 0 ? queue_by_name(&e->st, source_name) : NULL;
    const uint32_t max = source ? source->effective.base.max_retries : (uint32_t)s->max_retries;
    const uint32_t rules_max =
        rules_bound((source ? source : queue_at(&e->st, s->queue))->rules).retries_max;
    return MAX(max, rules_max);
}

static bool is_failure(enum event event) {
    return event == EVENT_FAILED || event == EVENT_LEASE_EXPIRED;
}

/* True for an error that was reported during an attempt which did not fail, or has not ended. */
static bool is_only_report(const struct slot *s, const struct record_event *line,
                           const struct record_event *next) {
    if (!error_is_attached(line))
        return false;
    if (next->event == EVENT_NONE)
        return s->state == STATE_PROCESSING;
    return next->attempt == line->attempt &&
           (next->event == EVENT_SUCCEEDED || next->event == EVENT_RELEASED);
}

static struct places find_places(struct engine *e, const struct slot *s) {
    struct places p = {.list.max = SIZE_MAX};
    struct series series = {.counted_max = slot_extra(&e->st, s)->retry_count};
    struct record_event line, next = {0}; /* the texts of `next` are not valid */
    uint64_t counted_at = 0;              /* the position of `next`, if it seems to have counted */
    uint32_t newest = UINT32_MAX;
    size_t bytes;
    for (uint64_t at = slot_extra(&e->st, s)->history; at; at = line.previous, next = line) {
        read_event(e, at, &e->story, &line, &bytes);
        if (line.event == EVENT_NONE) { /* an early result: the lines around it stay neighbors */
            next.previous = line.previous;
            line = next;
            continue;
        }
        const bool is_shown = is_told(line.attempt, (uint32_t)s->deliveries);
        const bool precedes_failure =
            is_failure(next.event) && next.attempt > 0 && next.attempt == line.attempt;
        const enum excuse excuse = excuse_of_line(&line);
        const bool excuses_next = excuse != EXCUSE_NONE && precedes_failure && counted_at != 0;
        series.unexcused -= excuses_next;
        if (excuses_next && is_shown)
            *place_at(&p, place_count(&p) - 1) = (struct place){.at = counted_at, .excuse = excuse};
        counted_at = 0;
        if (excuse != EXCUSE_NONE || (precedes_failure && error_is_attached(&line)))
            continue;
        if (line.event == EVENT_REPLAYED || line.event == EVENT_REDRIVEN ||
            line.event == EVENT_DEAD_LETTERED) {
            series_end(&series, &p);
            series = (struct series){place_count(&p), 0, former_retries_max(e, s)};
        }
        const struct place place = {
            .at = at, .is_counted = is_failure(line.event) && !is_only_report(s, &line, &next)};
        series.unexcused += place.is_counted;
        counted_at = place.is_counted ? at : 0;
        if (!is_shown)
            continue;
        buf_add(&p.list, &place, sizeof place);
        p.attempts += line.attempt > 0 && line.attempt != newest;
        newest = line.attempt;
    }
    series_end(&series, &p);
    return p;
}

enum err engine_history(struct engine *e, struct span queue, uint64_t id,
                        void (*f)(void *ctx, const struct history_entry *entry), void *ctx,
                        uint32_t *ret_omitted) {
    uint32_t i;
    enum err r = find_owned(e, queue, id, &i);
    if (r != OK)
        return r;
    const struct slot *s = slot_at(&e->st, i);
    const uint32_t deliveries = (uint32_t)s->deliveries;
    struct places places = find_places(e, s);
    struct masked_history masked = {0};
    for (size_t n = place_count(&places); n > 0; n--) {
        const struct place *place = place_at(&places, n - 1);
        struct record_event ev;
        size_t bytes;
        read_event(e, place->at, &e->story, &ev, &bytes);
        struct history_entry entry = entry_of(&ev);
        mask_history_line(e, s, &masked, &entry);
        entry.is_unconfirmed = ev.event == EVENT_SUCCEEDED && was_sent_to_broker(e, s, n == 1);
        entry.is_counted = place->is_counted;
        entry.excuse = place->excuse;
        f(ctx, &entry);
    }
    if (place_count(&places) == 0 && s->state == STATE_SUCCEEDED) {
        /* At its first attempt: nothing more is kept than the message itself tells. */
        f(ctx, &(struct history_entry){
                   .event = EVENT_SUCCEEDED, .attempt = deliveries, .at = (int64_t)s->updated_at});
        places.attempts = 1;
    }
    reader_release(&masked.reader);
    buf_release(&places.list);
    *ret_omitted = deliveries > places.attempts ? deliveries - places.attempts : 0;
    return OK;
}
