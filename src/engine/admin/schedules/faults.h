/* Decides whether a schedule is broken (src/engine/admin/schedules/README.md#broken-schedules). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "health/schedule_fault.h"

/* For the queue's health. */
struct schedule_fault schedule_fault_of(const struct engine *e, const struct queue *q,
                                        const struct schedule *s, int64_t now);
/* For its incidents, where a run that only keeps failing is none. */
struct schedule_fault schedule_miss_of(const struct engine *e, const struct queue *q,
                                       const struct schedule *s, int64_t now);
struct schedule_facts schedule_facts_of(const struct engine *e, const struct queue *q,
                                        const struct schedule *s, int64_t now);
