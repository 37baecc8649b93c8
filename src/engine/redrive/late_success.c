#include "engine/late_success.h"
#include "engine/letters.h"
#include "engine/messages.h"
#include "engine/store/context.h"
#include "engine/store/read.h"

static bool died_in(struct engine *e, const struct slot *s, const struct queue *q) {
    if (s->queue == q->place)
        return s->state == STATE_DEAD;
    struct record_message m;
    read_message_head(e, s, &e->message, &m);
    return slot_extra(&e->st, s)->reason != REASON_NONE && trail_includes(m.trail, q->number);
}

static bool had_delivery(struct engine *e, const struct slot *s,
                         const struct late_success *success) {
    struct record_event event;
    size_t bytes;
    for (uint64_t at = slot_extra(&e->st, s)->history; at; at = event.previous) {
        read_event(e, at, &e->story, &event, &bytes);
        if (event.event == EVENT_CLAIMED && event.attempt == success->lease)
            return event.at == success->claimed_at;
    }
    return false;
}

enum err engine_late_success(struct engine *e, int64_t now, const struct late_success *success,
                             struct span actor) {
    const struct queue *source = queue_in_use(&e->st, success->queue);
    uint32_t i = slot_find(&e->st, success->id);
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    if (!source || !s || !died_in(e, s, source) || !had_delivery(e, s, success))
        return ERR_NO_MESSAGE;
    const struct queue *q = queue_at(&e->st, s->queue);
    if (goes_with_queue(q, s->state != STATE_DEAD))
        return ERR_NO_MESSAGE;
    struct span queue = span_of(q->name, q->name_bytes);
    if (s->state == STATE_PROCESSING) {
        const struct settle item = {.action = SETTLE_SUCCEED, .id = s->id};
        enum err result, err = engine_settle(e, now, queue, &item, 1, &result);
        return err != OK ? err : result;
    }
    if (!slot_is_letter(s, slot_letter(&e->st, s)))
        return ERR_NO_MESSAGE;
    const struct act act = {
        .actor = actor, .reason = span_str("its worker reported success after the lease expired")};
    return engine_discard(e, now, queue, s->id, DISCARD_OBSOLETE, &act);
}
