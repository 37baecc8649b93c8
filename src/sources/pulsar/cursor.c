#include "sources/pulsar/cursor.h"

#include "base/be.h"

void pulsar_cursor_pack(const struct pulsar_cursor *c, struct buf *out) {
    be_add64(out, c->id.ledger);
    be_add64(out, c->id.entry);
    be_add64(out, c->taken);
    be_add64(out, (uint64_t)c->publish_time);
    be_add64(out, c->retained_end.ledger);
    be_add64(out, c->retained_end.entry);
}

struct pulsar_cursor pulsar_cursor_unpack(struct span packed) {
    const uint8_t *p = packed.p;
    if (packed.n != 48)
        return (struct pulsar_cursor){0};
    return (struct pulsar_cursor){.id = {be_get64(p), be_get64(p + 8)},
                                  .taken = be_get64(p + 16),
                                  .publish_time = (int64_t)be_get64(p + 24),
                                  .retained_end = {be_get64(p + 32), be_get64(p + 40)}};
}

static bool is_before(struct pulsar_id a, struct pulsar_id b) {
    return a.ledger != b.ledger ? a.ledger < b.ledger : a.entry < b.entry;
}

bool pulsar_cursor_advance(struct pulsar_cursor *c, const struct pulsar_entry *e) {
    struct pulsar_id id = pulsar_entry_id(e);
    int64_t publish_time = e->metadata ? e->metadata->publish_time : 0;
    if (is_before(id, c->id) || (!is_before(c->id, id) && e->taken <= c->taken)) {
        if (publish_time <= c->publish_time)
            return false;
        *c = (struct pulsar_cursor){0}; /* a new message with an old id: the cluster was rebuilt */
    }
    c->id = id;
    c->taken = e->taken;
    if (publish_time > c->publish_time)
        c->publish_time = publish_time;
    return true;
}

void pulsar_cursor_retain(struct pulsar_cursor *c) {
    c->retained_end = (struct pulsar_id){c->id.ledger, c->id.entry + 1};
}

bool pulsar_cursor_is_retained(const struct pulsar_cursor *c, struct pulsar_id id) {
    return is_before(id, c->retained_end);
}
