/* The header frame of a delivery. Pure; any thread. */
#pragma once

#include "model/lease_origin.h"
#include "wire/amqp/content.h"

struct content_out {
    uint64_t body_bytes;
    const struct envelope *envelope; /* NULL: the message came by another way */
    /* a JSON object as text: instead of the envelope's headers when that is NULL, or when
     * `replaces_headers` (it has no properties of its own); else not looked at */
    struct span headers;
    bool replaces_headers;
    uint8_t priority; /* without envelope; 0 = none */
    /* of redelivered messages of quorum queues; 0 = left out */
    uint32_t delivery_count, acquired_count;
    bool has_id;         /* x-nixie-id, x-nixie-lease */
    bool names_original; /* ORIGINAL_HEADER */
    uint64_t id;
    uint64_t publish_id; /* x-nixie-publish-id, with has_id; 0 = none */
    uint32_t lease;
    struct lease_origin lease_origin;
    /* Only for records of a source: */
    struct span key;      /* x-nixie-key; p is NULL if there is none */
    bool is_payload_null; /* x-nixie-payload-null */
};

/* Appends the header frame of a delivery. Never more than frame_max (at least FRAME_MAX_LEAST), which
 * has room for all properties but the headers. Of these it takes what fits, one after the other: the
 * source record's key, the message's own, then the deaths, the newest first; our counts and ids always. */
void content_write(struct buf *out, uint16_t channel, const struct content_out *c,
                   uint32_t frame_max);
