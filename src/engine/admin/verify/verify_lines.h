/* Verifies the order of keys for engine_verify. */
#pragma once

#include "engine/admin/verify/verify.h"
#include "engine/store/context.h"

/* verify_lines.c: who stands in the line of his key, who is held, and what lines and queues count of it. */
bool verify_lines(const struct engine *e, const struct complaint *c);
