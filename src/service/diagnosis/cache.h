/* The stored diagnoses, and their file in the data directory. Losing it loses no message. Internal to service/diagnosis/.
 *
 * The file is a little-endian hash64 of the rest, and a JSON array. One that does not match its hash is ignored. */
#pragma once

#include "base/hash_table.h"
#include "base/limits.h"
#include "engine/comparison_basis.h"
#include "service/diagnosis.h"

#define DIAGNOSES_FILE "diagnoses"

struct stored_diagnosis {
    int64_t computed_at;
    uint64_t size; /* the smaller of its two samples */
    struct span trigger;
    struct span redacted_trigger; /* empty in a diagnosis of release 0.6 */
    struct span report;           /* a JSON object */
};

/* Zeros are an empty cache. */
struct diagnosis_cache {
    struct cached_diagnosis *entries[LIMIT_DIAGNOSES];
    size_t count, check_next;
    struct hash_table by_key;
    bool is_changed; /* since the last diagnosis_cache_encode */
};

struct diagnosis_cache *diagnoses_cache(struct diagnoses *d);
void diagnosis_cache_release(struct diagnosis_cache *c);

/* NULL if there is none, or its basis no longer holds. Valid until the cause's next one is stored, or it is dropped. */
const struct stored_diagnosis *diagnosis_cache_get(struct diagnosis_cache *c,
                                                   const struct engine *e, uint64_t key);
/* Copies both. A full cache forgets its oldest entry. */
void diagnosis_cache_put(struct diagnosis_cache *c, const struct comparison_basis *basis,
                         const struct stored_diagnosis *d);
/* Examines the next few entries, and drops those whose basis no longer holds. */
void diagnosis_cache_check_some(struct diagnosis_cache *c, const struct engine *e);

/* The bytes of the file; none for an empty cache. */
void diagnosis_cache_encode(struct diagnosis_cache *c, struct buf *out);
/* Accepts any bytes. */
void diagnosis_cache_decode(struct diagnosis_cache *c, struct span bytes);

/* Any thread. A failed write leaves no file, because the old one may hold values that have been masked or purged since. */
void diagnosis_file_read(const char *directory, struct buf *out);
void diagnosis_file_write(const char *directory, struct span bytes);
