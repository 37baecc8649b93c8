/* Recalls one kept copy (engine/kept_copies.h). */
#pragma once

#include "engine/store/context.h"

/* For operations that continue with the dead letter: recalls one kept copy in its own frame, without an audit entry.
 * ERR_DISK_FULL. */
enum err kept_recall(struct engine *e, const struct slot *s, int64_t now,
                     const struct act *act) MUST_CHECK;
