/* Key states (key_locks.c), for transactions and compaction. Internal to src/engine/. */
#pragma once

#include "engine/engine_int.h"

/* The error with which engine_key_state_put would refuse, apart from disk space. */
enum err key_state_check(const struct engine *e, struct span queue, struct span key,
                         const struct span *state) MUST_CHECK;

/* Copies a RECORD_KEY_STATE to the end of the log if it is live. The caller has checked the room. */
enum err key_state_relocate(struct engine *e, const struct log_record *r) MUST_CHECK;
