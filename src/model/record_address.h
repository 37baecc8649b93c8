#pragma once

#include "base/bytes.h"

/* The position of a record in a broker's partitioned log. */
struct record_address {
    struct span topic;
    int32_t partition;
    int64_t offset;
};
