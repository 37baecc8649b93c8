/* Who has a message, as whoever claimed it counts: a number that stands beside the lease, and is told what becomes
 * of it. Not durable: after a restart nobody is named. */
#pragma once

#include "model/message.h"

struct engine_state;
struct slot;

/* What happened to a message that `holder` had, or has: EVENT_CLAIMED, EVENT_NONE (its lease was extended), else
 * what ended the claim. `until`: the end of its lease; 0 = it has none. `bytes`: of its payload. */
typedef void claim_told(void *ctx, uint32_t holder, uint64_t id, enum event event, int64_t at,
                        int64_t until, uint32_t bytes);

enum holder_flag {
    HOLDER_IS_LOST = 1,         /* nothing shows that its process is still alive */
    HOLDER_HAD_OTHERS = 2,      /* it has had other messages in flight since `since` */
    HOLDER_HAD_SUSPECTS = 4,    /* another isolated message may have killed its process */
    HOLDER_IS_DISCONNECTED = 8, /* it is lost because its connection has ended */
};
/* Returns enum holder_flag bits, for a holder that has left message `id` unsettled. */
typedef unsigned holder_query(void *ctx, uint32_t holder, uint64_t id, int64_t since);

struct holders {
    claim_told *told;    /* NULL: nobody is told */
    holder_query *query; /* may be NULL */
    void *ctx;
};

/* It was handed out to that one (0 = nobody who counts). */
void holder_set(struct engine_state *st, struct slot *s, uint32_t holder);
/* After the change of a message that was in processing, while it has its extra. `has_it`: still. */
void holder_follow(struct engine_state *st, const struct slot *s, enum event event, int64_t at,
                   bool has_it);
/* The enum holder_flag bits for a message in processing; 0 if its holder is unknown. */
unsigned holder_flags(const struct engine_state *st, const struct slot *s);
/* A message is gone, or about to be. */
void holder_forget(struct engine_state *st, const struct slot *s);
