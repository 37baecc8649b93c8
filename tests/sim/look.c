/* What the engine does not show of a message, but chose: looked up in its memory and its log. */
#include "sim/model_int.h"

#include "engine/redrive/resend.h"
#include "engine/store/read.h"

/* As it was right after the failure. */
static void take_failure(struct engine *e, uint64_t at, size_t bytes, struct looked *ret) {
    struct span meta, data;
    struct record_state r;
    if (log_record_read(e->log, at, bytes, &e->story, &meta, &data) != RECORD_STATE ||
        record_state_get(meta, data, &r) != OK)
        return; /* carried on, when it moved: not known any more */
    ret->has_counts = true;
    ret->retry_count = r.image.retry_count;
    ret->is_alone = r.image.is_alone;
}

bool look_was_delayed(struct engine *e, uint64_t id, uint64_t *ret_home) {
    struct message_view v;
    if (engine_letter(e, id, &v) != OK || !v.is_letter || v.origin.n == 0 ||
        span_equal(v.source, v.origin))
        return false;
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, id));
    struct resend_plan plan;
    resend_plan_init(&plan);
    const struct span home =
        resend_default_destination(e, s, &(struct resend_request){.home = true}, &plan);
    const bool was_delayed = !span_equal(home, v.origin);
    const struct queue *q = queue_by_name(&e->st, home);
    *ret_home = q && q->place != s->queue ? q->number : 0;
    resend_plan_release(&plan);
    return was_delayed;
}

bool look_has_group(struct engine *e, int queue, uint64_t key) {
    const struct queue *q = queue_by_name(&e->st, model_queue_name(queue));
    return q != NULL && group_by_key(&e->st, key, q->place) != NULL;
}

int64_t look_regressed_at(struct engine *e, int queue, uint64_t key) {
    const struct queue *q = queue_by_name(&e->st, model_queue_name(queue));
    const struct group *g = q != NULL ? group_by_key(&e->st, key, q->place) : NULL;
    return g != NULL ? g->image.regressed_at : 0;
}

bool look_is_acknowledged(struct engine *e, int queue, uint64_t key) {
    const struct queue *q = queue_by_name(&e->st, model_queue_name(queue));
    const struct group *g = q != NULL ? group_by_key(&e->st, key, q->place) : NULL;
    return g != NULL && g->image.state == GROUP_ACKNOWLEDGED;
}

struct looked look_inside(struct engine *e, uint64_t id, uint32_t attempt, enum event failure) {
    uint32_t i = slot_find(&e->st, id);
    if (!i)
        return (struct looked){0};
    const struct slot *s = slot_at(&e->st, i);
    const struct extra *x = slot_extra(&e->st, s);
    struct looked l = {.position = x->history,
                       .waits = s->aside,
                       .died_at = x->letter ? slot_letter(&e->st, s)->died_at : 0,
                       .exempt_deliveries = s->untried,
                       .in_company = x->in_company,
                       .is_excused = x->is_excused,
                       .crowd = s->crowd};
    struct record_event ev;
    size_t bytes;
    for (uint64_t at = x->history; at && failure != EVENT_NONE; at = ev.previous) {
        read_event(e, at, &e->story, &ev, &bytes);
        if (ev.event != failure || ev.attempt != attempt)
            continue;
        l.failed_next_at = ev.next_at;
        take_failure(e, at, bytes, &l);
        break;
    }
    return l;
}
