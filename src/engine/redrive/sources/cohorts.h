/* The parts of cohorts (engine/cohorts.h) that confirmations and jobs use. */
#pragma once

#include "engine/store/context.h"

#define SAMPLE_REASON_MAX 600

/* Call just before a letter's confirmation is recorded. */
void cohort_add(struct engine *e, const struct slot *s, int64_t clock_ms, struct span sent_id);
/* True if the job's sent letters close with their cohorts, and not when their timers fire. */
bool cohorts_override_timers(const struct job *j);
/* Why a sample cannot pass, whatever its counts are; or NULL. Its letters all have an outcome. */
const char *sample_obstacle(const struct job *j);
