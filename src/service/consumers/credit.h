/* Flow control for consumers that are pushed messages: a limit on unsettled deliveries, such as AMQP's
 * prefetch. A delivery may count against several credits, for example a consumer's and its channel's. */
#pragma once

#include <stdint.h>

struct credit {
    uint32_t limit; /* 0 = unlimited; it may be lowered below `used` */
    uint32_t used;
};

/* How many of `wanted` further deliveries the credit allows. */
static inline uint32_t credit_allows(const struct credit *c, uint32_t wanted) {
    uint32_t left = c->used < c->limit ? c->limit - c->used : 0;
    return c->limit == 0 || wanted < left ? wanted : left;
}
