/* A consumer's lock on one key of a queue (engine/key_locks.h). */
#pragma once

#include <stdint.h>

/* The holder owns it and sets `wake`; the engine sets the rest. It must not move while it is held. */
struct key_lock {
    /* A message of the key may have become claimable, or the queue was deleted. It must not call the engine. */
    void (*wake)(struct key_lock *lock);
    uint64_t queue, hash;
    int64_t until; /* also the end of the leases of its messages */
};
