/* The steps of settling that several operations share. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* The error with which engine_settle would refuse an item that is not late, apart from disk space. */
enum err settle_check(struct engine *e, const struct queue *q,
                      const struct settle *item) MUST_CHECK;

void succeed_message(struct engine *e, struct slot *s, int64_t now);
/* The same, observing the policy `rewind` (rewind.h). `item` is the worker's report, or NULL. */
void succeed_in_order(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* Extends a lease that has ended, if its holder asks for that and the time limit allows it. Otherwise returns false. */
bool renew_ended_lease(struct engine *e, struct slot *s, int64_t now);
/* A message in processing is pending again, without a failure; delay_ms: until it is due. */
/* `is_exempt`: the delivery counts against no limit, as is the case while the breaker is not closed. */
void release_message(struct engine *e, const struct slot *s, int64_t now, int64_t delay_ms,
                     bool is_exempt);
