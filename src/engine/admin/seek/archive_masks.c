#include "engine/admin/seek/archive_masks.h"

#include "base/mem.h"
#include "engine/admin/queues.h"
#include "engine/admin/seek/archive.h"
#include "engine/store/context.h"
#include "model/content/mask.h"
#include "model/policy/policy_extensions.h"

#include <stdlib.h>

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

/* A list of exchanges without repetitions. */
struct exchanges {
    uint32_t *places;
    bool *is_listed; /* by place */
    size_t count;
};

static void exchanges_init(struct exchanges *list, const struct engine_state *st) {
    const size_t size = (size_t)st->topology.exchange_count + 1;
    *list = (struct exchanges){.places = mem_alloc(size * sizeof *list->places),
                               .is_listed = mem_alloc(size * sizeof *list->is_listed)};
}

static void exchanges_add(struct exchanges *list, uint32_t place) {
    if (!list->is_listed[place])
        list->places[list->count++] = place;
    list->is_listed[place] = true;
}

/* Adds the exchanges that can route the same message as a listed one: all above them, and all below those. */
static void exchanges_add_related(struct exchanges *list, const struct engine_state *st) {
    for (size_t i = 0; i < list->count; i++) {
        const uint64_t number = exchange_at(st, list->places[i])->number;
        for (uint32_t at = binding_to(st, number, true); at;) {
            const struct binding *b = binding_at(st, at);
            if (b->to_exchange && b->destination == number)
                exchanges_add(list, b->source);
            at = b->next_by_destination;
        }
    }
    for (size_t i = 0; i < list->count; i++)
        for (uint32_t at = exchange_at(st, list->places[i])->first; at;
             at = binding_at(st, at)->next)
            if (binding_at(st, at)->to_exchange)
                exchanges_add(list, binding_at(st, at)->to);
}

/* Pairs `q` with each queue that is bound to a related exchange. Without `q`, updates all archives among those.
 * Releases the list. */
static enum err inherit_within(struct engine *e, int64_t now, const struct queue *q,
                               struct exchanges *list) {
    const bool is_archive = q && q->effective.archive.is_set;
    enum err err = OK;
    exchanges_add_related(list, &e->st);
    for (size_t i = 0; i < list->count; i++) {
        const struct exchange *x = exchange_at(&e->st, list->places[i]);
        for (uint32_t at = x->first; at && err == OK; at = binding_at(&e->st, at)->next) {
            const struct binding *b = binding_at(&e->st, at);
            const struct queue *other = b->to_exchange ? NULL : queue_at(&e->st, b->to);
            if (!other || other->effective.archive.is_set == is_archive)
                continue;
            if (!q)
                err = archives_inherit_masks(e, now, other, x);
            else
                err = is_archive ? inherit(e, now, q, other) : inherit(e, now, other, q);
        }
    }
    free(list->places);
    free(list->is_listed);
    return err;
}

enum err archives_inherit_masks(struct engine *e, int64_t now, const struct queue *q,
                                const struct exchange *topic) {
    if (!e->st.topology.has_had_archives || (q && !q->effective.archive.is_set && !mask_of(q)))
        return OK;
    struct exchanges list;
    exchanges_init(&list, &e->st);
    if (topic)
        exchanges_add(&list, topic->place);
    for (const struct binding *b = NULL; !topic && q && (b = queue_next_binding(&e->st, q, b));)
        exchanges_add(&list, b->source);
    return inherit_within(e, now, q, &list);
}
