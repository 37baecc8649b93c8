/* Maps small numbers, such as channels and handles, to objects. Zeroed, it is empty. */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct id_table {
    void **items;
    uint32_t cap;
};

static inline void *id_table_get(const struct id_table *t, uint32_t id) {
    return id < t->cap ? t->items[id] : NULL;
}

/* The caller bounds `id`. A NULL item removes the entry. */
void id_table_set(struct id_table *t, uint32_t id, void *item);
uint32_t id_table_first_free(const struct id_table *t);
void id_table_release(struct id_table *t);
