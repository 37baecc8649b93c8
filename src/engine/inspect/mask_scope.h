/* Which masks apply to a message, and how they follow its copies and outlive their queues (src/service/README.md#masks).
 * Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Set in the queue number of a trail's entry that only selects a mask. No queue has such a number, so routing ignores the entry. */
#define MASK_ONLY (UINT64_C(1) << 63)

/* The queue's policy member, or NULL. */
const struct json *queue_mask(const struct engine *e, struct span queue);
/* True if the queue with this number has a mask, or has left one behind at its deletion. */
bool trail_entry_has_mask(const struct engine *e, uint64_t number);

/* The queues to which `queue` may move a dead letter: its target, or those bound to its dead-letter topic. Stops and returns
 * false when f does. */
bool mask_destinations_each(const struct engine *e, struct span queue,
                            bool (*f)(void *ctx, struct span queue), void *ctx);

/* A view with only the members of a stored record and the queues that select its masks. The headers of a collected letter stay in
 * its envelope. */
struct message_view mask_view_of(const struct engine *e, const struct slot *s,
                                 const struct record_message *stored);

/* The same for the queue that the record names. */
struct message_view mask_view_of_record(const struct engine *e, const struct record_message *m);

/* Every move and copy of a message calls this. Returns the trail of `after`, with an entry for each mask that the message has `before`
 * and would otherwise lose. `after` needs only the members that are certain to remain. The result may be in `buffer`, as may the trails
 * of the views. */
struct span mask_carry(const struct engine *e, const struct message_view *before,
                       const struct message_view *after,
                       uint8_t buffer[static TRAIL_MAX * TRAIL_ENTRY_BYTES]);

/* The image of an empty, deleted queue that keeps the name and mask of `q`. Its texts are appended to the
 * empty buffer `storage`. False if `q` has no mask. */
bool mask_tombstone(const struct engine *e, const struct queue *q, struct buf *storage,
                    struct record_queue *ret);
/* Trails name a queue by its number, which ends with it. These records lead from that number to an id of
 * the name, and from there to the name's latest tombstone. */
enum { MASK_LINKS = 2 };
void mask_links(const struct queue *q, const struct record_queue *tombstone,
                struct record_topic_key ret[static MASK_LINKS]);
bool queue_is_tombstone(const struct queue *q);
