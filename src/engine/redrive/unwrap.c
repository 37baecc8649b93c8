#include "engine/redrive/unwrap.h"

#include "engine/publish/parked_origin.h"
#include "engine/store/envelopes.h"
#include "engine/store/letter_source.h"
#include "engine/store/read.h"
#include "engine/store/shared_payloads.h"
#include "model/dialect/mapping.h"
#include "model/scope.h"

#include <assert.h>

/* A rejection without a delivery took place in a framework. This identifies the letter after an import or a further move. */
static bool was_republished(const struct engine *e, const struct slot *s) {
    const struct extra *x = slot_extra(&e->st, s);
    const bool was_collected = x->destination != 0;
    return x->reason == REASON_REJECTED && s->deliveries == 0 && !was_collected;
}

static bool leaves_error_queue(const struct engine *e, const struct slot *s,
                               const struct queue *to) {
    const bool is_in_error_queue = queue_at(&e->st, s->queue)->effective.is_error_queue;
    if (to != NULL)
        return is_in_error_queue || was_republished(e, s);
    /* The consumers of an error queue or another dead-letter queue expect the failure headers. */
    return !is_in_error_queue && was_republished(e, s) && slot_source(&e->st, s).n == 0;
}

/* A move task or an expiry has made a waiting message a letter. Its queue may be an error queue without the setting. */
static bool was_waiting(const struct engine *e, const struct slot *s) {
    const struct extra *x = slot_extra(&e->st, s);
    return (x->reason == REASON_MANUAL || x->reason == REASON_EXPIRED) && x->destination == 0 &&
           slot_source(&e->st, s).n == 0;
}

bool error_queue_may_restore(const struct engine *e, const struct slot *s, const struct queue *to) {
    return leaves_error_queue(e, s, to) || (to != NULL && was_waiting(e, s));
}

bool letter_was_parked(const struct engine *e, const struct slot *s) {
    return was_republished(e, s) ||
           (queue_at(&e->st, s->queue)->effective.is_error_queue && letter_is_moved(e, s) &&
            slot_extra(&e->st, s)->reason == REASON_REJECTED &&
            slot_letter(&e->st, s)->deliveries_before == 0);
}

bool error_queue_may_have_copy(struct engine *e, const struct slot *s) {
    if (slot_extra(&e->st, s)->reason != REASON_REJECTED || was_republished(e, s))
        return false;
    struct record_message m;
    read_message(e, s, &e->message, &m);
    struct republished r;
    error_queue_read(queue_at(&e->st, s->queue), &m, &r);
    const bool is_symfony = r.is_symfony;
    republished_release(&r);
    return is_symfony;
}

/* The consumer sees the original exchange and routing key if they lead to `to`. Otherwise the message is addressed to the queue by
 * name. Either way, its next failure names the right origin. */
static void restore_address(struct engine *e, const struct queue *from, const struct queue *to,
                            const struct republished *r, struct envelope *v) {
    const bool has_route = error_queue_routes_to(e, from, r, to);
    struct span vhost;
    scope_split(span_of(to->name, to->name_bytes), &vhost, &v->keys[0]);
    if (has_route)
        v->keys[0] = r->routing_key;
    v->exchange = has_route ? r->exchange : (struct span){0};
    v->key_count = 1;
    v->bcc_count = 0;
}

static void restore_envelope(struct engine *e, const struct queue *from, const struct queue *to,
                             const struct republished *r, struct span wrapped_properties,
                             struct record_message *m) {
    struct envelope v;
    enum err err = envelope_unpack(m->envelope, &v);
    assert(err == OK);
    if (v.key_count > 0 || r->exchange.n > 0)
        restore_address(e, from, to, r, &v);
    change_envelope(e, m, &v);
    if (wrapped_properties.n > 0)
        change_properties(e, m, wrapped_properties);
}

/* Without a framework's headers, only x-death can tell how the message was addressed to `to`. */
static void restore_parked_address(struct engine *e, const struct queue *to, struct republished *r,
                                   struct record_message *m) {
    struct span vhost, name, exchange = {0};
    scope_split(span_of(to->name, to->name_bytes), &vhost, &name);
    struct envelope v;
    republished_read_deaths(r, &v);
    struct span key = name;
    for (const struct death *d = v.deaths; d < v.deaths + v.death_count; d++) {
        if (span_equal(d->queue, name) && d->key_count > 0) {
            exchange = d->exchange;
            key = d->keys[0];
        }
    }
    if (envelope_unpack(m->envelope, &v) != OK || (v.key_count == 0 && exchange.n == 0))
        return;
    v.exchange = exchange;
    v.expiration = (struct span){0};
    v.keys[0] = key;
    v.key_count = 1;
    v.bcc_count = 0;
    change_envelope(e, m, &v);
}

bool error_queue_restore(struct engine *e, const struct slot *s, const struct queue *to,
                         uint16_t redrive_count, struct record_message *m) {
    if (!error_queue_may_restore(e, s, to) || m->damaged_at != 0 || m->provenance.n > 0)
        return false;
    const struct queue *from = queue_at(&e->st, s->queue);
    struct republished r;
    error_queue_read(from, m, &r);
    const bool has_failure_state = r.is_failure || (r.has_mapping && letter_was_parked(e, s));
    const bool is_failure =
        has_failure_state && (leaves_error_queue(e, s, to) || (r.is_symfony && r.queue.n > 0));
    const bool has_framework = is_failure && republished_has_framework(&r);
    if (!has_framework && to != NULL && letter_was_parked(e, s))
        restore_parked_address(e, to, &r, m);
    if (is_failure) {
        const struct redrive_mark mark = {m->id, redrive_count, m->created_at};
        const struct dialect_message original = republished_restore(&r, mark);
        const bool has_new_payload = !span_equal(original.value, m->payload);
        buf_clear(&e->restored);
        buf_add_span(&e->restored, original.headers);
        if (has_new_payload)
            buf_add_span(&e->restored, original.value);
        if (has_framework)
            restore_envelope(e, from, to != NULL ? to : from, &r, original.properties, m);
        change_headers(e, m, span_of(e->restored.p, original.headers.n));
        if (has_new_payload)
            change_payload(e, m, span_of(e->restored.p + original.headers.n, original.value.n));
    }
    republished_release(&r);
    return is_failure;
}

const char *letter_unwrap_refusal(struct engine *e, const struct slot *s, const struct queue *to,
                                  const struct span *new_payload) {
    if (to == NULL && slot_source(&e->st, s).n > 0)
        to = queue_by_name(&e->st, slot_source(&e->st, s));
    if (!error_queue_may_restore(e, s, to))
        return NULL;
    const struct dialect_mapping mapping =
        dialect_mapping_read(queue_error_mapping(queue_at(&e->st, s->queue)));
    if (new_payload != NULL)
        return dialect_unwrap_refusal(&mapping, *new_payload);
    struct buf memory = {.max = SIZE_MAX};
    struct record_message m = {0};
    if (mapping.is_base64 || s->payload_bytes <= DIALECT_PREFIX_BYTES ||
        dialect_may_wrap(read_payload_prefix(e, s, DIALECT_PREFIX_BYTES, &memory)))
        read_message(e, s, &memory, &m);
    const char *refusal = dialect_unwrap_refusal(&mapping, m.payload);
    buf_release(&memory);
    return refusal;
}
