/* The doctor's checks of Pub/Sub and SQS settings that are accepted but have no effect. Pure; any thread. */
#pragma once

#include "doctor/doctor.h"

void doctor_check_no_effect(const struct doctor_queue *q, doctor_found *found, void *ctx);

/* Of all topics; begins as {0}. */
struct doctor_topics {
    uint64_t with_iam_policy;
};
void doctor_add_topic(struct doctor_topics *t, struct span arguments);
void doctor_check_topics(const struct doctor_topics *t, doctor_found *found, void *ctx);
