/* The named tokens, sorted by id. Internal to src/engine/. */
#pragma once

#include "log/log.h"
#include "model/access.h"

struct engine_state;

struct stored_token {
    struct token token; /* its spans point into texts */
    char *texts;
    uint64_t position;
    size_t record_bytes;
};

struct token_table {
    struct stored_token *items;
    size_t count;
};

void token_table_release(struct token_table *table);
const struct stored_token *token_by_id(const struct token_table *table, uint64_t id); /* or NULL */
/* `t` must not point into the table. */
void apply_token(struct engine_state *st, const struct token *t, uint64_t position, size_t bytes);
void apply_token_gone(struct engine_state *st, uint64_t id);
