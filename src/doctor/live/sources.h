/* The doctor's findings about a source. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "sources/runner/sources.h"

void source_findings(const struct source_status *s, doctor_found *found, void *ctx);
/* The same without a warning that stops no reading, and without a loss that is 30 minutes old. */
void source_alert_findings(const struct source_status *s, int64_t now, doctor_found *found,
                           void *ctx);
/* Reports a source that is full while most of its queue's unfinished messages are parked. */
void source_backlog_finding(const struct source_status *s, uint64_t parked, uint64_t unfinished,
                            doctor_found *found, void *ctx);
