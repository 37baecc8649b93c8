/* Finds the messages that a report can be about by their keys (model/metadata/report_keys.h). Internal to src/engine/.
 *
 * X1 The index holds messages that are in flight or have failed recently. It is a cache: it is built in bounded steps after the
 *    first report, and released when reports have stopped. Without it, operations do nothing for reports.
 * X2 A delivered or failed message is only noted, and read later. A message in flight is read only to match a report.
 * X3 An entry may be stale. A key has at most INDEX_SHARERS_MAX entries. */
#pragma once

#include "base/bytes.h"
#include "base/hash_index.h"
#include "base/time_budget.h"
#include "engine/reports.h"

struct slot;

#define INDEX_SHARERS_MAX 128
#define INDEX_RECENT_ERRORS 4096

struct index_entry {
    uint64_t key; /* 0 for a free entry */
    uint64_t id : 61;
    uint64_t is_task : 1, is_payload : 1, is_shadowed : 1; /* as in struct report_keys */
    uint32_t next;                                         /* in its chain, or in the free list */
};

/* The report that gave a collected letter its error. */
struct recent_error {
    uint64_t id, text_hash;
    int64_t failed_at;
    uint32_t attempt;
};

struct report_index {
    struct index_entry *entries; /* from 1 */
    uint32_t used, cap, first_free, hand;
    struct hash_index by_key;
    uint32_t scanned, scan_end; /* the slots that existed before the index */
    struct buf claimed, failed; /* ids (X2) */
    size_t claimed_kept;        /* after the finished ones were last removed */
    uint32_t credit;            /* reads that a step may add, so that it keeps up with the notes */
    struct buf due;             /* identities of the waiting reports that may match now */
    struct recent_error recent[INDEX_RECENT_ERRORS]; /* at the letter's id, modulo the size */
};

/* What an engine keeps for reports, besides the durable table. */
struct report_work {
    struct report_index *index; /* or NULL */
    struct acked_failures *acked;
    struct retry_copies *copies; /* or NULL */
    struct report_limits limits;
    int64_t reported_at;
    uint64_t cause_fence;      /* the highest fence that was used with a filter on the cause */
    struct report_stats stats; /* without the waiting reports */
};

void index_open(struct engine *e); /* unless it is open */
void index_close(struct engine *e);

/* These two do nothing without an index. */
void index_note_claim(struct engine *e, uint64_t id);
void index_note_change(struct engine *e, uint64_t id);
/* Adds an id that the message does not store. */
void index_add_alias(struct engine *e, uint64_t id, struct span alias);

/* Returns the time at which the message was created. */
int64_t index_read_keys(struct engine *e, const struct slot *s, struct report_keys *ret);
/* Reads noted messages, and lists the reports with their keys as due. True when all are indexed. */
bool index_update(struct engine *e, int64_t now, bool with_claims, struct time_budget *budget);
void index_list_due(struct engine *e, uint64_t identity);

/* Iterates over the entries with a key. Pass NULL to get the first; returns NULL after the last. */
const struct index_entry *index_next(const struct report_index *x, uint64_t key,
                                     const struct index_entry *previous);
/* X1, for a report that was received at `at`. */
bool index_covers(const struct engine *e, const struct slot *s, int64_t at);
