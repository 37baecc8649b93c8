/* Finds the fields that an error of pydantic, FastAPI or Zod lists. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Returns a hash of the first field's path without indexes and IDs, or 0 for any other message. */
uint64_t validation_hash_field(struct span message);
