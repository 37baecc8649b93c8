/* A partition of Kafka as a carrier: partition 0 of one topic. Behind librdkafka, whose threads do the work. */
#pragma once

#include "replica/carrier.h"
#include "replica/kafka_health.h"

struct kafka_place {
    char *brokers; /* "b1:9092,b2:9092"; NULL: the client connects nowhere */
    char *topic;
    /* Properties of the client, one a line, `security.protocol=SASL_SSL`: how to be let in. NULL: none. */
    char *properties;
};

/* wake: any thread; there is something to read. calls NULL: `trouble` says why not. */
struct carrier kafka_new(const struct kafka_place *place, void (*wake)(void *ctx), void *ctx,
                         char trouble[static KAFKA_TROUBLE]);

/* The errors of a transport that kafka_new() returned. */
void kafka_errors(struct carrier transport, struct kafka_error ret[static KAFKA_ERROR_KINDS]);

/* Reports an error while the topic begins after `needed_offset`. Sends no request. */
void kafka_check_retention(struct carrier transport, int64_t needed_offset);

/* Validates client properties and the files that they name, without connecting to a broker. */
bool kafka_properties_check(char *properties, char error[static KAFKA_TROUBLE]);
