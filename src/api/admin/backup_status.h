/* The metrics and doctor findings of backups. Loop thread. */
#pragma once

#include "doctor/doctor.h"

struct api;
struct follower_entry;
struct json_writer;

/* Remembers the time in the report of a listed follower. */
void backup_note_progress(struct api *api, int64_t now, const struct follower_entry *report);
/* Writes the member `followers`. */
void backup_followers_put(const struct api *api, int64_t now, struct json_writer *w);
void backup_metrics_put(struct api *api, int64_t now, struct buf *out);
void backup_findings(struct api *api, int64_t now, doctor_found *found, void *ctx);
