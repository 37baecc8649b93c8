/* The metrics of sources. Loop thread. */
#pragma once

#include "sources/runner/sources.h"

/* nixie_source_*, for the sources whose names match the caller's queue patterns. */
void source_metrics_put(const struct sources *all, struct span permitted, int64_t now,
                        struct buf *out);
