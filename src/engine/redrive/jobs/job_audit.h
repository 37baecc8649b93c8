/* A moved dead letter has two queues, but a job names at most one. The job collects the others, so that its
 * audit entries are listed under them too. After a restart, it has those of its remaining letters. */
#pragma once

#include "engine/store/context.h"

/* Adds the queues of a selected letter to the job's `related`, up to 4 KiB of names. */
void job_relate_queues(const struct engine *e, struct job *j, const struct slot *s);
