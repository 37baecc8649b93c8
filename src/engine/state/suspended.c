#include "engine/state/suspended.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

enum { PAGE_RECORDS = 256 };

/* A record is never removed. Its tag shows whether it belongs to the latest delivery of the message that has the extra now. */
struct delivery_record {
    struct tracked_delivery delivery;
    uint32_t tag;
    uint32_t previous, next; /* slots, in a circular list */
    uint8_t list;
};
static_assert(
    sizeof(struct delivery_record) <= sizeof(struct letter),
    "a suspended message has no letter, so its charge in store/memory.c covers the record");

static uint32_t tag_of(uint64_t id, uint32_t deliveries) {
    return (uint32_t)((id << 22 | deliveries) * UINT64_C(0x9e3779b97f4a7c15) >> 32) | 1;
}

static struct delivery_record *record_at(const struct delivery_records *all, uint32_t extra) {
    return &all->pages[extra / PAGE_RECORDS][extra % PAGE_RECORDS];
}

static struct delivery_record *record_need(struct delivery_records *all, uint32_t extra) {
    const uint32_t page = extra / PAGE_RECORDS;
    if (page >= all->page_count) {
        const uint32_t count = MAX(page + 1, 2 * all->page_count);
        all->pages = mem_grow(all->pages, count * sizeof(struct delivery_record *));
        while (all->page_count < count)
            all->pages[all->page_count++] = NULL;
    }
    if (all->pages[page] == NULL)
        all->pages[page] = mem_alloc(PAGE_RECORDS * sizeof(struct delivery_record));
    return record_at(all, extra);
}

struct tracked_delivery *delivery_find(const struct engine_state *st, const struct slot *s) {
    const uint32_t page = s->extra / PAGE_RECORDS;
    if (page >= st->deliveries.page_count || st->deliveries.pages[page] == NULL)
        return NULL;
    struct delivery_record *r = record_at(&st->deliveries, s->extra);
    return r->tag == tag_of(s->id, (uint32_t)s->deliveries) ? &r->delivery : NULL;
}

struct tracked_delivery *delivery_need(struct engine_state *st, const struct slot *s) {
    struct delivery_record *r = record_need(&st->deliveries, s->extra);
    const uint32_t tag = tag_of(s->id, (uint32_t)s->deliveries);
    if (r->tag != tag)
        *r = (struct delivery_record){.delivery.claimed_at = (int64_t)s->updated_at, .tag = tag};
    return &r->delivery;
}

struct tracked_delivery *delivery_begin(struct engine_state *st, const struct slot *s) {
    struct delivery_record *r = record_need(&st->deliveries, s->extra);
    const bool is_first_here = tries_of(st, s) + s->untried == 1;
    if (is_first_here || r->tag != tag_of(s->id, (uint32_t)s->deliveries - 1))
        r->delivery = (struct tracked_delivery){0};
    r->tag = tag_of(s->id, (uint32_t)s->deliveries);
    return &r->delivery;
}

void delivery_records_release(struct delivery_records *all) {
    for (uint32_t i = 0; i < all->page_count; i++)
        free(all->pages[i]);
    free(all->pages);
}

/* -- the lists -------------------------------------------------------------------------------- */

static struct delivery_record *links_of(const struct engine_state *st, uint32_t i) {
    return record_at(&st->deliveries, slot_at(st, i)->extra);
}

void suspended_add(struct engine_state *st, uint32_t i, enum suspended_list list) {
    struct slot *s = slot_at(st, i);
    assert(slot_set(s) == SET_WAITING && !s->is_suspended && delivery_find(st, s) != NULL);
    struct queue *q = queue_at(st, s->queue);
    struct delivery_record *r = links_of(st, i);
    if (q->suspended_in[list]++ == 0)
        q->first_suspended[list] = r->previous = i;
    r->list = (uint8_t)list;
    r->next = q->first_suspended[list];
    r->previous = links_of(st, r->next)->previous;
    links_of(st, r->previous)->next = links_of(st, r->next)->previous = i;
    s->is_suspended = true;
    q->suspended++;
}

void suspended_remove(struct engine_state *st, uint32_t i) {
    struct slot *s = slot_at(st, i);
    struct queue *q = queue_at(st, s->queue);
    const struct delivery_record *r = links_of(st, i);
    links_of(st, r->previous)->next = r->next;
    links_of(st, r->next)->previous = r->previous;
    if (q->first_suspended[r->list] == i)
        q->first_suspended[r->list] = r->next;
    q->suspended_in[r->list]--;
    s->is_suspended = false;
    q->suspended--;
}

void suspended_follow_line(struct engine_state *st, uint32_t i) {
    const bool is_blocked = line_would_hold(st, slot_at(st, i));
    if (is_blocked == (links_of(st, i)->list == SUSPENDED_BLOCKED))
        return;
    suspended_remove(st, i);
    suspended_add(st, i, is_blocked ? SUSPENDED_BLOCKED : SUSPENDED_GENERAL);
}

uint32_t suspended_rotate(const struct engine_state *st, struct queue *q,
                          enum suspended_list list) {
    const uint32_t i = q->first_suspended[list];
    q->first_suspended[list] = links_of(st, i)->next;
    return i;
}

/* A death parks the key of a queue with `order: park`, and so would unblock nothing. */
bool slot_is_ordered(const struct engine_state *st, const struct slot *s) {
    const enum order order = queue_at(st, s->queue)->effective.base.order;
    return (order == ORDER_BLOCK || order == ORDER_BATCH) && slot_line_place(st, s) != NULL;
}

bool slot_blocks_key(const struct engine_state *st, const struct slot *s) {
    return slot_is_ordered(st, s) && line_neighbor(st, s, true) != 0;
}
