/* Claims that wait for a message (service/consumers/long_poll.h). A waiter is made when a claim
 * found nothing, and ends with its reply: because a message came, its time is up, its queue was
 * deleted, or the server drains. When its client goes, it just ends: nothing is claimed for nobody.
 * Loop thread. */
#pragma once

#include "api/messages/bodies.h"
#include "net/loop.h"

struct api;
struct call;
struct connection;

/* How the reply to a claim looks. */
enum claim_shape {
    /* each with "paused" when that is why there was nothing */
    CLAIM_ONE,          /* {"claimed": ..., "message": ...} */
    CLAIM_MANY,         /* {"claimed": ..., "messages": [...]} */
    CLAIM_AFTER_SETTLE, /* {"results": [...], "messages": [...]} */
};

/* Makes the call wait: its reply comes later, by call_answer. Everything is copied. `results`
 * is the JSON of CLAIM_AFTER_SETTLE. */
enum err waiter_add(struct call *c, const struct claim_body *claim, enum claim_shape shape,
                    struct span results) MUST_CHECK;

/* Answers the waiter with this claim id now, without messages. False if there is none. */
bool waiter_end_by_claim_id(struct api *api, uint64_t claim_id);
