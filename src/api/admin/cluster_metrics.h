/* The metrics of a cluster. Loop thread. */
#pragma once

#include "api/admin/metrics.h"
#include "service/cluster.h"

/* nixie_cluster_*: all nodes, for the leader's /metrics. */
void cluster_metrics_put(const struct cluster_view *v, struct buf *out);
/* nixie_node_*: this node, for its status port. The names differ so that both can be scraped. */
void cluster_metrics_put_node(const struct cluster_view *v, struct buf *out);
