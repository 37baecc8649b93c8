#include "engine/store/context.h"
#include "engine/store/results.h"
#include "engine/uids.h"
#include "model/uid.h"

#include <assert.h>

static enum state outcome_of(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    if (s->state == STATE_DISCARDED)
        return STATE_DISCARDED;
    if (slot_extra(st, s)->is_outbound) /* another broker has it, so Nixie cannot know */
        return STATE_PENDING;
    if (s->state == STATE_DEAD || (l != NULL && l->dead_seq != 0))
        return STATE_DEAD;
    return s->state == STATE_SUCCEEDED ? STATE_SUCCEEDED : STATE_PENDING;
}

/* False if the message is being deleted with its queue. */
static bool read_match(const struct engine_state *st, const struct queue *asked, uint64_t id,
                       struct uid_match *ret) {
    const struct slot *s = slot_at(st, slot_find(st, id));
    const struct queue *stored_in = queue_at(st, s->queue);
    if (stored_in->dropping)
        return false;
    const enum state outcome = outcome_of(st, s);
    *ret = (struct uid_match){.id = id,
                              .stored_in = queue_name(stored_in),
                              .is_owned = stored_in == asked ||
                                          span_equal(slot_source(st, s), queue_name(asked)),
                              .outcome = outcome,
                              .is_waiting = outcome == STATE_PENDING && s->state == STATE_PENDING};
    return true;
}

enum err engine_uid_find(const struct engine *e, struct span queue, struct span uid,
                         struct uid_match *ret) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_by_name(st, queue);
    if (q == NULL)
        return ERR_NO_QUEUE;
    const uint64_t id = uid_newest(st, uid_address(q->number, uid_hash(uid)));
    if (id == 0)
        return ERR_NO_MESSAGE;
    return read_match(st, q, id, ret) ? OK : ERR_NO_MESSAGE;
}

bool engine_uid_find_unfinished(const struct engine *e, struct span queue, struct span uid,
                                struct uid_matches *ret) {
    const struct engine_state *st = &e->st;
    const struct queue *q = queue_by_name(st, queue);
    assert(q != NULL);
    const struct hash128 address = uid_address(q->number, uid_hash(uid));
    size_t scanned = 0;
    ret->count = 0;
    for (uint64_t id = 0; (id = uid_after(st, address, id)) != 0;) {
        if (++scanned > UID_SCANNED_MAX)
            return false;
        struct uid_match match;
        if (!read_match(st, q, id, &match) || match.outcome != STATE_PENDING)
            continue;
        if (ret->count == UID_UNFINISHED_MAX)
            return false;
        ret->items[ret->count++] = match;
    }
    return true;
}

void engine_uid_watch(struct engine *e, struct span queue, struct span uid,
                      struct uid_watch *watch) {
    const struct queue *q = queue_by_name(&e->st, queue);
    assert(q != NULL);
    hash_table_add(&e->st.uids.watches, &watch->link, uid_address(q->number, uid_hash(uid)).lo);
}

void engine_uid_unwatch(struct engine *e, struct uid_watch *watch) {
    hash_table_remove(&e->st.uids.watches, &watch->link);
}

void engine_message_result(struct engine *e, struct message_view *m) {
    const struct slot *s = slot_at(&e->st, slot_find(&e->st, m->id));
    m->result = read_result(e, s, &e->job_result);
    /* A full disk took its history with its payload. Without a uid, nobody expects a result. */
    if (m->is_emptied && s->state == STATE_SUCCEEDED && !m->is_damaged &&
        slot_extra(&e->st, s)->history == 0 && uid_is_indexed(&e->st.uids, m->id))
        m->result.kind = RESULT_LOST;
}
