#include "engine/admin/verify/verify_topology.h"

#include "engine/admin/verify/verify.h"
#include "engine/admin/verify/verify_letters.h"

#include <string.h>

uint64_t topology_live_bytes(const struct engine *e) {
    const struct topology *t = &e->st.topology;
    uint64_t bytes = t->keys.by_hash.count * topic_key_bytes();
    for (uint32_t i = 1; i <= t->exchange_count; i++)
        bytes += t->exchanges[i] ? t->exchanges[i]->image_bytes : 0;
    for (uint32_t i = 1; i <= t->binding_count; i++)
        bytes += t->bindings[i] ? t->bindings[i]->image_bytes : 0;
    for (uint32_t i = 0; i < t->pattern_count; i++)
        bytes += t->patterns[i]->image_bytes;
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer) {
        const struct parked_keys *all = queue_at(&e->st, i)->hand;
        for (uint32_t k = 0; all && k < all->count; k++)
            bytes += all->keys[k].image_bytes;
        for (const struct schedule *s = queue_at(&e->st, i)->schedules; s; s = s->next)
            bytes += s->image_bytes;
    }
    return bytes;
}

static uint64_t sum_parked_keys(const struct parked_keys *all) {
    uint64_t sum = 0;
    for (uint32_t i = 0; all && i < all->count; i++)
        if (all->keys[i].texts)
            sum += sum_record(parked_key_fields,
                              &(struct any_record){.parked_key = all->keys[i].image}, 5);
    return sum;
}

static uint64_t sum_schedules(const struct queue *q) {
    uint64_t sum = 0;
    for (const struct schedule *s = q->schedules; s; s = s->next)
        sum += sum_record(schedule_fields, &(struct any_record){.schedule = s->image}, 5);
    return sum;
}

/* They lie in any order: their sums are added up. */
uint64_t sum_topology(const struct engine *e) {
    const struct topology *t = &e->st.topology;
    uint64_t sum = 0;
    for (uint32_t i = 1; i <= t->exchange_count; i++)
        if (t->exchanges[i])
            sum += sum_record(exchange_fields,
                              &(struct any_record){.exchange = t->exchanges[i]->image}, 5);
    for (uint32_t i = 1; i <= t->binding_count; i++)
        if (t->bindings[i])
            sum += sum_record(
                binding_fields,
                &(struct any_record){.binding = binding_image(&e->st, t->bindings[i])}, 5);
    for (uint32_t i = 0; i < t->keys.by_hash.count; i++)
        sum += sum_record(topic_key_fields,
                          &(struct any_record){.topic_key = topic_key_at(&t->keys, i)->image}, 5);
    for (uint32_t i = 0; i < t->pattern_count; i++)
        sum +=
            sum_record(pattern_fields, &(struct any_record){.pattern = t->patterns[i]->image}, 5);
    for (uint32_t i = e->st.oldest_queue; i; i = queue_at(&e->st, i)->newer)
        sum += sum_parked_keys(queue_at(&e->st, i)->hand) + sum_schedules(queue_at(&e->st, i));
    return sum;
}

/* Each binding is found from its source and from its destination, and is counted there. */
static bool verify_binding(const struct engine *e, const struct binding *b,
                           const struct complaint *c) {
    struct record_binding r = binding_image(&e->st, b);
    if (binding_find(&e->st, &r) != b || binding_by_number(&e->st, b->number) != b)
        return complain(c, "binding %llu is not in the index", (unsigned long long)b->number);
    const struct queue *q = b->to_exchange ? NULL : queue_at(&e->st, b->to);
    bool is_there = b->to_exchange ? exchange_at(&e->st, b->to)->number == b->destination
                                   : q && q->number == b->destination && !q->dropping;
    return is_there || complain(c, "binding %llu leads nowhere", (unsigned long long)b->number);
}

static bool verify_exchange(const struct engine *e, const struct exchange *x,
                            const struct complaint *c) {
    uint64_t from = 0, to = 0;
    for (uint32_t i = x->first; i; i = binding_at(&e->st, i)->next)
        from++;
    for (uint32_t i = binding_to(&e->st, x->number, true); i;
         i = binding_at(&e->st, i)->next_by_destination) {
        const struct binding *b = binding_at(&e->st, i);
        to += b->to_exchange && b->destination == x->number;
    }
    if (from != x->from || to != x->to || exchange_by_name(&e->st, x->image.name) != x)
        return complain(c, "exchange %llu counts %llu bindings of %llu, or has lost its name",
                        (unsigned long long)x->number, (unsigned long long)x->from,
                        (unsigned long long)from);
    return true;
}

bool verify_topology(const struct engine *e, const struct complaint *c) {
    const struct topology *t = &e->st.topology;
    uint32_t exchanges = 0, bindings = 0;
    for (uint32_t i = 1; i <= t->exchange_count; i++) {
        if (t->exchanges[i] && !verify_exchange(e, t->exchanges[i], c))
            return false;
        exchanges += t->exchanges[i] != NULL;
    }
    for (uint32_t i = 1; i <= t->binding_count; i++) {
        if (t->bindings[i] && !verify_binding(e, t->bindings[i], c))
            return false;
        bindings += t->bindings[i] != NULL;
    }
    if (!binding_index_is_consistent(&e->st))
        return complain(c, "the index of bindings is wrong");
    return (exchanges == t->live_exchanges && bindings == t->live_bindings) ||
           complain(c, "exchanges or bindings are counted wrong");
}
