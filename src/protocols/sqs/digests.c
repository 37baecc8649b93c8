#include "protocols/sqs/digests.h"

#include "base/hash.h"

const char *digests_add(struct digests *d, uint64_t id, struct span body) {
    struct digest *slot = &d->slots[id % DIGEST_SLOTS];
    slot->id = id;
    slot->checksum = hash64(body, 0);
    md5_of(body, slot->md5);
    return slot->md5;
}

const char *digests_find(const struct digests *d, uint64_t id, struct span body) {
    const struct digest *slot = &d->slots[id % DIGEST_SLOTS];
    return slot->id == id && slot->checksum == hash64(body, 0) ? slot->md5 : NULL;
}
