/* Selects the letters of a job. */
#pragma once

#include "engine/redrive/sources/outbound.h"

/* Counts a letter that matches in the job's image: as remaining, or skipped. True: it is to go. */
struct selection {
    struct engine *engine;
    struct record_job *job;
    const struct filter *filter; /* the job's, or NULL */
    struct outbound_route route; /* of the last letter */
};
bool selection_add(struct selection *sel, const struct slot *s, const struct letter *l);
/* Bounded steps. */
void job_select_some(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);

void job_reselect_some(struct engine *e, struct job *j, struct time_budget *budget);

/* Selection has ended: the default sample becomes a number. */
void settle_sample(struct record_job *r);
