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
/* Applies a RECORD_TOKEN or RECORD_TOKEN_GONE. */
enum err apply_token_record(struct engine_state *st, const struct log_record *r) MUST_CHECK;
