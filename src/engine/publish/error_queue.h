/* Error queues (docs/guides/error-queues.md): a consumer publishes a failed message again, perhaps with its error in the headers, and
 * acknowledges the original. The new message is recorded as a failure in its origin, which moves to the error queue like any dead letter
 * (src/engine/delivery/dead_letters/README.md#error-queues). Internal to src/engine/. */
#pragma once

#include "engine/publish.h"
#include "engine/store/context.h"

/* True if the message has a framework's failure headers, on a server with an error queue. */
bool error_queue_reports_failure(const struct engine *e, const struct message_new *m);

struct letter_room {
    size_t bytes;
    size_t error_bytes; /* the longest error that fits */
};

/* The log space that error_queue_append needs in addition to the `message_bytes` of an ordinary message. 0 if the message must stay
 * ordinary: `q` is no error queue and the message is no failure of a resent letter, or the records would not fit into a frame. */
struct letter_room error_queue_room(const struct engine *e, int64_t now, const struct queue *q,
                                    const struct message_new *m, size_t message_bytes,
                                    size_t batch_count);

/* Appends `record`, which was made from `m`, to the open frame as a dead letter. `original` is the resent message that it copies, or
 * NULL if the caller has not looked for one. */
void error_queue_append(struct engine *e, int64_t now, const struct publisher *publisher,
                        const struct message_new *m, const struct record_message *record,
                        const struct slot *original, size_t error_bytes);

struct adoption_plan {
    size_t bytes;  /* of a frame; 0 if the message stays as it is */
    bool rewrites; /* its record */
};
struct adoption_plan error_queue_plan_adoption(struct engine *e, int64_t now,
                                               const struct publisher *publisher,
                                               const struct slot *s);
/* Makes a dead letter of a pending message of an error queue, or gives a letter the origin that the mapping declares. Needs an open
 * frame. True if it has an origin. */
bool error_queue_adopt(struct engine *e, int64_t now, const struct publisher *publisher,
                       const struct slot *s, struct adoption_plan plan);

/* For a `record` that overflows its error queue instead: adds the masks of its origin, and returns the redriven message whose failure
 * it reports, or NULL. It counts the failure for the health, but writes nothing. */
const struct slot *error_queue_overflow(struct engine *e, int64_t now,
                                        const struct publisher *publisher,
                                        struct record_message *record);
/* Counts that result, unless it is NULL, as died again. Needs an open frame. */
void error_queue_fail_original(struct engine *e, const struct slot *original);
