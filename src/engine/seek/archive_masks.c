#include "engine/seek/archive_masks.h"

#include "engine/seek/seek_int.h"
#include "model/mask.h"
#include "model/policy/policy_extensions.h"

static const struct json *mask_of(const struct queue *q) {
    return policy_extension(q->extensions, "mask");
}

static enum err inherit(struct engine *e, int64_t now, const struct queue *archive,
                        const struct queue *subscription) {
    struct buf text = {.max = SIZE_MAX}, others = {.max = SIZE_MAX};
    enum err err = OK;
    buf_add_str(&text, "{\"mask\":"); /* it is the first extension */
    if (mask_merge(mask_of(archive), mask_of(subscription), &text)) {
        struct span rest = policy_extensions_without(archive->extensions, "mask", &others);
        buf_add_byte(&text, ',');
        buf_add(&text, rest.p + 1, rest.n - 1); /* has at least `archive` */
        const struct act act = {.actor = span_str("system"),
                                .reason = span_of(subscription->name, subscription->name_bytes)};
        err = text.n > LIMIT_POLICY_TEXT
                  ? ERR_TOO_LARGE
                  : queue_put_extensions(e, now, archive, buf_span(&text), &act);
    }
    buf_release(&text);
    buf_release(&others);
    return err;
}

static enum err inherit_within(struct engine *e, int64_t now, const struct queue *q,
                               const struct exchange *topic) {
    const bool is_archive = q->effective.archive.is_set;
    enum err err = OK;
    for (uint32_t i = topic->first; i && err == OK; i = binding_at(&e->st, i)->next) {
        const struct binding *b = binding_at(&e->st, i);
        const struct queue *other = b->to_exchange ? NULL : queue_at(&e->st, b->to);
        if (other && other->effective.archive.is_set != is_archive)
            err = is_archive ? inherit(e, now, q, other) : inherit(e, now, other, q);
    }
    return err;
}

enum err archives_inherit_masks(struct engine *e, int64_t now, const struct queue *q,
                                const struct exchange *topic) {
    if (!q->effective.archive.is_set && !mask_of(q))
        return OK;
    if (topic)
        return inherit_within(e, now, q, topic);
    enum err err = OK;
    for (const struct binding *b = NULL; err == OK && (b = queue_next_binding(&e->st, q, b));) {
        if (!topic || topic->place != b->source) {
            topic = exchange_at(&e->st, b->source);
            err = inherit_within(e, now, q, topic);
        }
    }
    return err;
}
