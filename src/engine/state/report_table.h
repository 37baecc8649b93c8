/* The error reports that wait for their message. Internal to src/engine/. */
#pragma once

#include "base/hash_index.h"
#include "base/timers.h"
#include "log/record.h"

struct engine_state;

#define REPORT_NODES (REPORT_KEYS + 1)

struct waiting_report {
    struct record_report image; /* its spans point into texts */
    char *texts;                /* NULL for a free entry */
    uint64_t position;
    size_t record_bytes;
    uint64_t identity;
    uint32_t links
        [REPORT_NODES]; /* in the chains of its identity and its keys; [0] also links free entries */
    uint32_t timer;
    bool is_due; /* listed to be matched; not durable */
};

struct report_table {
    struct waiting_report *items; /* from 1 */
    uint32_t used, cap, first_free;
    uint64_t bytes; /* of the records */
    struct hash_index by_key;
    struct timers by_age; /* all reports */
};

void report_table_init(struct report_table *t);
void report_table_release(struct report_table *t);

/* A hash of the keys and the scope. A report replaces the one with its identity. */
uint64_t report_identity(const struct record_report *r);
/* Iterates over the reports that have this key or identity. *cursor begins as 0. NULL after the last. */
struct waiting_report *report_next(const struct report_table *t, uint64_t key, uint32_t *cursor);
struct waiting_report *report_find(const struct report_table *t, uint64_t identity); /* or NULL */

void apply_report(struct engine_state *st, const struct record_report *r, uint64_t position,
                  size_t bytes);
void apply_report_gone(struct engine_state *st, uint64_t identity);
