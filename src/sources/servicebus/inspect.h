/* The check before a send. It opens links and reads settings, and transfers no message. */
#pragma once

#include "sources/servicebus/writer.h"

/* The way from a destination to its consumer. The caller zeroes it. */
struct bus_route {
    const struct source_destination *destination;
    char path[BUS_PATH_SIZE];  /* of the queue or subscription that receives the letters first */
    char final[BUS_PATH_SIZE]; /* the same after auto-forwarding */
    struct bus_link sender, receiver;     /* to the destination, and from `path` */
    struct bus_settings target, consumed; /* of the destination, and of `final` */
    struct rest_request *queries[2];
};

/* Completes up to 100 routes whose destination is set. Their links are closed afterwards; one that was refused has an error. */
bool bus_routes_resolve(struct bus_writer *w, struct bus_route *routes, size_t count);
/* The entity forwards its messages, and the settings that would name the target are unknown. */
bool bus_route_is_lost(const struct bus_route *r);

/* Replaces the path and the settings of an entity with those of the last one that it forwards to. */
void bus_follow_forwarding(struct bus_writer *w, char path[static BUS_PATH_SIZE],
                           struct bus_settings *settings);
/* Of two entities and of the letters; -1: none is known. */
int64_t bus_shortest_ttl_ms(struct bus_writer *w, const struct bus_settings *target,
                            const struct bus_settings *consumed,
                            const struct source_record *letters, size_t count);

bool bus_inspect(void *writer, struct source_destination *destinations, size_t count);
