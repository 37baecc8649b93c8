/* A moved dead letter has two queues, but a job names at most one. Each other queue whose letters the job
 * selects gets an audit entry that refers to the job. A restart during the selection may repeat one. */
#pragma once

#include "engine/jobs/jobs.h"

/* For letters that were just selected; outside a frame. Writes nothing if the disk is full. */
void job_audit_other_queues(struct engine *e, struct job *j, int64_t now, const uint64_t *ids,
                            size_t count);
