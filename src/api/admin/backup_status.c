#include "api/admin/backup_status.h"

#include "api/admin/metrics.h"
#include "api/front.h"
#include "api/view.h"
#include "base/hash.h"
#include "engine/lineage.h"

#include <inttypes.h>
#include <sys/param.h>

static uint64_t hash_of(const struct follower_entry *f) {
    return hash64(span_str(f->name), 0);
}

static bool is_listed(const struct log_identity *identity, uint64_t name_hash) {
    for (size_t i = 0; i < identity->follower_count; i++)
        if (hash_of(&identity->followers[i]) == name_hash)
            return true;
    return false;
}

void backup_note_progress(struct api *api, int64_t now, const struct follower_entry *report) {
    const struct log_identity identity = engine_identity(api->service->engine);
    struct follower_progress *slot = NULL;
    for (struct follower_progress *p = api->followers; p < api->followers + FOLLOWERS_MAX; p++) {
        if (!is_listed(&identity, p->name_hash))
            *p = (struct follower_progress){0};
        if (p->name_hash == hash_of(report) || (p->name_hash == 0 && slot == NULL))
            slot = p;
    }
    if (slot != NULL)
        *slot = (struct follower_progress){hash_of(report), MIN(MAX(slot->at, report->at), now)};
}

struct log_identity backup_current_followers(const struct api *api, int64_t now) {
    struct log_identity identity = engine_identity(api->service->engine);
    for (size_t i = 0; i < identity.follower_count; i++) {
        struct follower_entry *f = &identity.followers[i];
        for (const struct follower_progress *p = api->followers; p < api->followers + FOLLOWERS_MAX;
             p++)
            if (p->name_hash == hash_of(f) && f->has_backup && p->at <= now)
                f->at = MAX(f->at, p->at);
    }
    return identity;
}

void backup_followers_put(const struct api *api, int64_t now, struct json_writer *w) {
    const struct log_identity identity = backup_current_followers(api, now);
    json_name(w, "followers");
    json_begin(w, '[');
    for (size_t i = 0; i < identity.follower_count; i++) {
        const struct follower_entry *f = &identity.followers[i];
        json_begin(w, '{');
        view_str(w, "name", f->name);
        if (f->has_backup)
            view_time_as(w, "last_success_at", f->at, VIEW_EXACT);
        view_number(w, "lag_seconds", (uint64_t)follower_lag_ms(f, now) / 1000);
        json_end(w, '}');
    }
    json_end(w, ']');
}

/* Returns the largest lag; 0 without a follower. */
static int64_t put_follower_metrics(const struct api *api, int64_t now, struct buf *out) {
    const struct log_identity identity = backup_current_followers(api, now);
    int64_t lag_ms = 0;
    if (identity.follower_count > 0)
        put_head(out, "nixie_backup_follower_timestamp_seconds", "gauge",
                 "Snapshot time of the backup of a follower; 0 if it has none.");
    for (size_t i = 0; i < identity.follower_count; i++) {
        const struct follower_entry *f = &identity.followers[i];
        buf_add_str(out, "nixie_backup_follower_timestamp_seconds{follower=\"");
        add_escaped(out, span_str(f->name));
        buf_printf(out, "\"} %" PRId64 "\n", f->has_backup ? f->at / 1000 : 0);
        lag_ms = MAX(lag_ms, follower_lag_ms(f, now));
    }
    return lag_ms;
}

static uint64_t age_seconds(int64_t at, int64_t now) {
    return now > at ? (uint64_t)(now - at) / 1000 : 0;
}

void backup_metrics_put(struct api *api, int64_t now, struct buf *out) {
    const int64_t lag_ms = put_follower_metrics(api, now, out);
    const struct log_identity identity = engine_identity(api->service->engine);
    const struct upload_state *upload = &identity.upload;
    const int64_t at = upload_is_expected(upload) ? upload->backup_at : identity.backup_at;
    put_one(
        out, "nixie_backup_timestamp_seconds", "gauge",
        "Snapshot time of the newest verified backup; 0 if there is none. While an upload is expected, only uploaded backups advance it.",
        (uint64_t)at / 1000);
    if (at > 0)
        put_one(out, "nixie_backup_age_seconds", "gauge",
                "Age of the backup in nixie_backup_timestamp_seconds.", age_seconds(at, now));
    put_one(
        out, "nixie_backup_upload_age_seconds", "gauge",
        "Age of the newest uploaded backup, or how long the first one has been awaited; 0 if no upload is expected.",
        upload_is_expected(upload) ? age_seconds(upload_missing_since(upload), now) : 0);
    put_head(out, "nixie_backup_lag_seconds", "gauge",
             "Lag of the nixie backup --follow that is furthest behind; 0 without a follower.");
    buf_add_str(out, "nixie_backup_lag_seconds ");
    add_seconds(out, (uint64_t)lag_ms * 1000);
    buf_add_byte(out, '\n');
}
