/* The worker versions of a cause group. A letter stores an index into the group's table. Loop thread. */
#pragma once

#include "engine/state/state.h"

/* Returns the index, or VERSION_NONE. */
uint8_t group_version_find(const struct record_group *image, struct span version);
/* Adds a version and returns its index. A full table drops a version without letters; if it has none, the result is VERSION_NONE. */
uint8_t group_version_add(const struct engine_state *st, struct record_group *image,
                          struct span version);
/* True if the cause is already known on this version, and `q` has workers of a later version on which it is not. */
bool group_version_is_superseded(const struct queue *q, int64_t now,
                                 const struct record_group *image, struct span version);
