/* The sample of a redrive to a broker passes only on evidence that a consumer took it. The source's observer looks for
 * that, and the sample's letters stay open meanwhile. Evidence is not durable; it is sought again after a restart. */
#pragma once

#include "engine/sources/targets.h"

/* The first job of the queue after this one whose sample is confirmed and awaits evidence, or 0. */
uint32_t engine_sample_next(struct engine *e, struct span name, uint32_t after);
/* True if the job has yet to send its sample or to get a verdict on it. */
bool engine_sample_is_undecided(const struct engine *e, uint32_t job);
/* Adds the destinations of the sample's letters that have not returned. */
void engine_sample_targets(struct engine *e, uint32_t job, struct send_targets *targets);

enum sample_finding {
    SAMPLE_WAITING,
    SAMPLE_TAKEN,      /* at every destination */
    SAMPLE_UNPROVABLE, /* there can be no evidence, or a second failure would not return */
};

struct sample_report {
    enum sample_finding finding;
    struct span reason; /* unless taken; UTF-8 */
    int64_t ahead;      /* waiting: records that consumers have yet to take, or -1 */
    bool is_too_early;  /* waiting: the broker cannot know yet */
    int64_t period_ms;  /* to wait for progress, and for returns once the sample is taken */
};
void engine_sample_report(struct engine *e, int64_t now, uint32_t job,
                          const struct sample_report *report);
/* The source has lost records, so its open samples cannot pass. */
void engine_sample_report_loss(struct engine *e, struct span name);
