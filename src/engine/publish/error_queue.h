/* Error queues (docs/guides/error-queues.md): a framework publishes a failed message again, with its error in the headers, and acknowledges
 * the original. The new message is recorded as a failure in its origin, which moves to the error queue like any dead letter
 * (docs/design/dead-letters.md#error-queues). Internal to src/engine/. */
#pragma once

#include "engine/publish.h"
#include "engine/store/context.h"

/* The log space that error_queue_append needs in addition to the `message_bytes` of an ordinary message. 0 if the message must
 * stay ordinary: `q` is no error queue, or the records would not fit into a frame. */
size_t error_queue_room(const struct engine *e, const struct queue *q, const struct message_new *m,
                        size_t message_bytes);

/* Appends `record`, which was made from `m` for an error queue, to the open frame as a dead letter. If the message shows no
 * failure, returns false without appending it. Its original has failed in either case. */
bool error_queue_append(struct engine *e, int64_t now, const struct publisher *publisher,
                        const struct message_new *m, const struct record_message *record);

/* For a `record` that overflows its error queue instead: adds the masks of its origin, and returns the redriven message whose failure
 * it reports, or NULL. Writes nothing. */
const struct slot *error_queue_overflow(struct engine *e, int64_t now,
                                        const struct publisher *publisher,
                                        struct record_message *record);
/* Counts that result, unless it is NULL, as died again. Needs an open frame. */
void error_queue_fail_original(struct engine *e, const struct slot *original);

/* If the letter `s` came through an error queue, turns `m` back into the message that its framework expects in `to`, and returns
 * true. `to` is NULL if the letter is resent where it is stored. `m` is the letter's record or an edited copy, and `redrive_count`
 * includes this redrive. The new texts are valid until the next call. */
bool error_queue_restore(struct engine *e, const struct slot *s, const struct queue *to,
                         uint16_t redrive_count, struct record_message *m);
/* True if that function may change the letter, and therefore needs its payload. */
bool error_queue_may_restore(const struct engine *e, const struct slot *s, const struct queue *to);

/* True if the framework that rejected the letter `s` may have published a copy first, as a retry or to its error queue. Reads the
 * message. */
bool error_queue_may_have_copy(struct engine *e, const struct slot *s);
