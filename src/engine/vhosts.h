/* Deleting and repairing a vhost. What else there is of them is in engine/topology.h. Loop thread. */
#pragma once

#include "base/bytes.h"

struct act;
struct engine;

/* With its exchanges, bindings and policies. ERR_NO_VHOST, ERR_REFUSED: "/" stays, ERR_IN_USE: it has
 * queues, ERR_DISK_FULL: some of it may be gone. */
enum err engine_vhost_delete(struct engine *e, int64_t now, struct span vhost,
                             const struct act *act) MUST_CHECK;

/* True for the unscoped name of an exchange that every vhost has. */
bool vhost_predeclares(struct span name);
