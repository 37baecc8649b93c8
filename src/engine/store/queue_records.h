/* Builds and writes the records of queues. */
#pragma once

#include "engine/store/context.h"

/* The audit entry for a change of the queue `r`. It borrows its texts. */
struct audit_entry queue_audit_entry(const struct record_queue *r, int64_t now,
                                     enum audit_action action, const struct act *act,
                                     const char *result);
/* Writes the image of a queue that is not being dropped, and that entry, as one frame. ERR_DISK_FULL. */
enum err emit_queue_audited(struct engine *e, const struct record_queue *r, int64_t now,
                            enum audit_action action, const struct act *act,
                            const char *result) MUST_CHECK;

/* Whether a record that changes only the alert state may be written. It may use the disk's reserve. ERR_DISK_FULL. */
enum err check_alert_state(const struct engine *e, const struct record_queue *r) MUST_CHECK;

/* Whether a queue of that name may be created. ERR_TOO_MANY_QUEUES; ERR_INVALID for a reserved name. */
enum err check_new_queue(const struct engine *e, struct span name) MUST_CHECK;

struct record_queue new_queue(const struct engine *e, int64_t now, struct span name,
                              const struct policy *policy, const struct policy_texts *texts);
size_t queue_room(const struct queue *q); /* for a new image of it */
