/* The input and the findings of a connector's check of destinations. Filled on the loop, then used by one thread. */
#pragma once

#include "engine/send_targets.h"
#include "sources/definition.h"

struct inspection {
    struct source_destination *destinations; /* in the order of the targets */
    size_t count;
    struct buf examples;   /* struct source_record */
    struct buf memory;     /* char *, each owned */
    const char *blindness; /* why the source would collect no second failure, or NULL */
    bool is_restored;      /* the data is a backup's, and lacks any later sends */
};

/* Copies the targets and their example letters. */
void inspection_init(struct inspection *in, struct engine *e, const struct source_definition *d,
                     const struct send_targets *targets);
void inspection_release(struct inspection *in);
/* Adds the findings that hold for every broker, and those of the connector. False after source_fail(). */
bool inspection_run(struct inspection *in, const struct connector *connector,
                    struct source_context *context, void *writer);
/* After a run: why even a proof leaves the letters unverified, or NULL. */
const char *destination_doubt(const struct source_destination *d);

struct return_time {
    int64_t ms;
    const char *basis; /* a static noun phrase */
};
struct wait_query {
    bool is_sample; /* or the job has none */
    bool is_last;   /* the job has no further letters to send */
    bool is_proven;
    int64_t retry_ms; /* what the connector knows of the retries */
};
/* The time for which a failure can still return after a proof, or else the observation period. */
struct return_time destination_wait(const struct source_definition *source,
                                    const struct source_destination *d, struct wait_query query);
/* After a run: the longest such time of a job's first letters. 0 if all letters are put back. */
struct return_time inspection_return_time(const struct inspection *in,
                                          const struct source_definition *source);
/* After a run: the expected time from a send until the outcome, at the slowest destination. */
int64_t inspection_round_ms(const struct inspection *in, const struct source_definition *source,
                            bool is_sample);
/* Removes the first finding from a destination's list. False at the end. */
bool finding_next(struct span *findings, enum source_finding *ret_kind, const char **ret_text);
