/* The state of credential providers in /metrics (docs/sources/credentials.md#state). Loop thread. */
#pragma once

#include "sources/runner/sources.h"

/* `permitted` holds a token's queue patterns. If there are none, the cluster's connection is included. */
void credential_metrics_put(const struct sources *all, struct span permitted, struct buf *out);
/* Only the cluster's connection, for a node that cannot report its sources. */
void cluster_credential_metrics_put(struct buf *out);
