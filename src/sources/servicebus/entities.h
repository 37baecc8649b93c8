/* The queues and subscriptions that a source reads. Pure functions; any thread. */
#pragma once

#include "sources/connector.h"

#define BUS_ENTITIES_MAX 50
#define BUS_NAME_BYTES_MAX 360 /* a topic, a subscription and the suffix of a dead-letter queue */
#define BUS_PATH_SIZE (BUS_NAME_BYTES_MAX + 32)

/* Where a message failed, and where a redrive sends it. */
struct bus_origin {
    struct span target;       /* a queue or topic */
    struct span subscription; /* of that topic, or empty */
};

struct bus_entity {
    char path[BUS_PATH_SIZE]; /* the address to receive from */
    bool is_live;
    struct bus_origin origin; /* points into the configuration; empty for an error queue */
};

bool bus_name_is_valid(struct span name);
/* Splits TOPIC/Subscriptions/NAME; any other name is a queue. */
struct bus_origin bus_origin_of(struct span name);

bool bus_entities_check(struct source_context *context);
/* Those of `dead`, then those of `live`. */
size_t bus_entity_count(const struct source_config *config);
struct bus_entity bus_entity_at(const struct source_config *config, size_t index);
