/* What a job that sends to a broker keeps only in memory. Zeros are the initial state. */
#pragma once

#include "base/bytes.h"

/* The selected letters of a destination whose lane is full, so that the job can go on with other destinations. */
struct deferred_letters {
    struct span topic;
    char *texts;
    struct buf ids; /* uint64_t */
    size_t next;
};

enum sample_verdict { VERDICT_NONE, VERDICT_TAKEN, VERDICT_UNPROVEN };

struct job_sending {
    struct deferred_letters *deferred;
    size_t deferred_count;
    uint64_t admitted; /* the id of the next letter, if its lane is known to have room */

    /* engine/sources/samples.h */
    enum sample_verdict verdict;
    int64_t progress_at, ahead, passes_at;
    unsigned idle_reports;
    char *waiting_for;

    /* New letters that stem from its own (struct lineage). They count for `stop_if`. */
    uint64_t suspects;
    uint64_t resent; /* confirmed letters whose earlier attempt may also have reached the broker */
    char *refusal;   /* the broker's latest */
};

void job_sending_drop_deferred(struct job_sending *s);
void job_sending_release(struct job_sending *s);
/* Frees *text, and sets it to a copy of `value`. */
void text_replace(char **text, struct span value);
