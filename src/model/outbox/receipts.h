/* The keys of the latest rows that an outbox source has stored, by which it recognizes a repeated row. They are limited by their number,
 * not their age, so no downtime makes one expire (src/sources/postgres/README.md#receipts). One thread at a time.
 *
 * Receipts are numbered from 0, and stored in pages. A page replaces the one that was in its slot. */
#pragma once

#include "model/outbox/row.h"

#define RECEIPT_PAGE_ROWS 64
#define RECEIPT_PAGES 1024
#define RECEIPT_PAGE_BYTES_MAX (8 + RECEIPT_PAGE_ROWS * (8 + OUTBOX_UUID_BYTES))

struct outbox_receipts;

struct outbox_receipts *receipts_new(void);
void receipts_free(struct outbox_receipts *r);

/* The number of the oldest receipt, and that of the next one. */
uint64_t receipts_first(const struct outbox_receipts *r);
uint64_t receipts_end(const struct outbox_receipts *r);

/* Appends every struct outbox_key, oldest first. It has only its uuid if release 0.9 wrote the receipt, and otherwise only its digest. */
void receipts_list(const struct outbox_receipts *r, struct buf *out);

bool receipts_contain(const struct outbox_receipts *r, struct outbox_key key);
/* True if release 0.9 has stored a row with this id and uuid, other than the zero UUID. */
bool receipts_contain_legacy(const struct outbox_receipts *r, const struct outbox_row *row);
void receipts_add(struct outbox_receipts *r, struct outbox_key key);

struct receipt_page {
    uint8_t slot[2]; /* sorts in numerical order */
    uint8_t bytes[RECEIPT_PAGE_BYTES_MAX];
    size_t size;
};
/* Fills the page that has this receipt, and returns the number that follows the page's last one. */
uint64_t receipts_write_page(const struct outbox_receipts *r, uint64_t number,
                             struct receipt_page *ret);
/* Restores empty receipts from the stored pages, which are in the order of their slots. Malformed pages are ignored. */
void receipts_load(struct outbox_receipts *r, const struct span *pages, size_t count);
