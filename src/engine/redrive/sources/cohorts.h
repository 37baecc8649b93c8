/* The parts of cohorts (engine/cohorts.h) that confirmations and jobs use. */
#pragma once

#include "engine/store/context.h"

#define SAMPLE_REASON_MAX 600

/* Call just before a letter's confirmation is recorded. */
void cohort_add(struct engine *e, const struct slot *s, int64_t clock_ms, struct span sent_id);
/* True if the job's sent letters close with their cohorts, and not when their timers fire. */
bool cohorts_override_timers(const struct job *j);
/* For a sample whose letters all have an outcome. The reason begins with NO_EVIDENCE. */
bool sample_lacks_evidence(const struct job *j, char ret_reason[static SAMPLE_REASON_MAX]);
