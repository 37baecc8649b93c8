/* Pauses and resumes a queue. */
#pragma once

#include "engine/store/context.h"

/* Like emit_queue_audited, and closes the circuit breaker in the same frame. */
enum err emit_closing_breaker(struct engine *e, struct record_queue *r, int64_t now,
                              enum audit_action action, const struct act *act,
                              const char *result) MUST_CHECK;
