/* The file of stored diagnoses: any bytes are accepted, and the entries that were read survive a second round. */
#include "base/hash.h"
#include "base/le.h"
#include "service/diagnosis/cache.h"

#include <assert.h>

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct diagnosis_cache first = {0}, second = {0};
    struct buf file = {.max = SIZE_MAX};
    uint8_t hash[8];
    le_put64(hash, hash64(span_of(data, size), 0));
    buf_add(&file, hash, sizeof hash);
    buf_add(&file, data, size);
    diagnosis_cache_decode(&first, buf_span(&file));
    buf_clear(&file);
    diagnosis_cache_encode(&first, &file);
    diagnosis_cache_decode(&second, buf_span(&file));
    assert(second.count == first.count);
    diagnosis_cache_release(&first);
    diagnosis_cache_release(&second);
    buf_release(&file);
    return 0;
}
