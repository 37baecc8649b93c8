/* The view of a binding. */
#pragma once

#include "engine/store/context.h"

/* A binding with the names of its ends, borrowed from the state. */
struct binding_new binding_view(const struct engine_state *st, const struct binding *b);
