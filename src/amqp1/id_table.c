#include "amqp1/id_table.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

void id_table_set(struct id_table *t, uint32_t id, void *item) {
    if (id >= t->cap) {
        uint32_t cap = 2 * id + 2;
        t->items = mem_grow(t->items, cap * sizeof *t->items);
        memset(t->items + t->cap, 0, (cap - t->cap) * sizeof *t->items);
        t->cap = cap;
    }
    t->items[id] = item;
}

uint32_t id_table_first_free(const struct id_table *t) {
    uint32_t id = 0;
    while (id_table_get(t, id) != NULL)
        id++;
    return id;
}

void id_table_release(struct id_table *t) {
    free(t->items);
    *t = (struct id_table){0};
}
