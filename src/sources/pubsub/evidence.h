/* Evidence from Cloud Monitoring that subscriptions have settled a cohort. One thread at a time. */
#pragma once

#include "sources/pubsub/client.h"

/* sources/connector.h describes the call. */
bool pubsub_evidence_observe(struct pubsub_client *c, struct source_cohort *cohort);
struct source_forecast pubsub_evidence_forecast(const struct pubsub_client *c);
/* Reads a subscription's metric. If that fails, the error is a clause that says why there will be no evidence. */
bool pubsub_evidence_test(struct pubsub_client *c, const struct resource_name *subscription);

/* All zeros if there is none. */
struct backlog_point {
    int64_t at;
    int64_t
        settled_before; /* every message that was published earlier is acknowledged or dead-lettered */
};

/* The newest point of a reply with the metric oldest_unacked_message_age. Pure. */
struct backlog_point pubsub_evidence_read(const struct json *reply);
