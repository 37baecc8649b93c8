/* Translates an alert's JSON document into the request body of its receiver. Texts from the document go only where the
 * receiver interprets no markup. Any thread. */
#pragma once

#include "model/policy/alert.h"

struct alert_event {
    const struct alert *alert;
    struct span document; /* untrusted, because any producer can write to the queue of alerts */
    uint64_t incident;    /* PagerDuty's deduplication key */
    bool resolves;
};

/* Appends the body, which fits the receiver's size limits. It has only links that lead to `desk_url`. */
void alert_event_write(const struct alert_event *event, struct span desk_url, struct buf *out);
