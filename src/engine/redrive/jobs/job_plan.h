/* What a job would do, without making it: found out in steps, between which others are served. */
#pragma once

#include "engine/inspect/search/letter_search.h"
#include "engine/letters.h"
#include "engine/redrive/jobs/address.h"
#include "engine/redrive/jobs/ambiguity.h"
#include "engine/redrive/jobs/selection.h"
#include "engine/redrive/resend.h"
#include "engine/send_targets.h"

/* A plan between its steps. */
struct job_plan {
    struct record_job image;
    struct selection selection; /* into it */
    struct filter *filter;      /* owned; NULL = all */
    struct walk walk;           /* over letters, or for its work over what waits */
    struct job_outlook found;
    const char *refusal;
    struct send_targets targets;
    unsigned versions_kept;
    uint64_t destinations[JOB_RELATED_MAX]; /* queue numbers */
    uint64_t destination_letters[JOB_RELATED_MAX];
    size_t destination_count;
    struct resend_plan resend;
    struct duplicates duplicates;
    struct ambiguity ambiguity;
    struct address_changes addresses;
    struct buf counter_options;        /* for the warning */
    bool is_sampled[2 * LIMIT_GROUPS]; /* by group */
    bool lacks_celery[2 * LIMIT_GROUPS];
    uint8_t versions[GROUP_VERSIONS_STORED][LIMIT_WORKER];
};
