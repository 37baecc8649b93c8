#include "sources/pulsar/chunks.h"

#include <assert.h>

enum { BUFFERED_BYTES_MAX = 32 * 1024 * 1024, IDS_BYTES_MAX = 4096 * sizeof(struct pulsar_id) };

static const char missing[] = "chunks of the message are missing";

static struct pulsar_entry *remove_partial(struct pulsar_chunks *c, struct pulsar_partial *p) {
    struct pulsar_entry *e = p->entry;
    c->count--;
    memmove(p, p + 1, (size_t)(c->items + c->count - p) * sizeof *p);
    return e;
}

/* A restarted producer can reuse a UUID, which is only its name and a sequence number. */
static struct pulsar_partial *find_partial(struct pulsar_chunks *c, uint64_t consumer,
                                           const Pw__Metadata *m) {
    for (size_t i = c->count; i-- > 0;) {
        const Pw__Metadata *first = c->items[i].entry->metadata;
        if (c->items[i].consumer != consumer || strcmp(first->chunk_uuid, m->chunk_uuid) != 0)
            continue;
        bool is_repeat = first->chunk_index == 0 && first->publish_time == m->publish_time;
        return m->chunk_index > 0 || is_repeat ? &c->items[i] : NULL;
    }
    return NULL;
}

static void append(struct pulsar_entry *whole, struct span bytes) {
    if (whole->is_truncated)
        return;
    if (whole->raw.n + bytes.n > PULSAR_BYTES_MAX) {
        pulsar_entry_truncate(whole);
        return;
    }
    size_t start = whole->raw.n - whole->payload.n;
    buf_add_span(&whole->raw, bytes);
    whole->payload = span_of(whole->raw.p + start, whole->raw.n - start);
}

static size_t buffered_bytes(const struct pulsar_chunks *c) {
    size_t bytes = 0;
    for (size_t i = 0; i < c->count; i++)
        bytes += c->items[i].entry->raw.n;
    return bytes;
}

struct pulsar_entry *pulsar_chunks_add(struct pulsar_chunks *c, uint64_t consumer,
                                       struct pulsar_entry *e, int64_t now) {
    if (e->error != NULL || e->metadata->chunk_count <= 1 || e->metadata->chunk_uuid == NULL)
        return e;
    uint32_t index = e->metadata->chunk_index;
    struct pulsar_partial *p = find_partial(c, consumer, e->metadata);
    if (p == NULL) {
        assert(c->count < PULSAR_PARTIALS_MAX);
        p = &c->items[c->count++];
        *p = (struct pulsar_partial){.consumer = consumer, .entry = e};
    } else {
        buf_add_span(&p->entry->ids, buf_span(&e->ids));
        if (index >= p->next_index)
            append(p->entry, e->payload);
        pulsar_entry_free(e);
        e = p->entry;
    }
    p->updated_at = now;
    if (index >= p->next_index)
        p->next_index = index + 1;
    if (p->next_index < e->metadata->chunk_count && e->ids.n < IDS_BYTES_MAX) {
        if (buffered_bytes(c) > BUFFERED_BYTES_MAX)
            pulsar_entry_truncate(e);
        return NULL;
    }
    if (e->error == NULL && e->payload.n != e->metadata->chunk_total_size)
        e->error = missing;
    return remove_partial(c, p);
}

struct pulsar_entry *pulsar_chunks_expire(struct pulsar_chunks *c, int64_t deadline,
                                          uint64_t *ret_consumer) {
    for (struct pulsar_partial *p = c->items; p < c->items + c->count; p++) {
        if (p->updated_at < deadline || c->count == PULSAR_PARTIALS_MAX) {
            p->entry->error = missing;
            *ret_consumer = p->consumer;
            return remove_partial(c, p);
        }
    }
    return NULL;
}

void pulsar_chunks_drop(struct pulsar_chunks *c, uint64_t consumer) {
    for (size_t i = c->count; i-- > 0;)
        if (consumer == 0 || c->items[i].consumer == consumer)
            pulsar_entry_free(remove_partial(c, &c->items[i]));
}
