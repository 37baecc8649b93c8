/* Combines the alerts about the causes or the health of several queues into one chat message (src/alerts/README.md#alerts).
 * Internal to src/alerts/. Loop thread. */
#pragma once

#include "base/json.h"
#include "model/policy/alert.h"

bool alert_is_for_chat(const struct alert *a);
/* True for the alerts that follow the schedule below. Those about health form waves instead (backlog.h). */
bool digest_applies(const struct alert *a);
/* Appends one document for alerts of one kind. The documents are untrusted, and may be reordered.
 * Causes with the same title become one entry. */
void digest_write(enum alert_kind kind, struct json **documents, size_t count, struct buf *out);

/* The channels that have recently received a digest. Their next alerts are held back, to be raised together. Starts as zeros. */
struct digest_schedule {
    struct digest_sent *items;
    size_t count;
};

void digest_schedule_release(struct digest_schedule *s);
/* Ends the waits that are over. Call it before each round of alerts. */
void digest_schedule_advance(struct digest_schedule *s, int64_t now);
bool digest_is_due(const struct digest_schedule *s, enum alert_kind kind, uint64_t receiver,
                   int64_t now);
void digest_note_sent(struct digest_schedule *s, enum alert_kind kind, uint64_t receiver,
                      int64_t now);
