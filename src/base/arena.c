#include "base/arena.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

enum { ALIGNMENT = 8, BLOCK_BYTES_MIN = 1000, BLOCK_BYTES_MAX = 64 * 1024 };

struct arena_block {
    struct arena_block *next;
    uint64_t data[];
};

static void *add_block(struct arena *a, size_t bytes) {
    struct arena_block *block = mem_grow(NULL, sizeof *block + bytes);
    block->next = a->blocks;
    a->blocks = block;
    a->bytes += bytes;
    return block->data;
}

void *arena_alloc(struct arena *a, size_t bytes) {
    bytes = bytes == 0 ? ALIGNMENT : (bytes + ALIGNMENT - 1) / ALIGNMENT * ALIGNMENT;
    if (bytes > a->left) {
        size_t block = BLOCK_BYTES_MIN + 4 * a->bytes;
        block = block < BLOCK_BYTES_MAX ? block : BLOCK_BYTES_MAX;
        if (bytes > block / 4)
            return add_block(a, bytes);
        a->next = add_block(a, block);
        a->left = block;
    }
    void *p = a->next;
    a->next += bytes;
    a->left -= bytes;
    return p;
}

void *arena_copy(struct arena *a, const void *p, size_t bytes) {
    void *copy = arena_alloc(a, bytes);
    return bytes > 0 ? memcpy(copy, p, bytes) : copy;
}

void arena_release(struct arena *a) {
    for (struct arena_block *block = a->blocks, *next; block != NULL; block = next) {
        next = block->next;
        free(block);
    }
    *a = (struct arena){0};
}
