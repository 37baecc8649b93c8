/* Decides which attempt of which message a report is about. Internal to src/engine/.
 *
 * M1 A candidate has one of the report's keys, failed in a queue of the report's scope, and was delivered before the error occurred
 *    and since it was last redriven. Time only excludes messages; it never chooses among them. An edit counts as
 *    a redrive of the original.
 * M2 Exactly one candidate is a match. The copies of a dead letter are one candidate, and so are the retries of a task.
 * M3 Messages that are named by their payload are interchangeable, so the report goes to one that still lacks an error. */
#pragma once

#include "engine/store/context.h"

#define REPORT_CLOCK_SKEW_MS 2000 /* by which a worker's clock may be behind */

struct report_match {
    size_t count; /* of candidates; if it is 1: */
    const struct slot *slot;
    uint32_t attempt;
    bool is_collected; /* by a source, so that `attempt` stands for all on the other broker */
};

bool report_names_queue(const struct engine *e, const struct record_report *r, struct span queue);
/* The index must be up to date for these. */
bool report_prefetch(struct engine *e, const struct record_report *r);
struct report_match report_match(struct engine *e, const struct record_report *r);
bool event_is_failure(const struct record_event *line);
/* True for a failure whose texts are no placeholder. */
bool event_has_error(const struct record_event *line);
