/* Writes the copies of a planned publish (publish.h). */
#pragma once

#include "engine/publish/publish.h"

/* The record of a copy, as it would be appended now. */
void batch_record(const struct batch *b, const struct copy *c, struct record_message *ret);
/* Writes the copies of an admitted batch. */
void batch_write(struct batch *b);
