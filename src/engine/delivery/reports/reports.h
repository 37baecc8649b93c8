/* The tick's part of error reports (engine/reports.h). */
#pragma once

#include "engine/store/context.h"

/* A bounded step of matching and expiring the waiting reports. Returns when to call it again. */
int64_t reports_step(struct engine *e, int64_t now);
