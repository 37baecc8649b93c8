/* Key states, for transactions. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* The error with which engine_key_state_put would refuse, apart from disk space. */
enum err key_state_check(const struct engine *e, struct span queue, struct span key,
                         const struct span *state) MUST_CHECK;
