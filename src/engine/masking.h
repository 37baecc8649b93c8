/* The boundary between stored data and people (src/service/README.md#masks). Everything that can hold a masked value passes
 * through one of these functions before a person or a filter sees it. Deliveries to consumers do not.
 *
 *   a message                    engine_mask        called by whoever shows it, usually through api/parts.h
 *   a line of its history        mask_history_line  called by engine_history
 *   a job, an audit entry        mask_job, mask_audit_entry  called by engine_job, engine_jobs and engine_audit
 *   a cause, a breaker's cause   mask_cause, mask_stored_causes  before they are stored, because they outlive the message
 *
 * Alerts, events, metrics and the doctor are built from these. */
#pragma once

#include "model/message.h"

struct engine;

/* Applies the masks of the message's queue and of the queues that it came from, and sets is_masked if
 * they hide anything. The new texts are valid until the next call; the original ones are untouched. */
void engine_mask(struct engine *e, struct message_view *m);
/* Directly after engine_mask: sets m->decoded if the payload has wrappers. */
void engine_unwrap(struct engine *e, struct message_view *m);
/* Writes the ids of the queue's newest messages in any state, the newest first, and returns their count. */
size_t engine_mask_sample(const struct engine *e, struct span queue, uint64_t *ret_ids, size_t max);
/* True if this entry of a mask, on its own, selects a value of the unmasked message. */
bool engine_mask_entry_matches(struct engine *e, struct span entry, struct message_view m);
/* True if queue `to` masks everything that queue `from` does. */
bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to);
/* The queues whose masks apply to the message; a name may be empty or repeated. Stops and returns false
 * when f does. */
bool mask_queues_each(const struct engine *e, const struct message_view *m,
                      bool (*f)(void *ctx, struct span queue), void *ctx);
/* Those whose masks it keeps when it leaves its queue. An error queue's `allow_from` counts only if the origin is unknown. */
bool mask_kept_queues_each(const struct engine *e, const struct message_view *m,
                           bool (*f)(void *ctx, struct span queue), void *ctx);
/* True if any queue has a mask. It may visit all queues. */
bool engine_has_masks(const struct engine *e);
