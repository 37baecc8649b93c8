/* The protocol-neutral metadata of a message: standard properties and typed headers. It is stored in
 * the message's envelope (src/protocols/README.md#message-model). Pure functions; any thread. */
#pragma once

#include "model/metadata/envelope.h"

enum standard_property { STANDARD_MESSAGE_ID, STANDARD_CORRELATION_ID, STANDARD_CONTENT_TYPE };
#define STANDARD_PROPERTY_COUNT 3
#define STANDARD_PROPERTY_BYTES_MAX 255

struct metadata {
    struct span properties[STANDARD_PROPERTY_COUNT]; /* p is NULL if not set */
    /* A header list (model/metadata/value.h). If p is NULL, the message's JSON headers are complete;
     * otherwise they are only a view of this list. */
    struct span headers;
    uint8_t flags; /* enum envelope_flag */
};

/* Spans point into the packed envelope, which may be empty. */
struct metadata metadata_unpack(struct span envelope);
/* Appends an envelope without routing keys, or nothing if the metadata is empty. */
void metadata_pack(const struct metadata *m, uint8_t priority, struct buf *out);
/* Appends only the property list, which is the last part of a packed envelope. */
void metadata_add_property_list(const struct metadata *m, uint8_t priority, struct buf *out);

/* The id under which the message was accepted: an import may have renumbered it. */
static inline uint64_t message_first_id(const struct message_view *m) {
    return m->origin_id != 0 ? m->origin_id : m->id;
}
