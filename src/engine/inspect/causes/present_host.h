/* Finds the host at which a cause is failing now. Its title can have that of an earlier failure, because hosts do not separate causes.
 * Loop thread. */
#pragma once

#include "engine/store/context.h"

/* Makes a title of the cause name the host that most of its latest failures have, or no host if they have none in common. It may read a
 * few messages. */
void present_host_put(struct engine *e, uint64_t key, struct buf *title);
