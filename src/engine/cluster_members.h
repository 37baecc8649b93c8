/* Stores the list of a cluster's members, which replica/members.h writes and interprets. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "base/err.h"

struct act;
struct engine;

/* Empty if none is stored. Valid until the engine changes. */
struct span engine_members(const struct engine *e);

/* ERR_DISK_FULL. */
enum err engine_set_members(struct engine *e, struct span list) MUST_CHECK;
/* The same for a list from which `node` was removed, with an audit entry. */
enum err engine_remove_member(struct engine *e, int64_t now, struct span list, struct span node,
                              const struct act *act) MUST_CHECK;
