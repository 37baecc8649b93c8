/* The steps of claiming and settling that several operations share. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Records one delivery of a pending message (claim.c). */
void hand_out(struct engine *e, struct slot *s, int64_t now, int64_t lease_ms,
              const struct claim *claim, bool in_company);

/* The error with which engine_settle would refuse an item that is not late, apart from disk space. */
enum err settle_check(struct engine *e, const struct queue *q,
                      const struct settle *item) MUST_CHECK;

/* Leases a dead letter, and takes it out of the job that has selected it. Needs LOG_STATE_ROOM (letter_leases.c). */
void lease_letter(struct engine *e, uint32_t slot, int64_t until);
/* Applies a checked item to its leased dead letter. */
void settle_letter(struct engine *e, uint32_t slot, int64_t now, const struct settle *item);

/* An upper bound on the log space of amend_message (amend.c). */
size_t amendment_bytes(const struct engine *e, const struct slot *s, const struct amendment *a);
/* Writes the message again with other headers. ERR_TOO_LARGE, ERR_DISK_FULL. */
enum err amend_message(struct engine *e, const struct slot *s,
                       const struct amendment *a) MUST_CHECK;
/* True if the queue's delivery limit allows the message no further delivery. */
bool message_is_at_delivery_limit(const struct engine *e, const struct queue *q,
                                  const struct slot *s);
