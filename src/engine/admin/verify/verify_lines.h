/* Verifies the order of keys for engine_verify. */
#pragma once

#include "engine/admin/verify/verify.h"
#include "engine/store/context.h"

/* The messages in the line of each key, the held ones, and their counts in lines and queues. */
bool verify_lines(const struct engine *e, const struct complaint *c);
