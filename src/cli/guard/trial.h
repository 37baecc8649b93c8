/* Decides which records of one partition to offer to a crashing consumer (docs/sources/kafka.md#stuck-consumers). A pure
 * state machine: no I/O, no clock.
 *
 *     SEARCH --a single record crashes--> CONTROL --committed--> RETEST --last crash--> POISON
 *       ^                                    ^-------crash---------'|                     |
 *       '--------------------------------committed------------------'-------stored--------'
 *
 * 1. A record is cleared only by the consumer's commit, or by being stored as a dead letter.
 * 2. A record is never offered ahead of an uncleared record with the same key.
 * 3. A record is poison only after TRIAL_ROUNDS rounds in which a control passed and it crashed. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum {
    TRIAL_RECORDS_MAX = 1000,
    TRIAL_ROUNDS = 3,
    TRIAL_CONTROL_FAILURES_MAX = 3, /* consecutive */
};

enum trial_phase {
    /* Offer `offer`, then call trial_report(). */
    TRIAL_SEARCH,
    TRIAL_CONTROL,
    TRIAL_RETEST,
    /* Store the record `head`, then call trial_report_stored(). */
    TRIAL_POISON,
    /* Final. */
    TRIAL_DONE,
    TRIAL_OUTAGE,     /* the controls crash too */
    TRIAL_NO_CONTROL, /* no record may overtake the suspect */
    TRIAL_NO_VERDICT, /* neither a commit nor a crash */
};

enum trial_outcome { TRIAL_COMMITTED, TRIAL_CRASHED, TRIAL_TIMED_OUT };

struct trial_record {
    uint64_t key_hash; /* 0: no key, and so no order */
    bool is_cleared;
    bool failed_as_control;
};

struct trial {
    struct trial_record records[TRIAL_RECORDS_MAX];
    size_t count;
    unsigned rounds; /* completed for the record `head` */

    enum trial_phase phase;
    size_t head;                     /* the first uncleared record, or `count` */
    size_t offer[TRIAL_RECORDS_MAX]; /* indexes of records, ascending */
    size_t offer_count;
    unsigned control_failures;
};

/* The caller has set `records` and `count`, and `rounds` if it resumes an interrupted trial. */
void trial_start(struct trial *t);
/* `committed` is the number of offered records that the consumer committed. */
void trial_report(struct trial *t, enum trial_outcome outcome, size_t committed);
void trial_report_stored(struct trial *t);

static inline bool trial_is_over(const struct trial *t) {
    return t->phase >= TRIAL_DONE;
}
