/* The metric for named tokens that will expire. Loop thread. */
#pragma once

#include "base/bytes.h"

struct engine;

void token_expiry_metrics_put(const struct engine *e, struct buf *out);
