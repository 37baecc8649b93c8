/* The messages in flight by content, as far as their copies matter. On a server with an error queue it has all of them, because any
 * can be the original of a parked one. Internal to src/engine/.
 *
 * I1 A claim is only noted. Its message is read once, when a copy next has to be matched.
 * I2 The index is a cache, and may have stale entries.
 * I3 Messages that no match can tell apart are twins. One entry represents them, with the earliest that is still in flight. */
#pragma once

#include "base/hash_index.h"
#include "model/dialect/copy_match.h"

#define REPUBLISH_CANDIDATES_MAX 1024 /* with equal content, apart from twins */

struct engine;
struct slot;

struct in_flight {
    struct noted_delivery {
        uint64_t id; /* 0 once it was taken */
        uint64_t sequence;
        uint32_t number;
        bool has_ambiguous_copy;
    } delivery;
    const void *connection; /* of its consumer, as in struct publisher */
    struct attempt_marks marks;
    uint64_t identity; /* a hash that twins share */
    uint32_t next_by_content, next_by_identity, next_twin, last_twin;
};

struct republish_index {
    struct in_flight *entries; /* 1..count; the first `indexed` have been read */
    uint32_t count, cap, indexed;
    uint64_t claims,
        claims_at_postponement; /* the second is 0 unless a publish waits for the index */
    struct hash_index by_content, by_identity;
    struct buf message;
    struct copy_candidate *candidates; /* of the latest search; a handle selects an entry */
    bool has_had_retry_rejected;       /* a claim from such a queue was noted */
};

void republish_index_init(struct republish_index *x);
void republish_index_release(struct republish_index *x);

/* True if `s` was resent, or its queue has a mask, `order: park` or `retry_rejected`. */
bool republish_matters(const struct engine *e, const struct slot *s);
/* False if the index does not need the message. */
bool republish_index_add(struct engine *e, const struct slot *s, const void *connection);
/* Reads long deliveries in advance if there are many. Returns when to call it again. */
int64_t republish_index_step(struct engine *e, int64_t now);

/* True if the original of this message, if it is a copy, can be found and read at once. Otherwise call it again later. */
bool republish_prefetch(struct engine *e, const struct message_new *m);
/* A check without false negatives: a message in flight may have the same content. */
bool republish_has_content(struct engine *e, const struct message_new *m);
/* The same for the hash of a content. It reads no message, so it is true while any are unread. */
bool republish_may_have_content(const struct engine *e, uint64_t content);

/* Sets `candidates` to the messages with this content, without any facts, and returns their number. */
size_t republish_index_search(struct engine *e, uint64_t content);
/* The message of one of them. */
const struct slot *republish_candidate(const struct engine *e, size_t index);
