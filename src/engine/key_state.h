/* Compaction of key states (key_locks.c). Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* Copies a RECORD_KEY_STATE to the end of the log if it is live. The caller has checked the room. */
enum err key_state_relocate(struct engine *e, const struct log_record *r) MUST_CHECK;
