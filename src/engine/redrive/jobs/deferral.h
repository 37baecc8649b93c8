/* A job passes over the letters of a destination that has no room, and returns to them in order when it has. */
#pragma once

#include "engine/store/context.h"

enum admission { ADMIT_NOW, ADMIT_DEFERRED, ADMIT_WAIT };
/* For the next letter of the job's order. The caller passes over a deferred one. */
enum admission job_admit(struct engine *e, struct job *j, const struct slot *s);
/* Makes a deferred letter the next one, if its lane has room. */
void job_resume_deferred(struct engine *e, struct job *j);
