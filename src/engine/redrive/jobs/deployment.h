/* Redrives that wait for a deployment (src/engine/redrive/README.md#deployments). The engine keeps whether a job
 * waits; service/deployments.h knows the workers and decides.
 *
 *   waiting --new version--------------------> sample --passes--> running
 *    ^  `----versions unknown, interval over--> probe --^ |
 *    `--------- reselecting <------fails----------'-------'  */
#pragma once

#include "engine/store/context.h"

/* True for a job with `when_deployed` that would otherwise send now. */
bool job_needs_deployment(const struct record_job *r);
/* For a letter of the job: true if it died in an earlier sample or probe. */
bool job_has_tried(const struct record_job *r, const struct letter *l);
/* Makes the job wait again after a failed sample or probe. */
void deployment_retry(struct engine *e, struct job *j, int64_t now, const char *failure);
