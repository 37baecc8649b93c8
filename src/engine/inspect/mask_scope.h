/* Which masks apply to a message, and how they follow its copies and outlive their queues (docs/design/security.md#masks).
 * Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Set in the queue number of a trail's entry that only selects a mask. No queue has such a number, so routing ignores the entry. */
#define MASK_ONLY (UINT64_C(1) << 63)

/* The queue's policy member, or NULL. */
const struct json *queue_mask(const struct engine *e, struct span queue);

/* The queues to which `queue` may move a dead letter: its target, or those bound to its dead-letter topic. Stops and returns
 * false when f does. */
bool mask_destinations_each(const struct engine *e, struct span queue,
                            bool (*f)(void *ctx, struct span queue), void *ctx);

/* A view with only the members of a stored record and the queues that select its masks. The headers of a collected letter stay in
 * its envelope. */
struct message_view mask_view_of(const struct engine *e, const struct slot *s,
                                 const struct record_message *stored);

/* Returns the trail for a copy of `original` in the queue `to`: `trail`, and an entry for each other queue whose mask applies to the
 * original. Every operation that copies a message calls it. The result is valid until the next call. */
struct span mask_carry(struct engine *e, const struct message_view *original,
                       const struct queue *to, struct span trail);
/* The same for an earlier record of a message that has since moved from the record's queue to `to`. */
struct span mask_carry_from_stored(struct engine *e, const struct record_message *stored,
                                   const struct queue *to);
/* Returns the trail for a move of the message. A move may replace the origin, which then becomes the first origin. If there is one
 * already, the trail keeps the origin's mask, and the result is in `buffer`. */
struct span mask_carry_origin(struct engine *e, const struct slot *s,
                              const struct record_message *stored,
                              uint8_t buffer[static TRAIL_MAX * TRAIL_ENTRY_BYTES]);

/* The image of an empty, deleted queue that keeps the name and mask of `q`. Its texts are appended to the
 * empty buffer `storage`. False if `q` has no mask. */
bool mask_tombstone(const struct engine *e, const struct queue *q, struct buf *storage,
                    struct record_queue *ret);
/* Trails name a queue by its number, which ends with it. These records lead from that number to an id of
 * the name, and from there to the name's latest tombstone. Writes at most two, and returns their count. */
size_t mask_links(const struct engine *e, const struct queue *q,
                  const struct record_queue *tombstone, struct record_topic_key *ret);
bool queue_is_tombstone(const struct queue *q);
