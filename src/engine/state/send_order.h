/* The order in which a job processes its letters: by time of death, except that messages with an
 * ordering key are taken by rank, because the messages of a key can die in any order. In memory only. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct ranked_id {
    uint64_t rank, id;
};

struct send_order {
    uint64_t *ids; /* 0 stands for the lowest entry of the heap */
    size_t count, cap, next;
    struct ranked_id *heap;
    size_t heap_count, heap_cap;
};

/* rank: 0 = not ordered. All letters are added before the first is taken. */
void send_order_add(struct send_order *o, uint64_t id, uint64_t rank);
/* The id at `next`, which must be below `count`. */
uint64_t send_order_peek(struct send_order *o);
/* Leaves it empty. */
void send_order_release(struct send_order *o);
