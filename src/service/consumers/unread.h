/* Keeps the deliveries leased that wait unread in a stream. A client that has reached its limit stops reading, and cannot extend the
 * leases of messages that it has not seen. Not durable. Loop thread.
 *
 * U1 A delivery is *unread* until its client settles or extends it, or a later delivery of the same stream.
 * U2 When the lease of an unread delivery ends, it is renewed if the stream is open and an extension by its client still lasts.
 * U3 A renewal is no longer than the stream's own lease, and ends at most an hour after the delivery.
 * U4 When the last read delivery of a stream ends, the extensions so far last at most one more lease.
 * U5 A client may also extend a delivery that has expired, or whose stream has ended. That counts for its open streams, which have the
 *    same queue and worker name.
 *
 * See src/engine/delivery/README.md#unread-deliveries. */
#pragma once

#include "engine/messages.h"

struct unread_stream;
struct unread_streams;

struct unread_streams *unread_streams_new(struct engine *engine);
void unread_streams_free(struct unread_streams *all); /* after all are closed */

/* `claim` has the stream's lease, and must outlive it. */
struct unread_stream *unread_stream_open(struct unread_streams *all, struct span queue,
                                         struct span worker, const struct claim *claim);
void unread_stream_close(struct unread_stream *stream); /* accepts NULL */
/* Call it with the claimed messages, in the order in which they are sent. */
void unread_note_deliveries(struct unread_stream *stream, int64_t now, const uint64_t *ids,
                            size_t n);
/* Call it when one of those deliveries ends, by any means. */
void unread_note_end(struct unread_stream *stream, int64_t now, uint64_t id);

/* Call it before engine_settle, with the items of one client. */
void unread_note_settlements(struct unread_streams *all, int64_t now, struct span queue,
                             const struct settle *items, size_t n);
/* The new end of a lease that has ended. It is not after `now` if the lease expires. */
int64_t unread_renewal(const struct unread_streams *all, int64_t now, uint64_t id);
/* Call when server time has moved back. */
void unread_correct_times(struct unread_streams *all, int64_t now);
