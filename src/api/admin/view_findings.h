/* The doctor's findings as JSON. Loop thread. */
#pragma once

#include "base/json.h"
#include "doctor/doctor.h"
#include "http/response.h"
#include "service/cluster.h"

/* A complete reply to GET /doctor with only the findings about the cluster. */
void cluster_findings_reply(const struct cluster_view *v, struct reply *reply);
/* The same for any server whose disk is hung. */
void hung_disk_reply(struct reply *reply);

void view_finding(struct json_writer *w, const struct finding *f);
