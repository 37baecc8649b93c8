/* A cluster as the API shows it. Loop thread. */
#pragma once

#include "base/json.h"
#include "service/cluster.h"

void view_cluster(const struct cluster_view *v, struct json_writer *w);
