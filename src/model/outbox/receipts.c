/* A page is the number of its first receipt (8 bytes), and the id (8) and the uuid (16) of each. */
#include "model/outbox/receipts.h"

#include "base/hash.h"
#include "base/hash_index.h"
#include "base/le.h"
#include "base/mem.h"

#include <stdlib.h>
#include <sys/param.h>

enum { CAPACITY = RECEIPT_PAGES * RECEIPT_PAGE_ROWS };
enum { HEADER_BYTES = 8, KEY_BYTES = 8 + OUTBOX_UUID_BYTES };
_Static_assert(sizeof(struct outbox_key) == KEY_BYTES, "keys are hashed and compared as bytes");

/* Receipt n is item n % CAPACITY + 1 of the index. */
struct outbox_receipts {
    uint64_t first, end;
    struct hash_index by_key;
    struct outbox_key keys[CAPACITY];
    uint32_t links[CAPACITY];
};

static uint32_t item_of(uint64_t number) {
    return (uint32_t)(number % CAPACITY) + 1;
}

static uint64_t hash_key(const struct outbox_key *key) {
    return hash64(span_of(key, sizeof *key), 0);
}

static uint64_t hash_item(void *r, uint32_t item) {
    return hash_key(&((struct outbox_receipts *)r)->keys[item - 1]);
}

static uint32_t *link_of(void *r, uint32_t item) {
    return &((struct outbox_receipts *)r)->links[item - 1];
}

struct outbox_receipts *receipts_new(void) {
    struct outbox_receipts *r = mem_alloc(sizeof *r);
    hash_index_init(&r->by_key, r, hash_item, link_of);
    return r;
}

void receipts_free(struct outbox_receipts *r) {
    hash_index_release(&r->by_key);
    free(r);
}

uint64_t receipts_first(const struct outbox_receipts *r) {
    return r->first;
}

uint64_t receipts_end(const struct outbox_receipts *r) {
    return r->end;
}

struct outbox_key receipts_at(const struct outbox_receipts *r, uint64_t number) {
    return r->keys[number % CAPACITY];
}

bool receipts_contain(const struct outbox_receipts *r, struct outbox_key key) {
    for (uint32_t i = hash_index_first(&r->by_key, hash_key(&key)); i != 0; i = r->links[i - 1])
        if (memcmp(&r->keys[i - 1], &key, sizeof key) == 0)
            return true;
    return false;
}

void receipts_add(struct outbox_receipts *r, struct outbox_key key) {
    if (r->end - r->first == CAPACITY)
        hash_index_remove(&r->by_key, item_of(r->first++));
    r->keys[r->end % CAPACITY] = key;
    hash_index_add(&r->by_key, item_of(r->end++));
}

/* -- pages ------------------------------------------------------------------------------------- */

uint64_t receipts_write_page(const struct outbox_receipts *r, uint64_t number,
                             struct receipt_page *ret) {
    const uint64_t page = number / RECEIPT_PAGE_ROWS, slot = page % RECEIPT_PAGES;
    const uint64_t end = MIN((page + 1) * RECEIPT_PAGE_ROWS, r->end);
    number = MAX(page * RECEIPT_PAGE_ROWS, r->first);
    ret->slot[0] = (uint8_t)(slot >> 8);
    ret->slot[1] = (uint8_t)slot;
    le_put64(ret->bytes, number);
    for (ret->size = HEADER_BYTES; number < end; number++, ret->size += KEY_BYTES) {
        const struct outbox_key key = receipts_at(r, number);
        le_put64(ret->bytes + ret->size, (uint64_t)key.id);
        memcpy(ret->bytes + ret->size + 8, key.uuid, OUTBOX_UUID_BYTES);
    }
    return end;
}

static uint64_t first_of_page(struct span page) {
    return page.n >= HEADER_BYTES ? le_get64(page.p) : UINT64_MAX;
}

void receipts_load(struct outbox_receipts *r, const struct span *pages, size_t count) {
    size_t oldest = 0;
    for (size_t i = 1; i < count; i++)
        if (first_of_page(pages[i]) < first_of_page(pages[oldest]))
            oldest = i;
    if (count > 0 && first_of_page(pages[oldest]) <= INT64_MAX)
        r->first = r->end = first_of_page(pages[oldest]);
    for (size_t i = 0; i < count; i++) {
        const struct span page = pages[(oldest + i) % count];
        for (size_t at = HEADER_BYTES; at + KEY_BYTES <= page.n; at += KEY_BYTES) {
            struct outbox_key key = {.id = (int64_t)le_get64(page.p + at)};
            memcpy(key.uuid, page.p + at + 8, OUTBOX_UUID_BYTES);
            receipts_add(r, key);
        }
    }
}
