/* The metrics of the background scrub. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "model/scrub_status.h"

struct cluster_view;

void scrub_metrics_put(const struct scrub_status *s, struct buf *out);

/* For a node's status port, which is the only place where a standby reports. */
void scrub_metrics_put_node(const struct cluster_view *v, struct buf *out);
