/* The consumer that has a message, as a number that the caller of engine_claim chooses. Not durable: after a restart, no holder is known. */
#pragma once

#include "health/evidence.h"
#include "model/message.h"

/* What happened to a message that `holder` had, or has: EVENT_CLAIMED, EVENT_NONE (its lease was extended), else
 * what ended the claim. `until`: the end of its lease; 0 = it has none. `bytes`: of its payload. */
typedef void claim_told(void *ctx, uint32_t holder, uint64_t id, enum event event, int64_t at,
                        int64_t until, uint32_t bytes);

enum holder_flag {
    HOLDER_IS_LOST = 1,         /* nothing shows that its process is still alive */
    HOLDER_HAD_OTHERS = 2,      /* it has had other messages in flight since `since` */
    HOLDER_HAD_SUSPECTS = 4,    /* another isolated message may have killed its process */
    HOLDER_IS_DISCONNECTED = 8, /* it is lost because its connection has ended */
    HOLDER_HAS_DIED = 16,       /* its process is dead, so its leases have ended */
};
/* Returns enum holder_flag bits, for a holder that has left message `id` unsettled. */
typedef unsigned holder_query(void *ctx, uint32_t holder, uint64_t id, int64_t since);

/* The spans are valid until the next claim or outcome. */
typedef struct worker_identity holder_identify(void *ctx, uint32_t holder);

/* Returns a new end for the lease of message `id`, which has ended. The lease expires unless that is after `now`. */
typedef int64_t holder_renew(void *ctx, int64_t now, uint64_t id);

struct holders {
    claim_told *told;          /* NULL: nobody is told */
    holder_query *query;       /* may be NULL */
    holder_identify *identify; /* may be NULL */
    holder_renew *renew;       /* may be NULL */
    void *ctx;
};
