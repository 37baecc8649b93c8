#include "base/hash.h"

#include "base/logging.h"
#include "base/mem.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <stdlib.h>

#ifdef HAVE_XXH3_DISPATCH
/* Uses the processor's widest vector instructions. xxh_x86dispatch.h conflicts with XXH_INLINE_ALL. */
uint64_t XXH3_64bits_withSeed_dispatch(const void *p, size_t n, uint64_t seed);
#define DISPATCH_BYTES_MIN 512
#endif

uint64_t hash64(struct span s, uint64_t seed) {
#ifdef HAVE_XXH3_DISPATCH
    if (s.n >= DISPATCH_BYTES_MIN)
        return XXH3_64bits_withSeed_dispatch(s.p, s.n, seed);
#endif
    return XXH3_64bits_withSeed(s.p, s.n, seed);
}

struct hash_stream {
    XXH3_state_t *state; /* aligned, as only XXH3_createState does it */
};

struct hash_stream *hash_stream_new(uint64_t seed) {
    struct hash_stream *h = mem_alloc(sizeof *h);
    h->state = XXH3_createState();
    if (h->state == NULL)
        log_fatal("out of memory bytes=%zu", sizeof *h->state);
    (void)XXH3_64bits_reset_withSeed(h->state, seed);
    return h;
}

void hash_stream_free(struct hash_stream *h) {
    if (h == NULL)
        return;
    (void)XXH3_freeState(h->state);
    free(h);
}

void hash_stream_add(struct hash_stream *h, struct span s) {
    (void)XXH3_64bits_update(h->state, s.p, s.n);
}

uint64_t hash_stream_sum(const struct hash_stream *h) {
    return XXH3_64bits_digest(h->state);
}

struct hash128 hash128(struct span s, uint64_t seed) {
    XXH128_hash_t h = XXH3_128bits_withSeed(s.p, s.n, seed);
    return (struct hash128){.lo = h.low64, .hi = h.high64};
}
