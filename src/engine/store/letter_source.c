#include "engine/store/letter_source.h"

#include "engine/store/audit.h"
#include "engine/store/find.h"
#include "engine/store/transition.h"

static struct span stored_in(const struct engine *e, const struct slot *s) {
    const struct queue *q = queue_at(&e->st, s->queue);
    return span_of(q->name, q->name_bytes);
}

struct span letter_owner(const struct engine *e, const struct slot *s) {
    struct span source = slot_source(&e->st, s);
    return source.n > 0 && !failure_is_shared(&e->st, s) ? source : stored_in(e, s);
}

bool letter_keeps_cause(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return l && l->group && slot_phase(&e->st, s) == PHASE_IN_DLQ && !failure_is_shared(&e->st, s);
}

bool letter_is_moved(const struct engine *e, const struct slot *s) {
    return (s->state != STATE_DEAD && !slot_extra(&e->st, s)->is_outbound) ||
           slot_extra(&e->st, s)->is_retry;
}

enum err find_owned(const struct engine *e, struct span queue, uint64_t id, uint32_t *ret_slot) {
    enum err err = find_message(e, queue, id, ret_slot);
    uint32_t i = err == ERR_NO_MESSAGE ? slot_find(&e->st, id) : 0;
    const struct slot *s = i ? slot_at(&e->st, i) : NULL;
    if (!s || queue_at(&e->st, s->queue)->dropping || !span_equal(slot_source(&e->st, s), queue))
        return err;
    *ret_slot = i;
    return OK;
}

struct audit_entry letter_entry(const struct engine *e, struct span queue, const struct slot *s,
                                int64_t now, enum audit_action action, const struct act *who,
                                const char *result) {
    struct audit_entry entry =
        entry_about(queue_by_name(&e->st, queue), now, action, s->id, who, result);
    struct span source = slot_source(&e->st, s);
    entry.scope = span_equal(source, queue) ? stored_in(e, s) : source;
    return entry;
}

void letter_supersede(const struct engine *e, struct record_state *r, enum trigger trigger,
                      uint64_t copy_id) {
    struct message_image *image = &r->image;
    const bool was_dead = image->state == STATE_DEAD;
    message_transition(e, r, trigger);
    image->letter.edited_to = copy_id;
    if (was_dead)
        return;
    image->is_retry = true; /* for letter_is_moved */
    image->is_alone = false;
    image->next_at = 0;
}

void source_save(const struct queue *q, struct record_message *m) {
    m->source = (struct source_image){
        .queue = q->number,
        .ttl_ms = m->ttl_ms,
        .order_key = m->image.order_key,
        .order_rank = m->image.order_rank,
        .max_retries = m->image.max_retries,
        .has_own_max_retries = m->image.has_own_max_retries,
        .priority = m->image.priority,
    };
}

struct source_image source_settings(const struct engine *e, const struct slot *s,
                                    const struct queue *to, const struct record_message *m) {
    struct source_image current = {.ttl_ms = m->ttl_ms,
                                   .max_retries = m->image.max_retries,
                                   .has_own_max_retries = m->image.has_own_max_retries,
                                   .priority = m->image.priority};
    if (!letter_is_moved(e, s) && slot_source(&e->st, s).n == 0)
        return current;
    if (m->source.queue)
        return m->source;
    current.ttl_ms = to->effective.base.ttl_ms; /* moved in an older record format */
    current.max_retries = to->effective.base.max_retries;
    current.has_own_max_retries = false;
    return current;
}

uint32_t last_attempt(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    const bool is_moved = l != NULL && l->dead_seq != 0 && slot_source(&e->st, s).n > 0;
    return is_moved ? l->deliveries_before : (uint32_t)s->deliveries;
}
