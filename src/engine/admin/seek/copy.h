/* Scanning a queue and copying its messages, for seeks and archives. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* Visits a queue's messages in order of arrival, except discarded ones. */
struct scan {
    uint64_t passed, fence; /* arrivals */
    uint32_t count;         /* messages of this step, at most RECORD_GONE_IDS */
    size_t bytes;           /* of their records, which the step may have to copy */
    struct time_budget budget;
    bool is_done;
};

void scan_begin_step(const struct engine *e, struct scan *s);
/* NULL at the end of the step, or of the scan. */
const struct slot *scan_next(struct engine *e, const struct queue *q, struct scan *s);

static inline bool slot_is_unfinished(const struct slot *s) {
    return s->state == STATE_PENDING || s->state == STATE_PROCESSING;
}

/* Identifies a message across its copies. */
static inline uint64_t message_publish_id(const struct record_message *m) {
    return m->publish_id ? m->publish_id : m->origin_id ? m->origin_id : m->id;
}

/* An upper bound on the frame that copy_message writes. */
size_t copy_frame_bytes(const struct engine *e, const struct slot *s);
/* When a message that came as a dead letter died, which its subscribers see as its publish time; else 0. */
int64_t forwarded_at(const struct engine *e, const struct slot *s);
/* Accepts a pending copy into `to`. If that is the message's own queue, the copy replaces it. The caller has checked the
 * room. Returns the message's creation time. */
int64_t copy_message(struct engine *e, int64_t now, const struct slot *s, const struct queue *to);
