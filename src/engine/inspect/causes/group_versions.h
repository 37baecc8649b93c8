/* The worker versions of a cause group. Loop thread.
 *
 * A letter stores the id of its version. The id stays reserved while a message has it, even if the group no longer lists it. */
#pragma once

#include "engine/store/context.h"

/* Returns the id, or VERSION_NONE. */
uint8_t group_version_find(const struct record_group *image, struct span version);
/* Adds a version and returns its id, or VERSION_NONE if none is free. A full list drops its oldest version, preferably one without
 * letters. */
uint8_t group_version_add(const struct engine_state *st, struct record_group *image,
                          struct span version);
/* True if the cause is already known on this version, and `q` has workers of a later version on which it is not. */
bool group_version_is_superseded(const struct queue *q, int64_t now,
                                 const struct record_group *image, struct span version);
