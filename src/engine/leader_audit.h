/* The outcome of a leadership transfer in the audit log. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct engine;

/* `node` has taken over. Records that as the outcome of the last engine_leader_changed, unless it has one. ERR_DISK_FULL. */
enum err engine_leader_elected(struct engine *e, int64_t now, struct span node) MUST_CHECK;
