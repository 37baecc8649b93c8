/* The metrics and doctor findings of backups. Loop thread. */
#pragma once

#include "model/doctor/doctor.h"

struct api;

void backup_metrics_put(struct api *api, int64_t now, struct buf *out);
void backup_findings(struct api *api, int64_t now, doctor_found *found, void *ctx);
