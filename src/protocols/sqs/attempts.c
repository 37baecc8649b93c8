#include "protocols/sqs/attempts.h"

#include "base/limits.h"
#include "base/mem.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define KNOWN_MS 300000

static void forget_oldest(struct attempts *all) {
    struct attempt *a = all->oldest;
    all->oldest = a->newer;
    if (all->oldest == NULL)
        all->newest = NULL;
    hash_table_remove(&all->by_key, &a->by_key);
    free(a);
}

void attempts_release(struct attempts *all) {
    while (all->oldest != NULL)
        forget_oldest(all);
    hash_table_release(&all->by_key);
}

struct hash128 attempt_key(struct span queue, struct span id) {
    return hash128(id, hash64(queue, 0));
}

struct attempt *attempts_find(struct attempts *all, int64_t now, struct hash128 key) {
    while (all->oldest != NULL && all->oldest->at + KNOWN_MS <= now)
        forget_oldest(all);
    for (struct hash_link *l = hash_table_first(&all->by_key, key.lo); l != NULL;
         l = hash_table_next(l)) {
        struct attempt *a = (struct attempt *)l;
        if (a->key.lo == key.lo && a->key.hi == key.hi && a->n > 0)
            return a;
    }
    return NULL;
}

void attempts_note(struct attempts *all, int64_t now, struct hash128 key,
                   const struct handle *handles, size_t n) {
    struct attempt *old = attempts_find(all, now, key);
    if (old != NULL)
        old->n = 0;
    if (all->by_key.count >= LIMIT_SQS_ATTEMPTS)
        forget_oldest(all);
    struct attempt *a = mem_alloc(sizeof *a);
    assert(n > 0 && n <= sizeof a->handles / sizeof *a->handles);
    a->key = key;
    a->at = a->given_at = now;
    a->n = n;
    memcpy(a->handles, handles, n * sizeof *handles);
    hash_table_add(&all->by_key, &a->by_key, key.lo);
    *(all->newest != NULL ? &all->newest->newer : &all->oldest) = a;
    all->newest = a;
}
