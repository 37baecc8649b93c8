/* The doctor's findings about a cluster, as one node sees it. Loop thread. */
#pragma once

#include "base/json.h"
#include "doctor/doctor.h"
#include "http/response.h"
#include "service/cluster.h"

void cluster_findings(const struct cluster_view *v, doctor_found *found, void *ctx);
/* A complete reply to GET /doctor with these findings only. */
void cluster_findings_reply(const struct cluster_view *v, struct reply *reply);
/* The same for any server whose disk is hung. */
void hung_disk_reply(struct reply *reply);

void view_finding(struct json_writer *w, const struct finding *f);
