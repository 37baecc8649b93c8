#include "engine/store/source_records.h"

#include "engine/sources.h"
#include "engine/store/append.h"
#include "engine/store/read.h"

struct source_entry *source_definition(const struct engine *e, struct span name) {
    return source_entry_at(&e->st.sources, SOURCE_ENTRY_DEFINITION, name, 0);
}

bool source_is_outbox(const struct json *definition) {
    return json_get(definition, "outbox") != NULL;
}

size_t source_bytes(const struct record_source *r) {
    return log_record_bytes(RECORD_SOURCE_META_BYTES + r->source.n, r->name.n + r->value.n);
}

void append_source(struct engine *e, const struct record_source *r) {
    append_record(e, &(struct any_record){RECORD_SOURCE, .source = *r});
}

static bool view(const struct engine *e, const struct source_entry *entry,
                 struct source_view *ret) {
    if (entry == NULL || entry->image.kind != SOURCE_ENTRY_DEFINITION)
        return false;
    *ret = (struct source_view){.name = entry->image.source,
                                .text = entry->image.value,
                                .definition = entry->definition,
                                .is_paused = source_entry_at(&e->st.sources, SOURCE_ENTRY_PAUSED,
                                                             entry->image.source, 0) != NULL};
    return true;
}

bool engine_source(const struct engine *e, struct span name, struct source_view *ret) {
    return view(e, source_definition(e, name), ret);
}

bool engine_source_at(const struct engine *e, size_t index, struct source_view *ret) {
    return index < e->st.sources.count && view(e, &e->st.sources.items[index], ret);
}

struct letter_destination letter_destination_of(struct engine *e, const struct slot *s) {
    uint8_t cached = slot_extra(&e->st, s)->destination;
    if (cached != DESTINATION_UNCACHED)
        return e->st.destinations.items[cached];
    struct record_message m;
    read_message_but(e, s, 0, &e->provenance, &m);
    return destination_of_record(&m);
}

bool letter_is_collected(struct engine *e, const struct slot *s) {
    return letter_destination_of(e, s).is_outbound;
}

enum err emit_source_records(struct engine *e, enum log_use use,
                             const struct record_source *records, size_t count,
                             const struct audit_entry *entry) {
    size_t bytes = entry ? audit_bytes(entry) : 0;
    for (size_t i = 0; i < count; i++)
        bytes += source_bytes(&records[i]);
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    if (entry)
        append_audit(e, entry);
    for (size_t i = 0; i < count; i++)
        append_source(e, &records[i]);
    log_frame_end(e->log);
    return OK;
}
