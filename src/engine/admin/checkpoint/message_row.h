/* A message as a row of a checkpoint: all that recovery would derive from its records. */
#pragma once

#include "engine/admin/checkpoint/rows.h"
#include "engine/store/context.h"

void message_row_of(const struct engine_state *st, const struct slot *s, struct row *ret);
/* Creates the message. False, with nothing changed, if it exists or the row is invalid. */
bool message_row_apply(struct engine_state *st, const struct row *row) MUST_CHECK;
