#include "engine/masking.h"

#include "engine/dead_letters/envelopes.h"
#include "engine/sources/schemas.h"
#include "model/mask.h"
#include "model/metadata/envelope.h"
#include "model/policy/policy_extensions.h"
#include "model/scope.h"

#include <assert.h>

static_assert(MASK_PAYLOAD_BYTES <= LIMIT_PAYLOAD_AT_ONCE, "an unread payload is never parsed");

static const struct json *mask_of(const struct engine *e, struct span queue) {
    const struct queue *q = queue.n > 0 ? queue_by_name(&e->st, queue) : NULL;
    return q ? policy_extension(q->extensions, "mask") : NULL;
}

/* Replaces `text`, which may point into `storage`. True if the mask hid anything. */
static bool rewrite(bool (*apply)(const struct json *, struct span, struct buf *),
                    const struct json *mask, struct span *text, struct buf *storage) {
    struct buf masked;
    buf_init(&masked, SIZE_MAX);
    if (!apply(mask, *text, &masked)) {
        buf_release(&masked);
        return false;
    }
    buf_release(storage);
    *storage = masked;
    *text = buf_span(storage);
    return true;
}

static bool mask_named(const struct json *mask, struct span json, struct buf *out) {
    return mask_decoded(mask, json, false, out);
}

static bool mask_numbered(const struct json *mask, struct span json, struct buf *out) {
    return mask_decoded(mask, json, true, out);
}

/* Encoded bytes are hidden whole, even if they happen to be valid JSON. */
static bool hide_payload(struct engine *e, const struct json *mask, struct message_view *m) {
    if (!mask_covers_payload(mask))
        return false;
    if (m->decoded == NULL)
        engine_decode(e, m);
    if (m->decoded == NULL)
        return rewrite(mask_payload, mask, &m->payload, &e->masked_payload);
    m->payload = span_str(MASK_PLACEHOLDER);
    if (!m->decoded->is_error)
        (void)rewrite(m->decoded->format == PAYLOAD_PROTOBUF ? mask_numbered : mask_named, mask,
                      &m->decoded->text, &e->masked_payload);
    return true;
}

bool mask_queues_each(const struct engine *e, const struct message_view *m,
                      bool (*f)(void *ctx, struct span queue), void *ctx) {
    if (!f(ctx, m->queue) || !f(ctx, m->origin) || !f(ctx, m->source))
        return false;
    if (m->origin.n == 0)
        return true;
    if (!f(ctx, m->first_origin))
        return false;
    for (size_t i = 0; trail_queue(m->trail, i) != 0; i++) {
        const struct queue *q = queue_by_number(&e->st, trail_queue(m->trail, i));
        if (q != NULL && !f(ctx, span_of(q->name, q->name_bytes)))
            return false;
    }
    /* Unlike the trail, x-death also identifies deleted queues. */
    struct envelope v;
    if (envelope_unpack(m->envelope, &v) != OK)
        return true;
    struct span vhost, name;
    scope_split(m->origin, &vhost, &name);
    struct buf scoped;
    buf_init(&scoped, SIZE_MAX);
    bool is_complete = true;
    for (unsigned i = 0; is_complete && i < v.death_count; i++)
        if (!span_equal(v.deaths[i].queue, name) && scope_name(vhost, v.deaths[i].queue, &scoped))
            is_complete = f(ctx, buf_span(&scoped));
    buf_release(&scoped);
    return is_complete;
}

struct masking {
    struct engine *engine;
    struct message_view *message;
};

static bool apply_mask_of(void *ctx, struct span queue) {
    struct engine *e = ((struct masking *)ctx)->engine;
    struct message_view *m = ((struct masking *)ctx)->message;
    const struct json *mask = mask_of(e, queue);
    if (mask != NULL) {
        m->is_masked |= hide_payload(e, mask, m);
        m->is_masked |= rewrite(mask_headers, mask, &m->headers, &e->masked_headers);
    }
    return true;
}

void engine_mask(struct engine *e, struct message_view *m) {
    const struct span headers = m->headers;
    (void)mask_queues_each(e, m, apply_mask_of, &(struct masking){e, m});
    if (m->headers.p != headers.p) { /* the envelope has a typed copy of them */
        struct record_message copy = {.headers = headers, .envelope = m->envelope};
        change_headers(e, &copy, m->headers);
        m->envelope = copy.envelope;
    }
}

struct mask_search {
    const struct engine *engine;
    bool includes_headers;
};

static bool has_no_mask(void *ctx, struct span queue) {
    const struct mask_search *search = ctx;
    const struct json *mask = mask_of(search->engine, queue);
    return mask == NULL ||
           (search->includes_headers ? json_count(mask) == 0 : !mask_covers_payload(mask));
}

bool engine_has_mask(const struct engine *e, const struct message_view *m, bool includes_headers) {
    return !mask_queues_each(e, m, has_no_mask, &(struct mask_search){e, includes_headers});
}

bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to) {
    return mask_includes(mask_of(e, to), mask_of(e, from));
}

bool mask_tombstone(const struct engine *e, const struct queue *q, struct buf *storage,
                    struct record_queue *ret) {
    const struct json *mask = policy_extension(q->extensions, "mask");
    if (mask == NULL)
        return false;
    buf_add(storage, q->name, q->name_bytes);
    buf_add_str(storage, "{\"mask\":");
    json_dump(mask, storage);
    buf_add_byte(storage, '}');
    const struct policy_texts texts = {
        .extensions = span_of(storage->p + q->name_bytes, storage->n - q->name_bytes)};
    *ret = new_queue(e, q->created_at, span_of(storage->p, q->name_bytes), NULL, &texts);
    ret->deleted_at = q->created_at;
    return true;
}

bool queue_is_tombstone(const struct queue *q) {
    return q->deleted_at && queue_dead(q) + q->count[STATE_DISCARDED] == 0 &&
           policy_extension(q->extensions, "mask") != NULL;
}
