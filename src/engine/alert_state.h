/* The audit entry of a snooze. Loop thread. */
#pragma once

#include "engine/engine.h"

/* 0 seconds is the end of a snooze. A full disk does not prevent a snooze, so the entry is then omitted. */
void engine_audit_snooze(struct engine *e, int64_t now, struct span queue, int64_t seconds,
                         const struct act *act);
