/* Decides which message in flight a consumer has copied (src/engine/redrive/README.md#matching-a-copy). Pure functions; any thread. */
#pragma once

#include "model/dialect/attempt.h"

enum copy_question {
    COPY_FIND_ORIGIN,      /* for an error queue: in which queue did it fail? */
    COPY_FIND_PREDECESSOR, /* for a job, a breaker or an ordering key: which message does it replace? */
};

/* A message in flight with the copy's content. */
struct copy_candidate {
    uint32_t handle;   /* the caller's */
    uint64_t sequence; /* of its delivery */

    /* copy_match_narrow reads only these. */
    bool is_held_by_publisher;
    struct label_match labels;
    bool uses_other_lot; /* its queue's last letter went to another error queue */

    uint64_t owner; /* the number of the queue to which it belongs */
    bool
        is_forbidden; /* by the publisher's permissions, or because that queue cannot be an origin */
    bool is_other_subscriber; /* the publisher consumes another queue of its exchange */
    bool is_routed_for; /* the copy takes a route that only a failure of this message would take */
    bool is_redriven;

    /* For the origin. */
    bool is_in_relay;   /* it has passed a delay that the copy's x-death lacks */
    bool is_in_x_death; /* the copy's x-death names its owner */
    bool is_unlisted;   /* the error queue's `allow_from` omits its owner */

    /* For the predecessor. */
    enum copy_kind kind;
    uint32_t job; /* in which it is open, or 0 */
    bool has_same_ids;
    bool is_with_listener; /* it is a redriven letter that a consumer of a DLQ holds */
    bool has_earlier_copy;
    bool is_named;       /* the copy's headers name its owner */
    bool is_returned_to; /* the copy would be its retry */
};

enum copy_verdict { COPY_MATCH_NONE, COPY_MATCH_ONE, COPY_MATCH_AMBIGUOUS };

/* Moves the best candidates to the front, beginning with the earliest delivery, and sets `ret_count` to their number. Those of
 * COPY_MATCH_ONE are interchangeable. The array keeps all its elements. */
enum copy_verdict copy_match_decide(enum copy_question question, struct copy_candidate *candidates,
                                    size_t count, size_t *ret_count);

/* Its first step, which moves the plausible candidates to the front and returns their number. A caller may run it beforehand, and
 * collect the other facts only for those. */
size_t copy_match_narrow(struct copy_candidate *candidates, size_t count);

/* True if a copy of this kind may or may not report a failure. */
static inline bool copy_kind_is_doubtful(enum copy_kind kind) {
    return kind == COPY_PASSED_ON || kind == COPY_SUSPECT;
}
