/* Applies the queues' masks (model/mask.h) to messages. Every view that reaches a person or a filter
 * passes through here; deliveries to consumers do not. */
#pragma once

#include "model/message.h"

struct engine;
struct mask;
struct queue;
struct record_queue;
struct record_topic_key;
struct slot;

/* Applies the masks of the message's queue and of the queues that it came from, and sets is_masked if
 * they hide anything. The new texts are valid until the next call; the original ones are untouched. */
void engine_mask(struct engine *e, struct message_view *m);
/* Directly after engine_mask: sets m->decoded if the payload has wrappers. */
void engine_unwrap(struct engine *e, struct message_view *m);
/* True if queue `to` masks everything that queue `from` does. */
bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to);
/* The queues whose masks apply to the message; a name may be empty or repeated. Stops and returns false
 * when f does. */
bool mask_queues_each(const struct engine *e, const struct message_view *m,
                      bool (*f)(void *ctx, struct span queue), void *ctx);

/* -- internal to src/engine/ (docs/decisions/0046-masking.md) ---------------------------------- */

/* Adds the masks that apply to the message. engine/search/scan.c lists the members that they depend on. */
void mask_compile(const struct engine *e, const struct message_view *m, struct mask *ret);

/* The detail of one of the message's failures, as it may be shown. */
struct span mask_detail(struct engine *e, const struct slot *s, struct span error_class,
                        struct span detail);

/* The image of an empty, deleted queue that keeps the name and mask of `q`. Its texts are appended to the
 * empty buffer `storage`. False if `q` has no mask. */
bool mask_tombstone(const struct engine *e, const struct queue *q, struct buf *storage,
                    struct record_queue *ret);
/* Trails name a queue by its number, which ends with it. These records lead from that number to an id of
 * the name, and from there to the name's latest tombstone. Writes at most two, and returns their count. */
size_t mask_links(const struct engine *e, const struct queue *q,
                  const struct record_queue *tombstone, struct record_topic_key *ret);
bool queue_is_tombstone(const struct queue *q);
