#include "sources/pulsar/cursor.h"

#include "base/be.h"

enum { HEAD_BYTES = 48, LEDGER_BYTES = 24 };

void pulsar_cursor_pack(const struct pulsar_cursor *c, struct buf *out) {
    be_add64(out, c->id.ledger);
    be_add64(out, c->id.entry);
    be_add64(out, c->taken);
    be_add64(out, (uint64_t)c->publish_time);
    be_add64(out, c->retained_end.ledger);
    be_add64(out, c->retained_end.entry);
    for (const struct pulsar_ledger *l = c->ledgers; l < c->ledgers + c->ledger_count; l++) {
        be_add64(out, l->id);
        be_add64(out, (uint64_t)l->earliest);
        be_add64(out, (uint64_t)l->latest);
    }
}

struct pulsar_cursor pulsar_cursor_unpack(struct span packed) {
    const uint8_t *p = packed.p;
    if (packed.n < HEAD_BYTES || (packed.n - HEAD_BYTES) % LEDGER_BYTES != 0 ||
        packed.n > HEAD_BYTES + PULSAR_CURSOR_LEDGERS * LEDGER_BYTES)
        return (struct pulsar_cursor){0};
    struct pulsar_cursor c = {.id = {be_get64(p), be_get64(p + 8)},
                              .taken = be_get64(p + 16),
                              .publish_time = (int64_t)be_get64(p + 24),
                              .retained_end = {be_get64(p + 32), be_get64(p + 40)}};
    for (p += HEAD_BYTES; p < packed.p + packed.n; p += LEDGER_BYTES)
        c.ledgers[c.ledger_count++] = (struct pulsar_ledger){be_get64(p), (int64_t)be_get64(p + 8),
                                                             (int64_t)be_get64(p + 16)};
    return c;
}

static bool is_before(struct pulsar_id a, struct pulsar_id b) {
    return a.ledger != b.ledger ? a.ledger < b.ledger : a.entry < b.entry;
}

/* For an id at or before the cursor. An unreadable entry has the time 0. */
static bool is_repeat(const struct pulsar_cursor *c, struct pulsar_id id, int64_t publish_time) {
    /* A retained entry may be of any age, and is safe in the broker. */
    if (pulsar_cursor_is_retained(c, id) && publish_time <= c->publish_time)
        return true;
    for (const struct pulsar_ledger *l = c->ledgers; l < c->ledgers + c->ledger_count; l++)
        if (l->id == id.ledger)
            return publish_time == 0 || (publish_time >= l->earliest && publish_time <= l->latest);
    return false;
}

static void update_ledgers(struct pulsar_cursor *c, uint64_t ledger, int64_t publish_time) {
    struct pulsar_ledger *l = c->ledgers;
    if (c->ledger_count == 0 || l->id != ledger) {
        memmove(l + 1, l, sizeof c->ledgers - sizeof *l);
        *l = (struct pulsar_ledger){.id = ledger};
        c->ledger_count += c->ledger_count < PULSAR_CURSOR_LEDGERS;
    }
    if (publish_time != 0 && (l->earliest == 0 || publish_time < l->earliest))
        l->earliest = publish_time;
    if (publish_time != 0 && (l->latest == 0 || publish_time > l->latest))
        l->latest = publish_time;
}

bool pulsar_cursor_advance(struct pulsar_cursor *c, const struct pulsar_entry *e) {
    struct pulsar_id id = pulsar_entry_id(e);
    int64_t publish_time = e->metadata ? e->metadata->publish_time : 0;
    if (is_before(id, c->id) || (!is_before(c->id, id) && e->taken <= c->taken)) {
        if (is_repeat(c, id, publish_time))
            return false;
        *c = (struct pulsar_cursor){0}; /* a new message with an old id: another cluster */
    }
    update_ledgers(c, id.ledger, publish_time);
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
