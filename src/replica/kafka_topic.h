/* Creates and inspects the topic that holds a cluster's log (docs/operations/kafka-for-clusters.md). All calls block: they
 * are not for the loop thread. */
#pragma once

#include "replica/kafka.h"

enum kafka_topic {
    KAFKA_TOPIC_GOOD,
    KAFKA_TOPIC_MISSING,
    KAFKA_TOPIC_WRONG,       /* a setting or a permission must be changed */
    KAFKA_TOPIC_UNREACHABLE, /* no broker answered */
};

struct kafka_inspection {
    enum kafka_topic state;
    enum kafka_error_kind error_kind;
    char error[KAFKA_TROUBLE];   /* empty for KAFKA_TOPIC_GOOD */
    char warning[KAFKA_TROUBLE]; /* about replication; empty if there is none */
};

/* A client for repeated inspections. Returns NULL and sets `error` on failure. */
struct kafka_admin *kafka_admin_new(const struct kafka_place *place,
                                    char error[static KAFKA_TROUBLE]);
void kafka_admin_free(struct kafka_admin *a);
/* One attempt, which gives up after a few seconds. */
struct kafka_inspection kafka_topic_inspect(struct kafka_admin *a);

/* These two wait up to 30 s for brokers that are starting, and log the warning about replication. */
enum kafka_topic kafka_topic_check(const struct kafka_place *place,
                                   char error[static KAFKA_TROUBLE]);
/* Creates the topic with three replicas, or one per broker if there are fewer. */
bool kafka_topic_make(const struct kafka_place *place, char error[static KAFKA_TROUBLE]);
