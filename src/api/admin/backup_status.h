/* The progress and the metrics of backups. Loop thread. */
#pragma once

#include "base/bytes.h"
#include "model/log_identity.h"

struct api;
struct json_writer;

/* Remembers the time in the report of a listed follower. */
void backup_note_progress(struct api *api, int64_t now, const struct follower_entry *report);
/* Writes the member `followers`. */
void backup_followers_put(const struct api *api, int64_t now, struct json_writer *w);
void backup_metrics_put(struct api *api, int64_t now, struct buf *out);
/* The stored followers with their latest reports. After a restart or a failover, the audited times stand in. */
struct log_identity backup_current_followers(const struct api *api, int64_t now);
