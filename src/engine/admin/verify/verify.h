/* The parts of engine_verify. Internal to src/engine/. */
#pragma once

#include "log/record_fields.h"

/* Where the first difference is told. */
struct complaint {
    char *text;
    size_t bytes;
};

/* Continues the checksum `sum` over an encoded record. */
uint64_t sum_record(record_fields *fields, struct any_record *r, uint64_t sum);
