/* The metrics and doctor findings of backups, and the progress of a follower. Loop thread. */
#pragma once

#include "model/doctor/doctor.h"

struct api;

/* The reason in a follower's audit entries. */
#define FOLLOWER_REASON "follow"

/* A follower reports its progress to memory, and is audited every hour. After a restart or a failover, the audit log therefore shows
 * that there should be one. Begins as {0}. */
struct follower_status {
    int64_t at;             /* its backup has all writes acknowledged before; 0 = none is known */
    int64_t searched_for;   /* the time of the last backup when the search of the audit log began */
    uint64_t search_before; /* the cursor of that search; 0 = from the newest entry */
    bool is_searching;
};

void backup_metrics_put(struct api *api, int64_t now, struct buf *out);
void backup_findings(struct api *api, int64_t now, doctor_found *found, void *ctx);
