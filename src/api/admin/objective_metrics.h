/* The series of GET /metrics about a queue's objectives. Any thread. */
#pragma once

#include "engine/health.h"

struct objective_series {
    const char *name, *type, *help;
    /* Negative if the queue has no such sample. */
    double (*value)(const struct objective_view *v);
};

/* Ends with a row without a name. */
extern const struct objective_series OBJECTIVE_SERIES[];
