/* The buffers move while they grow, so a span has only its length until the batch is sealed. */
#include "sources/runner/batch.h"

#include "base/limits.h"
#include "model/stacktrace/trace.h"
#include "sources/dialects.h"
#include "sources/stored_record.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define PREFIX_BYTES ((size_t)32 * 1024) /* kept of a value that cannot be stored whole */

void source_batch_init(struct source_batch *batch, const struct source_config *config,
                       struct source_limits limits, size_t payload_bytes_max) {
    const struct buf empty = {.max = SIZE_MAX};
    *batch = (struct source_batch){
        .config = config, .limits = limits, .payload_bytes_max = payload_bytes_max};
    batch->items = batch->item_bytes = batch->positions = batch->position_bytes = batch->receipt =
        batch->dialect_texts = empty;
}

void source_batch_release(struct source_batch *batch) {
    buf_release(&batch->items);
    buf_release(&batch->item_bytes);
    buf_release(&batch->positions);
    buf_release(&batch->position_bytes);
    buf_release(&batch->receipt);
    buf_release(&batch->dialect_texts);
}

void source_batch_clear(struct source_batch *batch) {
    if (batch->item_bytes.cap > 2 * batch->limits.batch_bytes)
        buf_release(&batch->item_bytes);
    batch->items.n = batch->item_bytes.n = batch->positions.n = batch->position_bytes.n = 0;
    batch->receipt.n = batch->live_count = 0;
}

bool source_batch_is_full(const struct source_batch *batch) {
    return batch->items.n >= batch->limits.batch_items * sizeof(struct source_item) ||
           batch->item_bytes.n >= batch->limits.batch_bytes;
}

struct buf *source_batch_receipt(struct source_batch *batch) {
    return &batch->receipt;
}

bool source_batch_commit(struct source_batch *batch) {
    return batch->commit(batch);
}

static struct span add_bytes(struct buf *out, struct span bytes) {
    buf_add_span(out, bytes);
    return span_of(NULL, bytes.n);
}

static struct span add_text(struct buf *out, struct span text, size_t max) {
    size_t start = out->n;
    source_text_add(text, max, out);
    return span_of(NULL, out->n - start);
}

void source_batch_set_position(struct source_batch *batch, struct source_position position) {
    assert(position.name.n <= SOURCE_IDENTITY_MAX && position.value.n <= SOURCE_IDENTITY_MAX);
    position.name = add_bytes(&batch->position_bytes, position.name);
    position.value = add_bytes(&batch->position_bytes, position.value);
    buf_add(&batch->positions, &position, sizeof position);
}

void source_batch_checkpoint(struct source_batch *batch, struct source_position position) {
    assert(position.name.n <= SOURCE_IDENTITY_MAX && position.value.n <= SOURCE_IDENTITY_MAX);
    struct source_item *items = (void *)batch->items.p;
    size_t count = batch->items.n / sizeof *items;
    if (count == 0 || items[count - 1].checkpoint.name.n > 0)
        return;
    items[count - 1].checkpoint.name = add_bytes(&batch->item_bytes, position.name);
    items[count - 1].checkpoint.value = add_bytes(&batch->item_bytes, position.value);
}

/* -- records --------------------------------------------------------------------------------- */

static void add_content(struct buf *out, const struct source_record *r, struct source_item *item) {
    struct metadata metadata = r->envelope.n > 0 ? metadata_unpack(r->envelope) : r->metadata;
    metadata.flags = (r->value.n == 0 && r->value.p == NULL ? ENVELOPE_NULL_PAYLOAD : 0) |
                     (r->key.n == 0 && r->key.p != NULL ? ENVELOPE_EMPTY_KEY : 0);
    item->key = add_bytes(out, r->key);
    item->payload = add_bytes(out, r->value);

    size_t start = out->n;
    if (r->envelope.n > 0)
        buf_add_span(out, r->envelope);
    else
        metadata_pack(&metadata, 0, out);
    item->envelope.n = out->n - start;

    start = out->n;
    source_origin_pack(&r->origin, out);
    item->provenance.n = out->n - start;
}

static void add_failure(struct buf *out, const struct source_record *r, struct source_item *item) {
    item->reason = r->reason != REASON_NONE ? r->reason : REASON_MAX_RETRIES;
    item->died_at = r->died_at;
    item->died_after = r->died_after;
    item->follows_backlog = r->follows_backlog;
    item->enqueued_at = r->enqueued_at;
    item->broker_headers = r->broker_headers;
    item->attempts = (uint8_t)MIN(MAX(r->origin.attempts, 1), LIMIT_POLICY_RETRIES);
    item->mark = redrive_mark_parse(r->redrive_mark);
    item->error_class = add_text(out, r->error_class, LIMIT_ERROR_CLASS);
    item->error = add_text(out, r->error, LIMIT_ERROR);

    size_t start = out->n, half = LIMIT_DETAIL / 2 - 4;
    struct buf shortened = {.max = LIMIT_DETAIL};
    if (r->detail.n <= LIMIT_DETAIL) {
        source_text_add(r->detail, LIMIT_DETAIL, out);
    } else if (trace_shorten(r->detail, LIMIT_DETAIL, &shortened)) {
        source_text_add(buf_span(&shortened), LIMIT_DETAIL, out);
    } else { /* in an unknown format, the root cause may be at either end */
        source_text_add(r->detail, half, out);
        buf_add_str(out, "\n...\n");
        source_text_add(span_of(r->detail.p + r->detail.n - half, half), half, out);
    }
    buf_release(&shortened);
    item->detail.n = out->n - start;
    if (r->error_class.n + r->error.n + r->detail.n > 0)
        return;

    /* Without an error, letters are grouped by where they failed. */
    start = out->n;
    buf_printf(out, "%s in ", r->reason != REASON_NONE ? reason_name(r->reason) : "unknown error");
    source_text_add(r->origin.topic.n > 0 ? r->origin.topic : r->origin.read_from,
                    LIMIT_FINGERPRINT / 2, out);
    buf_add_str(out, r->origin.consumer.n > 0 ? ", consumer " : "");
    source_text_add(r->origin.consumer, LIMIT_FINGERPRINT / 3, out);
    item->fingerprint.n = out->n - start;
}

static void truncate_record(struct source_record *r, const char *note) {
    r->key.n = MIN(r->key.n, LIMIT_KEY);
    r->value.n = MIN(r->value.n, PREFIX_BYTES);
    if (r->envelope.n + r->metadata.headers.n > PREFIX_BYTES / 16)
        r->envelope = r->metadata.headers = (struct span){0};
    if (!r->origin.is_incomplete || r->origin.note.n == 0) /* else the connector has explained it */
        r->origin.note = span_str(note);
    r->origin.is_incomplete = true;
}

bool source_batch_add(struct source_batch *batch, const struct source_record *record) {
    struct buf *out = &batch->item_bytes;
    struct source_record r = *record;
    r.origin.is_live |= !r.is_dead;
    if (r.envelope.n > 0)
        r.metadata = metadata_unpack(r.envelope);
    if (!r.origin.is_live && !r.origin.is_incomplete && !r.has_dialect_applied)
        source_dialect_read(batch->config, &r, &batch->dialect_texts);
    if (r.is_dead && !r.origin.is_live && !r.origin.is_incomplete)
        source_dialect_apply_queues(batch->config, &r);
    struct source_item item = {.available_at = r.available_at,
                               .ttl_ms = MIN(r.ttl_ms, LIMIT_DELAY_SECONDS * INT64_C(1000)),
                               .is_identity_weak = r.is_identity_weak,
                               .is_redelivered = r.is_redelivered};
    size_t start = out->n, header_bytes = r.envelope.n > 0 ? r.envelope.n : r.metadata.headers.n;
    size_t bytes = r.key.n + r.value.n + header_bytes;
    if (bytes <= batch->limits.item_bytes)
        add_content(out, &r, &item);
    bool is_cut = MAX(bytes, out->n - start) > batch->limits.item_bytes;
    bool is_too_large =
        is_cut || r.value.n > batch->payload_bytes_max || header_bytes > LIMIT_PROPERTIES;
    char text[128];
    if (is_too_large)
        snprintf(text, sizeof text, "The record has %zu bytes, %s.", bytes,
                 is_cut ? "and only its beginning could be stored"
                        : "which exceeds the payload or header limit");
    if (is_cut) {
        out->n = start;
        truncate_record(&r, text);
        add_content(out, &r, &item);
    }
    if (is_too_large && !r.is_dead) {
        r.is_dead = true;
        r.reason = REASON_PERMANENT;
        r.error_class = span_str("RecordTooLarge");
        r.error = span_str(text);
    }
    if (r.is_dead) {
        add_failure(out, &r, &item);
        item.copy_key = r.origin.is_live ? 0 : r.copy_key;
        item.digest = source_dialect_digest(batch->config, &r);
    }
    item.is_incomplete = r.origin.is_incomplete;
    item.identity = add_bytes(out, r.identity);
    item.sent_id = add_bytes(out, r.sent_id);
    buf_add(&batch->items, &item, sizeof item);
    batch->live_count += !r.is_dead;
    /* The detail of an incomplete record may hold the part that could not be parsed. */
    return !is_cut && !(item.is_incomplete && r.detail.n > LIMIT_DETAIL);
}

static const uint8_t *place(const uint8_t *at, struct span *const *spans, size_t count) {
    for (size_t i = 0; i < count; i++) {
        spans[i]->p = at;
        at += spans[i]->n;
    }
    return at;
}

static uint64_t digest_of(const void *config, const struct message_view *m) {
    struct source_record record;
    char *memory = stored_record_copy(m, false, &record);
    uint64_t digest = source_dialect_digest(config, &record);
    free(memory);
    return digest;
}

bool source_batch_seal(struct source_batch *batch) {
    struct source_item *items = (void *)batch->items.p;
    struct source_position *positions = (void *)batch->positions.p;
    batch->intake = (struct source_intake){.items = items,
                                           .count = batch->items.n / sizeof *items,
                                           .positions = positions,
                                           .position_count = batch->positions.n / sizeof *positions,
                                           .digest_of = digest_of,
                                           .ctx = batch->config};
    const uint8_t *at = batch->item_bytes.p;
    for (size_t i = 0; i < batch->intake.count; i++) {
        struct source_item *t = &items[i];
        struct span *const spans[] = {&t->key,         &t->payload, &t->envelope, &t->provenance,
                                      &t->error_class, &t->error,   &t->detail,   &t->fingerprint,
                                      &t->identity,    &t->sent_id};
        at = place(at, spans, sizeof spans / sizeof spans[0]);
        at = place(at, (struct span *const[]){&t->checkpoint.name, &t->checkpoint.value}, 2);
    }
    at = batch->position_bytes.p;
    for (size_t i = 0; i < batch->intake.position_count; i++)
        at = place(at, (struct span *const[]){&positions[i].name, &positions[i].value}, 2);
    return batch->items.n + batch->positions.n + batch->receipt.n > 0;
}
