#include "engine/state/slots.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/mman.h>

#define PAGE_BITS 14
#define PAGE (1U << PAGE_BITS)
#define PREFAULT_FROM_PAGE 64

/* In a large table, one call maps the whole page, which is cheaper than a fault for every 4 KiB. */
static void *page_new(uint32_t page, size_t item_bytes) {
    uint8_t *p = mem_grow(NULL, PAGE * item_bytes);
#ifdef MADV_POPULATE_WRITE
    size_t skip = -(uintptr_t)p % 4096;
    if (page >= PREFAULT_FROM_PAGE)
        (void)madvise(p + skip, PAGE * item_bytes - skip, MADV_POPULATE_WRITE);
#else
    (void)page;
#endif
    return p;
}

struct slot *slot_at(const struct engine_state *st, uint32_t i) {
    return &st->slot_pages[i >> PAGE_BITS][i & (PAGE - 1)];
}

struct extra *extra_at(const struct engine_state *st, uint32_t i) {
    return &st->extra_pages[i >> PAGE_BITS][i & (PAGE - 1)];
}

struct letter *letter_at(const struct engine_state *st, uint32_t i) {
    return &st->letter_pages[i >> PAGE_BITS][i & (PAGE - 1)];
}

uint32_t slot_find(const struct engine_state *st, uint64_t id) {
    uint32_t i = hash_index_first(&st->by_id, id);
    while (i && slot_at(st, i)->id != id)
        i = slot_at(st, i)->next;
    return i;
}

uint32_t slot_new(struct engine_state *st, uint64_t id) {
    uint32_t i = st->free_slot;
    if (i) {
        st->free_slot = slot_at(st, i)->next;
    } else {
        i = ++st->slot_count;
        assert(i < TIMER_OF_JOB);
        uint32_t page = i >> PAGE_BITS;
        if ((i & (PAGE - 1)) == 0 || i == 1) {
            st->slot_pages = mem_grow(st->slot_pages, (page + 1) * sizeof *st->slot_pages);
            st->slot_pages[page] = page_new(page, sizeof **st->slot_pages);
        }
    }
    struct slot *s = slot_at(st, i);
    *s = (struct slot){.id = id & LIMIT_ID};
    hash_index_add(&st->by_id, i);
    st->messages++;
    return i;
}

void slot_free(struct engine_state *st, uint32_t i) {
    struct slot *s = slot_at(st, i);
    if (st->key_holds.count)
        key_hold_clear(st, i);
    if (st->uids.by_id.count > 0)
        uids_remove(st, s->id);
    line_clear(st, i);
    crowd_leave(st, i);
    slot_drop_extra(st, s);
    hash_index_remove(&st->by_id, i);
    *s = (struct slot){.next = st->free_slot};
    st->free_slot = i;
    st->messages--;
}

void slots_release(struct engine_state *st) {
    for (uint32_t page = 0; st->slot_count && page <= st->slot_count >> PAGE_BITS; page++)
        free(st->slot_pages[page]);
    for (uint32_t page = 0; st->extra_count && page <= st->extra_count >> PAGE_BITS; page++)
        free(st->extra_pages[page]);
    for (uint32_t page = 0; st->letter_count && page <= st->letter_count >> PAGE_BITS; page++)
        free(st->letter_pages[page]);
    free(st->slot_pages);
    free(st->extra_pages);
    free(st->letter_pages);
}

uint64_t slot_position(const struct slot *s) {
    return (uint64_t)s->position8 * 8;
}

size_t slot_record_bytes(const struct slot *s) {
    return (size_t)s->bytes8 * 8;
}

const struct extra *slot_extra(const struct engine_state *st, const struct slot *s) {
    static const struct extra none;
    return s->extra ? extra_at(st, s->extra) : &none;
}

struct extra *slot_need_extra(struct engine_state *st, struct slot *s) {
    if (s->extra)
        return extra_at(st, s->extra);
    uint32_t i = st->free_extra;
    if (i) {
        st->free_extra = extra_at(st, i)->next;
    } else {
        i = ++st->extra_count;
        uint32_t page = i >> PAGE_BITS;
        if ((i & (PAGE - 1)) == 0 || i == 1) {
            st->extra_pages = mem_grow(st->extra_pages, (page + 1) * sizeof *st->extra_pages);
            st->extra_pages[page] = page_new(page, sizeof **st->extra_pages);
        }
    }
    *extra_at(st, i) = (struct extra){0};
    s->extra = i;
    return extra_at(st, i);
}

inline struct letter *slot_letter(const struct engine_state *st, const struct slot *s) {
    uint32_t i = s->extra ? extra_at(st, s->extra)->letter : 0;
    return i ? letter_at(st, i) : NULL;
}

bool slot_awaits_retry(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return l && l->dead_seq && l->job_part == JOB_PART_OPEN;
}

bool slot_is_followed(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    return s->is_resent || (l && l->dead_seq && (l->redrive_count > 0 || slot_awaits_retry(st, s)));
}

struct letter *slot_need_letter(struct engine_state *st, uint32_t slot) {
    struct extra *x = slot_need_extra(st, slot_at(st, slot));
    if (x->letter)
        return letter_at(st, x->letter);
    uint32_t i = st->free_letter;
    if (i) {
        st->free_letter = letter_at(st, i)->left;
    } else {
        i = ++st->letter_count;
        uint32_t page = i >> PAGE_BITS;
        if ((i & (PAGE - 1)) == 0 || i == 1) {
            st->letter_pages = mem_grow(st->letter_pages, (page + 1) * sizeof *st->letter_pages);
            st->letter_pages[page] = page_new(page, sizeof **st->letter_pages);
        }
    }
    *letter_at(st, i) = (struct letter){.slot = slot, .version = VERSION_NONE};
    x->letter = i;
    return letter_at(st, i);
}

static void drop_letter(struct engine_state *st, struct extra *x) {
    if (!x->letter)
        return;
    letter_at(st, x->letter)->left = st->free_letter;
    st->free_letter = x->letter;
    x->letter = 0;
}

void slot_drop_extra(struct engine_state *st, struct slot *s) {
    if (!s->extra)
        return;
    struct extra *x = extra_at(st, s->extra);
    assert(x->timer == 0);
    drop_letter(st, x);
    x->next = st->free_extra;
    st->free_extra = s->extra;
    s->extra = 0;
}

static struct letter_image letter_image(const struct engine_state *st, const struct letter *l) {
    return (struct letter_image){
        .died_at = l->died_at,
        .dead_seq = l->dead_seq,
        .edited_to = l->edited_to,
        .group = l->group ? group_at(st, l->group)->number : 0,
        .job = l->job,
        .job_part = (enum job_part)l->job_part,
        .fan_out = l->is_in_fan_out ? l->fan_out : 0,
        .deliveries_before = l->deliveries_before,
        .redrive_count = l->redrive_count,
        .version = l->version,
        .is_outbound = slot_extra(st, slot_at(st, l->slot))->is_outbound,
    };
}

uint32_t tries_of(const struct engine_state *st, const struct slot *s) {
    const struct letter *l = slot_letter(st, s);
    uint32_t others = (l ? l->deliveries_before : 0) + s->untried;
    return s->deliveries > others ? (uint32_t)s->deliveries - others : 0;
}

struct message_image slot_image(const struct engine_state *st, const struct slot *s) {
    const struct extra *x = slot_extra(st, s);
    const struct letter *l = slot_letter(st, s);
    const struct line_place *p = s->by_hand ? NULL : slot_line_place(st, s);
    return (struct message_image){
        .state = (enum state)s->state,
        .reason = (enum reason)x->reason,
        .retry_count = x->retry_count,
        .max_retries = (uint8_t)s->max_retries,
        .has_own_max_retries = s->has_own_max_retries,
        .priority = (uint8_t)s->priority,
        .is_retry = x->is_retry,
        .deliveries = (uint32_t)s->deliveries,
        .untried = s->untried,
        .updated_at = (int64_t)s->updated_at,
        .next_at = x->next_at,
        .expires_at = x->expires_at,
        .first_failed_at = x->first_failed_at,
        .is_alone = x->is_alone,
        .in_company = x->in_company,
        .is_excused = x->is_excused,
        .is_unroutable = x->is_unroutable,
        .is_deferred = x->is_deferred,
        .arrival = x->arrival,
        .crowd = (enum crowd)s->crowd,
        .is_ordered = p != NULL,
        .order_key = p ? p->key : 0,
        .order_rank = p ? p->rank : 0,
        .has_letter = l != NULL,
        .letter = l ? letter_image(st, l) : (struct letter_image){0},
    };
}
