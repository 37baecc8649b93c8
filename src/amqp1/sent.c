#include "amqp1/sent.h"

#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>

void sent_add(struct sent_list *s, struct amqp1_link *link, uint32_t id, struct span tag) {
    assert(tag.n > 0 && tag.n <= SENT_TAG_BYTES_MAX);
    if (s->count == s->cap) {
        s->cap = s->cap > 0 ? 2 * s->cap : 8;
        s->items = mem_grow(s->items, s->cap * sizeof *s->items);
    }
    struct sent *item = &s->items[s->count++];
    *item = (struct sent){.link = link, .id = id, .tag_bytes = (uint8_t)tag.n};
    memcpy(item->tag, tag.p, tag.n);
    s->live++;
}

/* Compares ages, which do not wrap around. An id that was not sent yet counts as the oldest. */
uint32_t sent_find(const struct sent_list *s, uint32_t id, uint32_t next_id) {
    uint32_t low = 0, high = s->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (next_id - s->items[middle].id > next_id - id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void sent_remove(struct sent_list *s, uint32_t index) {
    s->items[index].link = NULL;
    s->live--;
}

void sent_restore(struct sent_list *s, uint32_t index, struct amqp1_link *link) {
    s->items[index].link = link;
    s->live++;
}

void sent_remove_link(struct sent_list *s, const struct amqp1_link *link) {
    for (uint32_t i = 0; i < s->count; i++)
        if (s->items[i].link == link)
            sent_remove(s, i);
}

void sent_compact(struct sent_list *s) {
    if (s->live >= s->count - s->live)
        return;
    uint32_t kept = 0;
    for (uint32_t i = 0; kept < s->live; i++)
        if (s->items[i].link != NULL)
            s->items[kept++] = s->items[i];
    s->count = kept;
}

void sent_release(struct sent_list *s) {
    free(s->items);
    *s = (struct sent_list){0};
}
