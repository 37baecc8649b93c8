/* Builds the headers of an outgoing record. Any thread. */
#pragma once

#include "sources/connector.h"
#include "sources/dialects.h"

#include <librdkafka/rdkafka.h>

struct kafka_outgoing {
    rd_kafka_headers_t *headers; /* owned by the caller */
    size_t bytes;                /* an upper bound for the encoded record, alone in a batch */
};

/* The application's headers, then Spring's for a write-back, then the mark. A write-back's stack trace is cut so that
 * the record fits into `bytes_max`. A letter's origin.native lists headers that its original did not have, each name
 * with a NUL; they are left out. */
struct kafka_outgoing kafka_outgoing_build(const struct source_delivery *delivery,
                                           const struct dialect_mapping *mapping, size_t bytes_max);
