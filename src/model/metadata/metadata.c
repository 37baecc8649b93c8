#include "model/metadata/metadata.h"

#include "base/be.h"
#include "model/metadata/properties.h"

#include <assert.h>

enum { DELIVERY_MODE_PERSISTENT = 2 };

struct metadata metadata_unpack(struct span envelope) {
    struct envelope v;
    struct properties p;
    if (envelope.n == 0 || envelope_unpack(envelope, &v) != OK ||
        !properties_read(v.properties, &p))
        return (struct metadata){0};
    return (struct metadata){.properties = {[STANDARD_MESSAGE_ID] = p.message_id,
                                            [STANDARD_CORRELATION_ID] = p.correlation_id,
                                            [STANDARD_CONTENT_TYPE] = p.content_type},
                             .headers = p.headers,
                             .flags = v.flags};
}

/* Returns the property's flag if it was appended, else 0. */
static unsigned add_text(enum property which, struct span text, struct buf *out) {
    if (text.p == NULL)
        return 0;
    assert(text.n <= STANDARD_PROPERTY_BYTES_MAX);
    buf_add_byte(out, (uint8_t)text.n);
    buf_add_span(out, text);
    return which;
}

void metadata_add_property_list(const struct metadata *m, uint8_t priority, struct buf *out) {
    size_t start = out->n;
    unsigned has = PROPERTY_DELIVERY_MODE;
    be_add16(out, 0);
    has |= add_text(PROPERTY_CONTENT_TYPE, m->properties[STANDARD_CONTENT_TYPE], out);
    if (m->headers.p != NULL) {
        has |= PROPERTY_HEADERS;
        be_add32(out, (uint32_t)m->headers.n);
        buf_add_span(out, m->headers);
    }
    buf_add_byte(out, DELIVERY_MODE_PERSISTENT);
    if (priority > 0) {
        has |= PROPERTY_PRIORITY;
        buf_add_byte(out, priority);
    }
    has |= add_text(PROPERTY_CORRELATION_ID, m->properties[STANDARD_CORRELATION_ID], out);
    has |= add_text(PROPERTY_MESSAGE_ID, m->properties[STANDARD_MESSAGE_ID], out);
    out->p[start] = (uint8_t)(has >> 8);
    out->p[start + 1] = (uint8_t)has;
}

static bool is_empty(const struct metadata *m) {
    for (size_t i = 0; i < STANDARD_PROPERTY_COUNT; i++)
        if (m->properties[i].p != NULL)
            return false;
    return m->headers.p == NULL && m->flags == 0;
}

void metadata_pack(const struct metadata *m, uint8_t priority, struct buf *out) {
    if (is_empty(m))
        return;
    struct buf list;
    buf_init(&list, SIZE_MAX);
    metadata_add_property_list(m, priority, &list);
    struct envelope v;
    envelope_init(&v);
    v.properties = buf_span(&list);
    v.flags = m->flags;
    envelope_pack(out, &v);
    buf_release(&list);
}
