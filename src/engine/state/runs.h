/* Run records, which claim, extend or acknowledge many messages without a history. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct engine_state;
struct record_run;
struct slot;

/* `position`: of the record that names them. */
void apply_run(struct engine_state *st, const struct record_run *r, uint64_t position);

bool slot_is_fresh(const struct engine_state *st, const struct slot *s); /* its first claim */
/* In processing: its extension, and its success, which leaves nothing but the slot. */
bool slot_has_no_story(const struct engine_state *st, const struct slot *s);
