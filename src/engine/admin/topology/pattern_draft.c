#include "engine/pattern_draft.h"

#include "base/mem.h"
#include "engine/admin/policy_removals.h"

#include <stdlib.h>

static bool has_same_name(const struct pattern *a, const struct pattern *b) {
    return span_equal(a->image.policy.vhost, b->image.policy.vhost) &&
           span_equal(a->image.policy.name, b->image.policy.name);
}

void pattern_draft_put(struct pattern_draft *d, const struct pattern_policy *p) {
    d->changes = mem_grow(d->changes, (d->count + 1) * sizeof(void *));
    d->changes[d->count++] = pattern_of(&(struct record_pattern){.policy = *p}, 0, 0);
}

/* For queues, a deleted policy equals one that applies only to exchanges. */
void pattern_draft_delete(struct pattern_draft *d, struct span vhost, struct span name) {
    pattern_draft_put(d, &(struct pattern_policy){.vhost = vhost,
                                                  .name = name,
                                                  .applies = APPLIES_EXCHANGES,
                                                  .pattern = span_str("^"),
                                                  .definition = span_str("{}")});
}

void pattern_draft_release(struct pattern_draft *d) {
    for (size_t i = 0; i < d->count; i++)
        pattern_destroy(d->changes[i]);
    free(d->changes);
}

/* The policies after the changes. The caller frees `items`. */
static struct pattern_list patterns_after(const struct topology *t, const struct pattern_draft *d) {
    struct pattern_list all = {.items = mem_alloc((t->pattern_count + d->count) * sizeof(void *))};
    for (; all.count < t->pattern_count; all.count++)
        all.items[all.count] = t->patterns[all.count];
    for (size_t i = 0; i < d->count; i++) {
        uint32_t k = 0;
        while (k < all.count && !has_same_name(all.items[k], d->changes[i]))
            k++;
        all.items[k] = d->changes[i];
        all.count += k == all.count;
    }
    return all;
}

static bool may_affect(struct engine_state *st, const struct pattern_draft *d,
                       const struct queue *q) {
    const struct record_queue image = queue_image(q);
    const struct pattern *current = queue_pattern(st, q);
    for (size_t i = 0; i < d->count; i++)
        if ((current != NULL && has_same_name(current, d->changes[i])) ||
            pattern_covers(st, d->changes[i], image.name, true, queue_image_type(&image)))
            return true;
    return false;
}

void engine_pattern_removals(struct engine *e, int64_t now, const struct pattern_draft *d,
                             removals_found *found, void *ctx) {
    if (d->count == 0)
        return;
    struct engine_state *st = &e->st;
    const struct pattern_list all = patterns_after(&st->topology, d);
    for (uint32_t i = st->oldest_queue; i; i = queue_at(st, i)->newer) {
        const struct queue *q = queue_at(st, i);
        if (q->dropping || q->deleted_at || queue_undead(q) == 0 || !may_affect(st, d, q))
            continue;
        const struct record_queue image = queue_image(q);
        const struct pattern *pattern =
            pattern_among(st, all, image.name, true, queue_image_type(&image));
        if (pattern == queue_pattern(st, q))
            continue;
        const struct policy_removals removals = policy_removals_under(e, now, q, &image, pattern);
        if (policy_removals_total(&removals) > 0)
            found(ctx, image.name, &removals);
    }
    free(all.items);
}
