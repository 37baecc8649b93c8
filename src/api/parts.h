/* Large payloads in replies: they are read and written on another thread, when all that the reply says is
 * on disk. Until then the reply's text lacks them. Loop thread. */
#pragma once

#include "api/front.h"

/* engine_message, or engine_letter when no queue is named, for a reply that shows it: a large payload is
 * put in later, where the view of it stands, unless `flags` (of view.h) leave it out. The view names only
 * the candidate queues that `reader` may access. */
enum err parts_message(struct api *api, const struct principal *reader, struct span queue,
                       uint64_t id, unsigned flags, struct message_view *ret) MUST_CHECK;
/* Likewise for an export, which shows a letter that was sent to a broker as the dead letter that it was. */
enum err parts_sent_letter(struct api *api, struct span queue, uint64_t id,
                           struct message_view *ret) MUST_CHECK;
/* The reply at work is that payload alone. */
void parts_are_all(struct api *api);
/* Bytes of payload that the reply at work lacks. */
size_t parts_bytes(const struct api *api);
/* Calls `finish` on the body once it contains all payloads: immediately, or on the other thread with a
 * copy of `context`. */
void parts_finish(struct api *api, struct buf *body,
                  void (*finish)(void *context, struct buf *body), void *context,
                  size_t context_bytes);

/* Forgets them: the reply tells of something else. */
void parts_forget(struct api *api);
/* Of a reply that is written over several turns, in each of them. */
void parts_open(struct api *api, struct parts *parts);
void parts_release(struct parts *parts);
/* Has the connection wait until they are in the reply, and answers; takes its body. */
void parts_fill(struct api *api, struct connection *k, const struct reply *r);
