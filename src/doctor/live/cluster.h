/* The doctor's findings about a cluster, as one node sees it. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "service/cluster.h"

void cluster_findings(const struct cluster_view *v, doctor_found *found, void *ctx);
/* For any server whose disk is hung, also outside a cluster. */
void hung_disk_finding(doctor_found *found, void *ctx);
