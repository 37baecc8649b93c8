#include "engine/state/token_table.h"

#include "base/mem.h"
#include "engine/state/state.h"

#include <stdlib.h>

void token_table_release(struct token_table *table) {
    for (size_t i = 0; i < table->count; i++)
        free(table->items[i].texts);
    free(table->items);
}

static size_t lower_bound(const struct token_table *table, uint64_t id) {
    size_t low = 0, high = table->count;
    while (low < high) {
        size_t middle = (low + high) / 2;
        if (table->items[middle].token.id < id)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

const struct stored_token *token_by_id(const struct token_table *table, uint64_t id) {
    size_t i = lower_bound(table, id);
    return i < table->count && table->items[i].token.id == id ? &table->items[i] : NULL;
}

static void remove_token(struct engine_state *st, struct token_table *table, uint64_t id) {
    const struct stored_token *old = token_by_id(table, id);
    if (old == NULL)
        return;
    size_t i = (size_t)(old - table->items);
    st->live_bytes -= old->record_bytes;
    free(old->texts);
    memmove(&table->items[i], old + 1, (--table->count - i) * sizeof *old);
}

void apply_token_gone(struct engine_state *st, uint64_t id) {
    remove_token(st, &st->tokens, id);
    remove_token(st, &st->ended_sessions, id);
}

void apply_token(struct engine_state *st, const struct token *t, uint64_t position, size_t bytes) {
    apply_token_gone(st, t->id);
    struct token_table *table = t->roles ? &st->tokens : &st->ended_sessions;
    struct span texts[] = {t->name, t->created_by, t->queues};
    struct stored_token stored = {.token = *t, .position = position, .record_bytes = bytes};
    stored.texts = spans_keep(texts, sizeof texts / sizeof texts[0]);
    stored.token.name = texts[0];
    stored.token.created_by = texts[1];
    stored.token.queues = texts[2];

    size_t i = lower_bound(table, t->id);
    table->items = mem_grow(table->items, (table->count + 1) * sizeof stored);
    memmove(&table->items[i + 1], &table->items[i], (table->count++ - i) * sizeof stored);
    table->items[i] = stored;
    st->live_bytes += bytes;
}
