/* A page is the number of its first receipt (8 bytes), followed by the receipts. Each has the row's id (8), and either DIGEST_TAG (8) and
 * the digest (8), or the uuid (16) if release 0.9 wrote it. */
#include "model/outbox/receipts.h"

#include "base/hash.h"
#include "base/hash_index.h"
#include "base/le.h"
#include "base/mem.h"

#include <stdlib.h>
#include <sys/param.h>

enum { CAPACITY = RECEIPT_PAGES * RECEIPT_PAGE_ROWS };
enum { HEADER_BYTES = 8, TAG_BYTES = 8 };
#define DIGEST_TAG "\0digest\0"

/* As in a page. */
struct receipt {
    uint8_t id[8], value[OUTBOX_UUID_BYTES];
};

/* Receipt n is item n % CAPACITY + 1 of the index. */
struct outbox_receipts {
    uint64_t first, end;
    struct hash_index by_key;
    struct receipt items[CAPACITY];
    uint32_t links[CAPACITY];
};

static uint32_t item_of(uint64_t number) {
    return (uint32_t)(number % CAPACITY) + 1;
}

static struct receipt receipt_of(struct outbox_key key) {
    struct receipt receipt = {.value = DIGEST_TAG};
    le_put64(receipt.id, (uint64_t)key.id);
    le_put64(receipt.value + TAG_BYTES, (uint64_t)key.digest);
    return receipt;
}

static bool has_digest(const struct receipt *receipt) {
    return memcmp(receipt->value, DIGEST_TAG, TAG_BYTES) == 0;
}

static uint64_t hash_receipt(const struct receipt *receipt) {
    return hash64(span_of(receipt, sizeof *receipt), 0);
}

static uint64_t hash_item(void *r, uint32_t item) {
    return hash_receipt(&((struct outbox_receipts *)r)->items[item - 1]);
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

void receipts_list(const struct outbox_receipts *r, struct buf *out) {
    for (uint64_t n = r->first; n < r->end; n++) {
        const struct receipt *receipt = &r->items[n % CAPACITY];
        struct outbox_key key = {.id = (int64_t)le_get64(receipt->id)};
        if (has_digest(receipt))
            key.digest = (int64_t)le_get64(receipt->value + TAG_BYTES);
        else
            memcpy(key.uuid, receipt->value, sizeof key.uuid);
        buf_add(out, &key, sizeof key);
    }
}

static bool contains(const struct outbox_receipts *r, const struct receipt *wanted) {
    for (uint32_t i = hash_index_first(&r->by_key, hash_receipt(wanted)); i != 0;
         i = r->links[i - 1])
        if (memcmp(&r->items[i - 1], wanted, sizeof *wanted) == 0)
            return true;
    return false;
}

bool receipts_contain(const struct outbox_receipts *r, struct outbox_key key) {
    const struct receipt wanted = receipt_of(key);
    return contains(r, &wanted);
}

bool receipts_contain_legacy(const struct outbox_receipts *r, const struct outbox_row *row) {
    if (r->first == r->end || has_digest(&r->items[r->first % CAPACITY]))
        return false;
    struct receipt wanted;
    le_put64(wanted.id, (uint64_t)row->key.id);
    memcpy(wanted.value, row->uuid, sizeof wanted.value);
    return !outbox_uuid_is_zero(row->uuid) && contains(r, &wanted);
}

static void add_receipt(struct outbox_receipts *r, struct receipt receipt) {
    if (r->end - r->first == CAPACITY)
        hash_index_remove(&r->by_key, item_of(r->first++));
    r->items[r->end % CAPACITY] = receipt;
    hash_index_add(&r->by_key, item_of(r->end++));
}

void receipts_add(struct outbox_receipts *r, struct outbox_key key) {
    add_receipt(r, receipt_of(key));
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
    for (ret->size = HEADER_BYTES; number < end; number++, ret->size += sizeof(struct receipt))
        memcpy(ret->bytes + ret->size, &r->items[number % CAPACITY], sizeof(struct receipt));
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
        struct receipt receipt;
        for (size_t at = HEADER_BYTES; at + sizeof receipt <= page.n; at += sizeof receipt) {
            memcpy(&receipt, page.p + at, sizeof receipt);
            add_receipt(r, receipt);
        }
    }
}
