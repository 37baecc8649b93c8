/* Verifies causes, jobs and the audit log for engine_verify. */
#pragma once

#include "engine/admin/verify/verify.h"
#include "engine/store/context.h"

/* Always false. */
__attribute__((format(printf, 2, 3))) bool complain(const struct complaint *c, const char *format,
                                                    ...);

/* Cause groups against their letters (S1), jobs against what says it is in them, and
 * the sums of their counts (S5). */
bool verify_letters(const struct engine *e, const struct complaint *c);

/* What the records of groups, jobs and the audit take. */
uint64_t triage_live_bytes(const struct engine *e);
uint64_t job_timers(const struct engine *e);
