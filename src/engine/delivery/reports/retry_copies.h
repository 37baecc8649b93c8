/* Tells whether the consumer of a message with a reported error has published a retry of it
 * (src/health/README.md#acknowledged-failures). A cache of fixed size, which exists only while workers report errors.
 * Internal to src/engine/. */
#pragma once

#include "engine/publish.h"
#include "engine/store/context.h"

enum { IDENTITY_CONTENT, IDENTITY_MESSAGE_ID, IDENTITY_QUEUE, IDENTITY_KEYS };

/* The hashes that a message may share with its retry; 0 = none. */
struct retry_identity {
    uint64_t keys[IDENTITY_KEYS];
};

/* Call it for each report. The first call also reads the newest messages, because a retry may precede its report. */
void retry_copies_open(struct engine *e, int64_t now);
void retry_copies_close(struct engine *e);
/* Closes the cache an hour after the last report. */
void retry_copies_expire(struct engine *e, int64_t now);

/* The other functions need an open cache. */

struct retry_identity retry_identity_of(struct engine *e, const struct slot *s);

void retry_copies_note_publish(struct engine *e, int64_t now, const struct publisher *publisher,
                               const struct queue *to, const struct record_message *m);
/* A message of `q` has been parked. It has a dead letter, so its acknowledgement is no further death. */
void retry_copies_note_parked(struct engine *e, int64_t now, const struct queue *q);
/* An error has been attached to a message in flight. */
void retry_copies_note_report(struct engine *e, int64_t now, const struct slot *s,
                              int64_t failed_at);

/* False if the retry of an acknowledged message may be older than the cache. */
bool retry_copies_cover(const struct engine *e, const struct slot *s);
/* The time of the last error that was attached to a message with this content, or 0. */
int64_t retry_copies_failed_at(const struct engine *e, const struct retry_identity *identity);
/* True if a retry that is newer than the message `id` has been published. */
bool retry_copies_follow(const struct engine *e, const struct retry_identity *identity,
                         uint64_t id);
/* True if a retry follows this failure of the message `id`. Each retry answers for one failure. */
bool retry_copies_take(struct engine *e, const struct retry_identity *identity, uint64_t id,
                       int64_t failed_at);
