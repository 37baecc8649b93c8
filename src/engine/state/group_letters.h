/* The letters of a cause group, in order of death. */
#pragma once

#include "model/message.h"

struct engine_state;
struct group;
struct letter_set;

void letters_add(struct engine_state *st, struct letter_set *set, uint32_t i);
void letters_remove(struct engine_state *st, struct letter_set *set, uint32_t i);
/* The same for `g->moved`, which also tracks the letter whose TTL ends first (0 = none). */
void moved_letters_add(struct engine_state *st, struct group *g, uint32_t i);
void moved_letters_remove(struct engine_state *st, struct group *g, uint32_t i);
uint32_t moved_letters_first_to_expire(const struct engine_state *st, const struct group *g);
uint32_t letters_first(const struct engine_state *st, const struct letter_set *set);
uint32_t letters_last(const struct engine_state *st, const struct letter_set *set);
uint32_t letters_successor(const struct engine_state *st, const struct letter_set *set, uint32_t i);
/* The nearest above, or below, a place; 0 = none. */
uint32_t letters_above(const struct engine_state *st, const struct letter_set *set,
                       struct letter_place p);
uint32_t letters_below(const struct engine_state *st, const struct letter_set *set,
                       struct letter_place p);
