/* The checks of a policy's schedules that need the server. Loop thread. */
#pragma once

#include "api/front.h"

/* Takes the stored forms of the extensions. False if the reply is set. */
bool queue_schedules_are_permitted(struct call *c, struct span wanted,
                                   struct span current) MUST_CHECK;
