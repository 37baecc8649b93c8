/* The doctor's findings about the background scrub. Loop thread. */
#pragma once

#include "doctor/doctor.h"
#include "model/scrub_status.h"

struct cluster_view;

void scrub_findings(const struct scrub_status *s, doctor_found *found, void *ctx);

/* For a node's status port, which is the only place where a standby reports. */
void scrub_findings_of_node(const struct cluster_view *v, doctor_found *found, void *ctx);
void node_damage_finding(const char *node, bool is_advisory, doctor_found *found, void *ctx);
