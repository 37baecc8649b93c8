#include "engine/state/source_table.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

static void entry_release(struct source_entry *entry) {
    free(entry->texts);
    json_free(entry->definition);
}

void source_table_release(struct source_table *table) {
    for (size_t i = 0; i < table->count; i++)
        entry_release(&table->items[i]);
    free(table->items);
}

static int compare(const struct record_source *a, const struct record_source *b) {
    int order =
        a->kind != b->kind ? (int)a->kind - (int)b->kind : span_compare(a->source, b->source);
    return order != 0 ? order : span_compare(a->name, b->name);
}

static size_t lower_bound(const struct source_table *table, const struct record_source *key) {
    size_t low = 0, high = table->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (compare(&table->items[middle].image, key) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

struct source_entry *source_entry_find(const struct source_table *table,
                                       const struct record_source *key) {
    size_t i = lower_bound(table, key);
    return i < table->count && compare(&table->items[i].image, key) == 0 ? &table->items[i] : NULL;
}

struct source_entry *source_entry_at(const struct source_table *table, enum source_entry_kind kind,
                                     struct span source, size_t index) {
    size_t i = lower_bound(table, &(struct record_source){.source = source, .kind = kind}) + index;
    struct source_entry *entry = i < table->count ? &table->items[i] : NULL;
    return entry && entry->image.kind == kind && span_equal(entry->image.source, source) ? entry
                                                                                         : NULL;
}

bool source_table_has_sources(const struct source_table *table) {
    return table->count > 1 || (table->count == 1 && !span_equal_str(table->items[0].image.source,
                                                                     CLUSTER_MEMBERS_SOURCE));
}

static bool is_removed_by(const struct record_source *entry, const struct record_source *r) {
    if (r->kind == SOURCE_ENTRY_REMOVED && r->value.n > 0)
        return span_equal(entry->source, r->source) && entry->kind != SOURCE_ENTRY_POSITION &&
               entry->kind != SOURCE_ENTRY_RECEIPTS;
    return r->kind == SOURCE_ENTRY_DEFINITION ? span_equal(entry->source, r->source)
                                              : compare(entry, r) == 0;
}

static void remove_entries(struct engine_state *st, const struct record_source *r) {
    struct source_table *table = &st->sources;
    size_t kept = 0;
    for (size_t i = 0; i < table->count; i++) {
        struct source_entry *entry = &table->items[i];
        if (is_removed_by(&entry->image, r)) {
            st->live_bytes -= entry->record_bytes;
            entry_release(entry);
        } else {
            table->items[kept++] = *entry;
        }
    }
    table->count = kept;
}

void apply_source(struct engine_state *st, const struct record_source *r, uint64_t position,
                  size_t bytes) {
    if (r->value.n == 0 || r->kind == SOURCE_ENTRY_REMOVED)
        remove_entries(st, r);
    if (r->value.n == 0)
        return;
    struct source_table *table = &st->sources;
    struct source_entry *entry = source_entry_find(table, r);
    if (entry == NULL) {
        size_t i = lower_bound(table, r);
        table->items = mem_grow(table->items, (table->count + 1) * sizeof *entry);
        entry = &table->items[i];
        memmove(entry + 1, entry, (table->count++ - i) * sizeof *entry);
        *entry = (struct source_entry){0};
    }
    struct span texts[] = {r->source, r->name, r->value};
    char *memory = spans_keep(texts, sizeof texts / sizeof texts[0]);
    entry_release(entry);
    entry->texts = memory;
    entry->image = (struct record_source){r->kind, texts[0], texts[1], texts[2]};
    struct json_error error;
    entry->definition = r->kind == SOURCE_ENTRY_DEFINITION ? json_parse(texts[2], &error) : NULL;
    st->live_bytes += bytes - entry->record_bytes;
    entry->position = position;
    entry->record_bytes = bytes;
}
