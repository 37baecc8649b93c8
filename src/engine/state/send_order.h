/* The order in which a job processes its letters: by time of death, except that messages with an
 * ordering key are taken by rank, because the messages of a key can die in any order. In memory only. */
#pragma once

#include "base/bytes.h"

#include <stddef.h>
#include <stdint.h>

#define SEND_ORDER_KEYS_MAX 32

struct ranked_id {
    uint64_t rank, id;
};

struct send_order {
    uint64_t *ids; /* 0 stands for the lowest entry of the heap */
    size_t count, cap, next;
    struct ranked_id *heap;
    size_t heap_count, heap_cap;
    struct {
        uint64_t key, last_rank;
    } keys[SEND_ORDER_KEYS_MAX];
    size_t key_count;
    bool has_other_keys;    /* further or unknown keys, or letters without one */
    size_t postponed_count; /* the last of `ids` */
    struct buf picks;       /* the sample, until job_review_order has used its outcomes */
    /* While engine/redrive/jobs/order.c builds it: */
    enum { PASS_NONE, PASS_COUNT, PASS_PICK, PASS_ADD } pass;
    uint64_t visited;        /* letters in this pass */
    struct sampler *sampler; /* owned, or NULL */
    bool has_unranked;       /* a letter gets its rank only when it is sent */
    struct buf postponed;    /* ids */
    struct buf failures;     /* the picks that died again */
};

/* rank: 0 = not ordered. All letters are added before the first is taken. */
void send_order_add(struct send_order *o, uint64_t id, uint64_t rank);
/* Adds a letter to `keys`. */
void send_order_note_key(struct send_order *o, uint64_t key, uint64_t rank);
/* True if a letter of keys[index] has not been taken yet. */
bool send_order_key_remains(const struct send_order *o, size_t index);
/* send_order_finish adds this letter after all others. */
void send_order_postpone(struct send_order *o, uint64_t id);
void send_order_finish(struct send_order *o);
/* The id at `next`, which must be below `count`. */
uint64_t send_order_peek(struct send_order *o);
/* Leaves it empty. */
void send_order_release(struct send_order *o);
