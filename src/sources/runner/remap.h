/* Applies a source's current dialects and mapping to its stored dead letters (docs/sources/frameworks.md). Loop thread. */
#pragma once

#include "engine/remap.h"

/* Remaps some of the source's dead letters; call it until `is_done`. ERR_NO_QUEUE if there is no such source, ERR_INVALID if
 * its definition cannot be used, and the errors of engine_remap_some. */
enum err source_remap_some(struct engine *e, int64_t now, struct span name, const struct act *act,
                           struct remap *r) MUST_CHECK;
