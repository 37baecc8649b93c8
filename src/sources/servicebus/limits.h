/* The time to live and the size quota of a destination (src/sources/README.md#service-bus). One thread at a time. */
#pragma once

#include "sources/servicebus/admin.h"

/* What the administration API last showed of a writer's destination. */
struct bus_reading {
    char path[BUS_PATH_SIZE]; /* of the queue or subscription that receives the letters first */
    int64_t read_at, ttl_ms;
    struct bus_settings consumed; /* after auto-forwarding */
    struct bus_settings owner;    /* of the quota: the same queue, or the subscription's topic */
};

/* sources/connector.h describes the calls. */
bool bus_limits_read(void *writer, const struct source_delivery *first,
                     struct destination_limits *limits);
bool bus_load_read(void *writer, const struct source_delivery *first,
                   struct destination_load *load);
