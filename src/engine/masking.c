#include "engine/masking.h"

#include "engine/dead_letters/envelopes.h"
#include "engine/state/causes.h"
#include "model/mask.h"
#include "model/policy/policy_extensions.h"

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

void engine_mask(struct engine *e, struct message_view *m) {
    const struct span queues[] = {m->queue, m->origin, m->source};
    const struct span headers = m->headers;
    for (size_t i = 0; i < sizeof queues / sizeof queues[0]; i++) {
        const struct json *mask = mask_of(e, queues[i]);
        if (mask == NULL)
            continue;
        m->is_masked |= rewrite(mask_payload, mask, &m->payload, &e->masked_payload);
        m->is_masked |= rewrite(mask_headers, mask, &m->headers, &e->masked_headers);
    }
    if (m->headers.p != headers.p) { /* the envelope has a typed copy of them */
        struct record_message copy = {.headers = headers, .envelope = m->envelope};
        change_headers(e, &copy, m->headers);
        m->envelope = copy.envelope;
    }
}

bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to) {
    return mask_includes(mask_of(e, to), mask_of(e, from));
}

bool engine_mask_is_in_use(const struct engine *e, const struct queue *q) {
    const struct json *mask = policy_extension(q->extensions, "mask");
    if (mask == NULL)
        return false;
    for (const struct group *g = NULL; (g = group_next_in(&e->st, q, g));) {
        const struct queue *dlq = queue_at(&e->st, g->queue);
        if (!group_is_empty(g) && !mask_includes(policy_extension(dlq->extensions, "mask"), mask))
            return true;
    }
    return false;
}
