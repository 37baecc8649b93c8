/* The diagnosis of a cause is the comparison of its messages with successes (engine/comparison.h). Successes expire, so each cause
 * is diagnosed in the background while it has new failures, and the result is kept (src/diagnosis/README.md#stored-diagnoses).
 * Loop thread. */
#pragma once

#include "base/bytes.h"

struct service;
struct diagnoses;

/* Of a server whose engine is ready. */
struct diagnoses *diagnoses_new(struct service *s);
/* Call before loop_finish_asides, and diagnoses_free after it. Both accept NULL. */
void diagnoses_stop(struct diagnoses *d);
void diagnoses_free(struct diagnoses *d);

/* The first difference of the stored diagnosis, masked, such as `payload.currency is "JPY"`, or empty. Without `quotes_values`, it
 * is `payload.currency has one particular value`. Valid until the next loop iteration. */
struct span diagnosis_trigger(struct service *s, uint64_t key, bool quotes_values);
/* True if the key is among the differences of the stored diagnosis. A payload that has the tenant too can come first. */
bool diagnosis_blames_key(struct service *s, uint64_t key);
/* True if the stored diagnosis is current, or none can be made. Otherwise it is made at once, and a loop iteration follows its end. */
bool diagnosis_prepare(struct service *s, uint64_t key);

/* -- one diagnosis, in the steps of engine/comparison.h --------------------------------- */

struct diagnosis {
    struct comparison *comparison;
    struct differences *differences;
    const struct difference *results;
    size_t result_count;
    int64_t began_at;
    int64_t recent_since;        /* 0 unless recent letters are compared with earlier ones */
    const char *neighbors_error; /* set by the caller; may be NULL */
};

/* `permitted` are the caller's queue patterns. */
void diagnosis_begin(struct diagnosis *d, struct service *s, uint64_t key, struct span permitted);
/* The same for a comparison of the cause's recent letters with its earlier ones, which is never stored. */
void diagnosis_begin_recent(struct diagnosis *d, struct service *s, uint64_t key,
                            struct span permitted);
/* After comparison_prepare; any thread. */
void diagnosis_rank(struct diagnosis *d);
/* Stores the result, unless the stored one is better. Appends that of the two to `reply` as JSON. */
void diagnosis_finish(const struct diagnosis *d, struct service *s, struct buf *reply);
void diagnosis_release(struct diagnosis *d);
