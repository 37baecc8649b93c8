/* The unsettled deliveries that a session has sent, in order of their ids. Ids are serial numbers, which
 * wrap around. A removed delivery leaves a hole until sent_compact. Zeroed, the list is empty. */
#pragma once

#include "base/bytes.h"

#define SENT_TAG_BYTES_MAX 16

struct amqp1_link;

struct sent {
    struct amqp1_link *link; /* NULL: a hole */
    uint32_t id;
    uint8_t tag_bytes, tag[SENT_TAG_BYTES_MAX];
};

struct sent_list {
    struct sent *items;
    uint32_t count, cap; /* count includes holes */
    uint32_t live;
};

void sent_add(struct sent_list *s, struct amqp1_link *link, uint32_t id, struct span tag);
/* The index of the first item at or after `id`; `next_id` is the id that follows all items. */
uint32_t sent_find(const struct sent_list *s, uint32_t id, uint32_t next_id);
void sent_remove(struct sent_list *s, uint32_t index);
/* Undoes sent_remove. */
void sent_restore(struct sent_list *s, uint32_t index, struct amqp1_link *link);
void sent_remove_link(struct sent_list *s, const struct amqp1_link *link);
/* Closes the holes once they are the majority. Invalidates indexes. */
void sent_compact(struct sent_list *s);
void sent_release(struct sent_list *s);
