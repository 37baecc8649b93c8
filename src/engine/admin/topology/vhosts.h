/* Repairs a vhost after a salvage. */
#pragma once

#include "engine/store/context.h"

/* Recreates the missing predeclared exchanges in the vhost of a queue or exchange. For salvage: it
 * does not check for disk space. */
void engine_vhost_repair(struct engine *e, struct span scoped);
