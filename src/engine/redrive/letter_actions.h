/* The part of a discard that jobs share. */
#pragma once

#include "engine/store/transition.h"

/* Makes a change a discard, with ON_DISCARD or ON_CANCEL. */
void discard_change(const struct engine *e, struct record_state *r, enum trigger trigger,
                    int64_t now, enum discard_reason why, struct span text);
