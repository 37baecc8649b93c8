/* Field tables as JSON, and back. */
#include "model/metadata/value.h"
#include "wire/amqp/method.h"
#include "wire/amqp/table.h"

#include <assert.h>

void table_to_json(const amqp_table_t *t, const char *skip, struct buf *out) {
    struct buf wire;
    buf_init(&wire, SIZE_MAX);
    table_write(t, &wire);
    headers_to_json(span_of(wire.p + 4, wire.n - 4), skip, out);
    buf_release(&wire);
}

amqp_table_t table_from_json(struct method_pool *p, const struct json *object) {
    struct buf wire;
    buf_init(&wire, SIZE_MAX);
    table_wire_from_json(object, &wire);
    amqp_table_t t;
    enum err e = table_read(p, buf_span(&wire), &t);
    assert(e == OK);
    buf_release(&wire);
    return t;
}
