#include "engine/admin/seek/copy.h"

#include "engine/delivery/arrival.h"
#include "engine/delivery/successor.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/copies.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"

#define GONE_ONE_BYTES 64 /* the record that removes one message */

void scan_begin_step(const struct engine *e, struct scan *s) {
    s->budget = engine_budget(e);
    s->count = 0;
    s->bytes = 0;
}

const struct slot *scan_next(struct engine *e, const struct queue *q, struct scan *s) {
    if (s->is_done || s->count >= RECORD_GONE_IDS || s->bytes >= LIMIT_WALK_BYTES)
        return NULL;
    uint64_t id;
    size_t n;
    engine_list(e, span_of(q->name, q->name_bytes),
                &(struct list){.state = -1, .limit = 1, .passed = s->passed}, &id, &n);
    const struct slot *slot = n > 0 ? slot_at(&e->st, slot_find(&e->st, id)) : NULL;
    s->is_done = !slot || slot_arrival(&e->st, slot) > s->fence;
    if (s->is_done || !message_may_read(e, slot, PREFETCH_RECORD, &s->budget))
        return NULL;
    s->passed = slot_arrival(&e->st, slot);
    s->count++;
    s->bytes += slot_content_bytes(slot);
    return slot;
}

int64_t forwarded_at(const struct engine *e, const struct slot *s) {
    const struct letter *l = slot_letter(&e->st, s);
    return l && l->dead_seq && s->state != STATE_DEAD ? l->died_at : 0;
}

size_t copy_frame_bytes(const struct engine *e, const struct slot *s) {
    return slot_record_bytes(s) + TRAIL_MAX * TRAIL_ENTRY_BYTES + STATE_RECORD_BYTES +
           GONE_ONE_BYTES + (forwarded_at(e, s) ? COPY_ROOM : 0);
}

static void make_copy(struct engine *e, int64_t now, const struct slot *s,
                      const struct record_message *old, const struct queue *to,
                      struct record_message *ret) {
    const struct extra *x = slot_extra(&e->st, s);
    bool is_own = s->queue == to->place;
    bool is_scheduled = s->state == STATE_PENDING && s->deliveries == 0 && x->next_at > now;
    const struct message_new m = {.payload = old->payload,
                                  .headers = old->headers,
                                  .key = old->key,
                                  .envelope = old->envelope,
                                  .max_retries = is_own ? (uint8_t)s->max_retries : 0,
                                  .priority = s->priority,
                                  .delay_ms = is_scheduled ? x->next_at - now : 0,
                                  .ttl_ms = successor_ttl_ms(e, SUCCESSOR_SEEK, s, now)};
    message_for(e, to, now, &m, ret);
    ret->image.has_own_max_retries = is_own && s->has_own_max_retries;
    ret->shared_payload = old->shared_payload;
    ret->damaged_at = old->damaged_at;
    ret->provenance = old->provenance; /* with it, the headers may be only in the envelope */
    ret->created_at = old->created_at;
    ret->publish_id = message_publish_id(old);
    ret->is_restored = true;
    if (ret->image.is_ordered)
        ret->image.order_rank = ret->publish_id;
    ret->trail = old->trail;
    if (is_own && idempotency_until(x) > now) {
        ret->idempotency_hash = old->idempotency_hash;
        ret->idempotency_until = idempotency_until(x);
    }
}

int64_t copy_message(struct engine *e, int64_t now, const struct slot *s, const struct queue *to) {
    struct record_message old, copy;
    read_message_to_rewrite(e, s, &e->message, &old);
    make_copy(e, now, s, &old, to, &copy);
    struct predecessor p = predecessor_of(e, SUCCESSOR_SEEK, s, &old, 1);
    message_derive(e, &p, &copy);
    const bool is_replaced = s->queue == to->place;
    queue_at(&e->st, s->queue)->replaced_by_seeks += is_replaced && s->state == STATE_SUCCEEDED;
    log_frame_begin(e->log, copy_frame_bytes(e, s));
    if (is_replaced && old.origin.n > 0)
        successor_append(e, &p, &copy);
    else
        append_message(e, &copy);
    if (is_replaced)
        message_remove_in_frame(e, s, ON_CLEAR);
    log_frame_end(e->log);
    return old.created_at;
}
