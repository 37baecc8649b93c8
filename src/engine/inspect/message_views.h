/* Builds the views of messages, and lists the pending ones. */
#pragma once

#include "engine/store/context.h"

/* All that is told of a message; the spans as in engine_message. A payload of more bytes than that is not
 * read: its p is NULL. */
void view_slot(struct engine *e, const struct slot *s, size_t payload_most,
               struct message_view *ret);
/* The same, but headers that are stored only in the envelope are not converted to JSON. */
void view_stored(struct engine *e, const struct slot *s, size_t payload_most,
                 struct message_view *ret);
/* What reading the view counts against LIMIT_WALK_BYTES. */
static inline size_t view_read_bytes(const struct message_view *v) {
    return v->payload.n + (v->headers.n > v->envelope.n ? v->headers.n : v->envelope.n) +
           v->detail.n + 512;
}

/* The ids of what is pending in a queue, in order of arrival behind that one: at most so many. */
size_t list_waiting(const struct engine *e, const struct queue *q, uint64_t after,
                    uint64_t *ret_ids, size_t most);
