#include "engine/admin/topology/topology_walk.h"

#include "engine/topology.h"
#include "engine/topology_walk.h"

#define STEPS 100

/* One behind the last number of this call. */
static uint64_t end_of(uint64_t after, uint64_t next) {
    return after + STEPS + 1 < next ? after + STEPS + 1 : next;
}

uint64_t engine_walk_queues(const struct engine *e, uint64_t after,
                            void (*f)(void *ctx, struct span name), void *ctx) {
    uint64_t end = end_of(after, e->st.next_queue);
    for (uint64_t number = after + 1; number < end; number++) {
        const struct queue *q = queue_by_number(&e->st, number);
        if (q && q->name && !q->dropping)
            f(ctx, span_of(q->name, q->name_bytes));
    }
    return end < e->st.next_queue ? end - 1 : 0;
}

uint64_t engine_walk_exchanges(const struct engine *e, uint64_t after,
                               void (*f)(void *ctx, const struct exchange_view *x), void *ctx) {
    uint64_t end = end_of(after, e->st.topology.next_exchange);
    for (uint64_t number = after + 1; number < end; number++) {
        const struct exchange *x = exchange_by_number(&e->st, number);
        struct exchange_view view;
        if (x && engine_exchange(e, x->image.name, &view) == OK)
            f(ctx, &view);
    }
    return end < e->st.topology.next_exchange ? end - 1 : 0;
}

struct binding_new binding_view(const struct engine_state *st, const struct binding *b) {
    const struct queue *q = b->to_exchange ? NULL : queue_at(st, b->to);
    return (struct binding_new){.source = exchange_at(st, b->source)->image.name,
                                .destination = q ? span_of(q->name, q->name_bytes)
                                                 : exchange_at(st, b->to)->image.name,
                                .to_exchange = b->to_exchange,
                                .key = binding_key(b),
                                .arguments = binding_arguments(b)};
}

uint64_t engine_walk_bindings(const struct engine *e, uint64_t after,
                              void (*f)(void *ctx, const struct binding_new *b), void *ctx) {
    uint64_t end = end_of(after, e->st.topology.next_binding);
    for (uint64_t number = after + 1; number < end; number++) {
        const struct binding *b = binding_by_number(&e->st, number);
        if (!b)
            continue;
        const struct binding_new view = binding_view(&e->st, b);
        f(ctx, &view);
    }
    return end < e->st.topology.next_binding ? end - 1 : 0;
}
