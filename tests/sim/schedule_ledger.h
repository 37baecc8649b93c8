/* One schedule whose runs stay in their queue, and the checks on them. Its due times are the multiples of a period, so the checks need no
 * calendar.
 *
 * R1 No due time has two messages.
 * R2 The latest due time has one.
 * R3 The messages and the missed times add up to the due times. */
#pragma once

#include "base/err.h"

#include <stdint.h>

struct engine;

#define SCHEDULED_QUEUE "scheduled"

/* May be repeated. `minutes` divides an hour. */
enum err schedule_ledger_declare(struct engine *e, int64_t now, int minutes) MUST_CHECK;
/* After a tick at `now`. Returns the broken rule, or NULL. */
const char *schedule_ledger_check(struct engine *e, int64_t now, int minutes);
