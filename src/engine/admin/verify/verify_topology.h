/* Slow looks at exchanges, bindings, policies, and the keys that people parked. */
#pragma once

#include "engine/admin/verify/verify.h"
#include "engine/store/context.h"

/* Exchanges and bindings against their indexes and counts. */
bool verify_topology(const struct engine *e, const struct complaint *c);
uint64_t topology_live_bytes(const struct engine *e);
uint64_t sum_topology(const struct engine *e);
