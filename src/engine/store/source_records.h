/* Finds and writes the entries of sources, and tells where a collected letter belongs. */
#pragma once

#include "engine/store/context.h"

/* The default destination of a letter. May read the log; the spans are then valid until e->provenance changes. */
struct letter_destination letter_destination_of(struct engine *e, const struct slot *s);

/* True for a dead letter of another broker, even while the queue has no source. */
bool letter_is_collected(struct engine *e, const struct slot *s);

struct source_entry *source_definition(const struct engine *e, struct span name); /* or NULL */
bool source_is_outbox(const struct json *definition);

size_t source_bytes(const struct record_source *r);
void append_source(struct engine *e, const struct record_source *r);
/* One frame. `entry` may be NULL. */
enum err emit_source_records(struct engine *e, enum log_use use,
                             const struct record_source *records, size_t count,
                             const struct audit_entry *entry);
