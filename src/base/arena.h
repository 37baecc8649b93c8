/* An arena: many allocations that are freed together. Zero-initialized, it is empty. Any thread. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct arena {
    struct arena_block *blocks;
    uint8_t *next; /* the unused part of the current block */
    size_t left;
    size_t bytes; /* of all blocks */
};

/* Uninitialized memory, aligned for pointers and 64-bit numbers. Never NULL. */
void *arena_alloc(struct arena *a, size_t bytes);
void *arena_copy(struct arena *a, const void *p, size_t bytes);
/* Frees everything; the arena can be used again. */
void arena_release(struct arena *a);
