/* The engine record: the counters of the whole engine, and the identity of its log. Part of state.h. */
#pragma once

#include "log/record.h"
#include "model/log_identity.h"

struct engine_state;

struct record_engine engine_image(const struct engine_state *st);
void apply_engine(struct engine_state *st, const struct record_engine *r, uint64_t position,
                  size_t bytes);
/* Keeps the known identity when the record has none. */
void apply_identity(struct engine_state *st, struct span engine_data);
