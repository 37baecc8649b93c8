/* The error reports that wait for their message. Internal to src/engine/. */
#pragma once

#include "base/hash_index.h"
#include "base/timers.h"
#include "log/record.h"

struct engine_state;

#define REPORT_NODES (REPORT_KEYS + 1)
#define REPORT_SHARES 64

struct waiting_report {
    struct record_report image; /* its spans point into texts */
    char *texts;                /* NULL for a free entry */
    uint64_t position;
    size_t record_bytes;
    uint64_t identity;
    uint32_t links
        [REPORT_NODES]; /* in the chains of its identity and its keys; [0] also links free entries */
    uint32_t timer, share_timer;
    bool is_due; /* listed to be matched; not durable */
};

/* The reports whose queue and patterns hash to one value. */
struct report_share {
    uint64_t bytes; /* of their records and entries */
    struct timers by_age;
};

struct report_table {
    struct waiting_report *items; /* from 1 */
    uint32_t used, cap, first_free;
    uint64_t bytes; /* of the records */
    struct hash_index by_key;
    struct timers by_age; /* all reports */
    struct report_share shares[REPORT_SHARES];
};

void report_table_init(struct report_table *t);
void report_table_release(struct report_table *t);

/* A hash of the keys and the scope. A report replaces the one with its identity. */
uint64_t report_identity(const struct record_report *r);
/* Iterates over the reports that have this key or identity. *cursor begins as 0. NULL after the last. */
struct waiting_report *report_next(const struct report_table *t, uint64_t key, uint32_t *cursor);
struct waiting_report *report_find(const struct report_table *t, uint64_t identity); /* or NULL */
/* The oldest report of the largest share. The table must not be empty. */
const struct waiting_report *report_to_evict(const struct report_table *t);

void apply_report(struct engine_state *st, const struct record_report *r, uint64_t position,
                  size_t bytes);
void apply_report_gone(struct engine_state *st, uint64_t identity);
