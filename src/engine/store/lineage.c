#include "engine/store/lineage.h"

#include "engine/lineage.h"
#include "engine/messages.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/read.h"
#include "engine/upkeep.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

/* After a fork, ids continue from the number of microseconds since 2020. No server sustains a
 * million ids per second, so that is above the ids of all earlier generations, including other
 * restores of the same backup. */
#define ID_EPOCH_MS INT64_C(1577836800000)
#define IDS_PER_MS 1000
#define ID_SKIP_MIN (UINT64_C(1) << 40) /* for a machine whose clock is not set */
#define JOB_SKIP_DIVISOR 256

struct log_identity engine_identity(const struct engine *e) {
    return e->st.identity;
}

uint64_t engine_log_id(const struct engine *e) {
    return e->st.identity.log_id;
}

/* One frame. `entry` may be NULL. */
static void emit_engine_as(struct engine *e, const struct record_engine *r,
                           const struct log_identity *identity, const struct audit_entry *entry) {
    uint8_t encoded[LOG_IDENTITY_BYTES_MAX];
    const size_t encoded_bytes = log_identity_put(encoded, identity);
    struct any_record record = {RECORD_ENGINE, .data = span_of(encoded, encoded_bytes),
                                .engine = *r};
    log_frame_begin(e->log, record_bytes(&record) + (entry ? audit_bytes(entry) : 0));
    append_record(e, &record);
    if (entry)
        append_audit(e, entry);
    log_frame_end(e->log);
}

void emit_engine_image(struct engine *e, const struct record_engine *r) {
    struct log_identity identity = e->st.identity;
    if (identity.log_id == 0)
        identity.log_id = hash64(span_str("the identity of a new log"), e->st.hash_seed) | 1;
    emit_engine_as(e, r, &identity, NULL);
}

void emit_engine(struct engine *e) {
    const struct record_engine r = engine_image(&e->st);
    emit_engine_image(e, &r);
}

void emit_identity(struct engine *e, const struct log_identity *identity,
                   const struct audit_entry *entry) {
    const struct record_engine r = engine_image(&e->st);
    emit_engine_as(e, &r, identity, entry);
}

static void expect_upload(struct log_identity *identity, int64_t now, struct span name) {
    struct upload_state *upload = &identity->upload;
    if (!upload_is_expected(upload))
        *upload = (struct upload_state){.backup_at = identity->backup_at, .awaited_since = now};
    snprintf(upload->name, sizeof upload->name, "%.*s", (int)name.n, (const char *)name.p);
}

enum err engine_expect_upload(struct engine *e, int64_t now, struct span name) {
    struct log_identity identity = e->st.identity;
    if (span_equal_str(name, identity.upload.name))
        return OK;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, ENGINE_RECORD_ROOM))
        return ERR_DISK_FULL;
    expect_upload(&identity, now, name);
    emit_identity(e, &identity, NULL);
    return OK;
}

static void note_upload(struct log_identity *identity, int64_t now,
                        const struct backup_report *report) {
    expect_upload(identity, now, report->upload);
    struct upload_state *upload = &identity->upload;
    const int64_t previous_at = upload->awaited_since == 0 ? upload->backup_at : 0;
    upload->backup_at = MIN(MAX(previous_at, report->snapshot_at), now);
    upload->awaited_since = 0;
}

enum err engine_record_backup(struct engine *e, int64_t now, const struct backup_report *report,
                              struct span actor, uint64_t *ret_entry) {
    const struct act act = {.actor = actor,
                            .reason = span_str(report->is_follower ? BACKUP_REASON_FOLLOW : "")};
    const struct act cut = act_cut(&act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_BACKUP,
                                      .target = report->id,
                                      .actor = cut.actor,
                                      .reason = cut.reason,
                                      .result = span_str("backup verified")};
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, ENGINE_RECORD_ROOM + audit_bytes(&entry)))
        return ERR_DISK_FULL;
    struct log_identity identity = e->st.identity;
    /* Concurrent backups finish in any order. */
    identity.backup_at = MIN(MAX(identity.backup_at, report->snapshot_at), now);
    if (report->is_follower)
        identity.followed_at = MIN(MAX(identity.followed_at, report->snapshot_at), now);
    /* An upload that was retired while it ran stays retired. */
    if (report->upload.n > 0 && upload_is_expected(&identity.upload))
        note_upload(&identity, now, report);
    *ret_entry = e->st.next_audit;
    emit_identity(e, &identity, &entry);
    return OK;
}

/* The number of followers if none has that name. */
static size_t follower_named(const struct log_identity *identity, struct span name) {
    size_t i = 0;
    while (i < identity->follower_count && !span_equal_str(name, identity->followers[i].name))
        i++;
    return i;
}

/* A new name replaces the unnamed follower, which it probably was before an upgrade. If not, that one reports again. */
static size_t follower_index(const struct log_identity *identity,
                             const struct follower_entry *report) {
    const size_t named = follower_named(identity, span_str(report->name));
    if (named < identity->follower_count)
        return named;
    for (size_t i = 0; report->folder_id != 0 && i < identity->follower_count; i++)
        if (identity->followers[i].folder_id == report->folder_id)
            return i;
    return report->has_backup ? follower_named(identity, span_str(FOLLOWER_UNNAMED)) : named;
}

static void remove_follower(struct log_identity *identity, size_t i) {
    memmove(identity->followers + i, identity->followers + i + 1,
            (--identity->follower_count - i) * sizeof *identity->followers);
}

enum err engine_note_follower(struct engine *e, int64_t now, const struct follower_entry *report,
                              bool stores_time) {
    struct log_identity identity = e->st.identity;
    const size_t restored = follower_named(&identity, span_str(FOLLOWER_RESTORED));
    if (restored < identity.follower_count)
        remove_follower(&identity, restored);
    const size_t i = follower_index(&identity, report);
    if (i == FOLLOWERS_MAX)
        return ERR_REFUSED;
    struct follower_entry *f = &identity.followers[i];
    const bool is_new = i == identity.follower_count;
    const bool is_same = !is_new && span_equal_str(span_str(report->name), f->name) &&
                         f->folder_id == report->folder_id && f->has_backup == report->has_backup;
    if (is_same && !stores_time)
        return OK;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, ENGINE_RECORD_ROOM))
        return ERR_DISK_FULL;
    /* A follower that keeps failing its first copy must not look recent. */
    const int64_t at = !report->has_backup ? (is_new ? now : f->at)
                       : is_same           ? MAX(f->at, report->at)
                                           : report->at;
    /* An upgraded follower whose folder was unverified announces itself without a backup, so it replaces the unnamed one only now. */
    const bool is_first_backup = !is_new && !f->has_backup && report->has_backup;
    *f = *report;
    f->at = MIN(at, now);
    identity.follower_count += is_new;
    const size_t unnamed = follower_named(&identity, span_str(FOLLOWER_UNNAMED));
    if (is_first_backup && unnamed != i && unnamed < identity.follower_count)
        remove_follower(&identity, unnamed);
    emit_identity(e, &identity, NULL);
    return OK;
}

/* Stores `identity`, which lacks what was retired. */
static enum err emit_retirement(struct engine *e, int64_t now, const struct log_identity *identity,
                                const char *result, struct span actor) {
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_BACKUP,
                                      .actor = act_cut(&(struct act){.actor = actor}).actor,
                                      .reason = span_str(BACKUP_REASON_RETIRE),
                                      .result = span_str(result)};
    if (!log_has_room(e->log, LOG_USE_SETTLE, ENGINE_RECORD_ROOM + audit_bytes(&entry)))
        return ERR_DISK_FULL;
    emit_identity(e, identity, &entry);
    return OK;
}

enum err engine_retire_follower(struct engine *e, int64_t now, struct span name,
                                struct span actor) {
    struct log_identity identity = e->st.identity;
    const size_t i = follower_named(&identity, name);
    if (i == identity.follower_count)
        return ERR_REFUSED;
    char result[FOLLOWER_NAME_MAX + 32];
    snprintf(result, sizeof result, "follower %s retired", identity.followers[i].name);
    remove_follower(&identity, i);
    return emit_retirement(e, now, &identity, result, actor);
}

enum err engine_retire_upload(struct engine *e, int64_t now, struct span actor) {
    struct log_identity identity = e->st.identity;
    if (!upload_is_expected(&identity.upload))
        return ERR_REFUSED;
    char result[FOLLOWER_NAME_MAX + 32];
    snprintf(result, sizeof result, "upload of %s retired", identity.upload.name);
    identity.upload = (struct upload_state){0};
    return emit_retirement(e, now, &identity, result, actor);
}

void engine_record_start(struct engine *e, int64_t now, uint64_t position) {
    const struct audit_entry entry = {
        .at = now,
        .action = AUDIT_BACKUP,
        .target = position,
        .actor = span_str("nixie"),
        .reason = span_str(BACKUP_REASON_START),
        .result = span_str("server started; log position noted for followers")};
    if (e->st.identity.followed_at != 0)
        (void)!emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
}

static uint64_t skip_ids(uint64_t next, int64_t now) {
    uint64_t floor = now > ID_EPOCH_MS ? (uint64_t)(now - ID_EPOCH_MS) * IDS_PER_MS : 0;
    if (next < floor && floor > ID_SKIP_MIN && floor <= LIMIT_IMPORT_ID)
        return floor;
    /* The ids were imported, or the clock is wrong. One that is far ahead would use up all ids. */
    return next + ID_SKIP_MIN + floor % ID_SKIP_MIN;
}

/* Job numbers have too few bits to follow the clock. They skip a small share of the unused range,
 * initially 4 to 8 million; the amount depends on the time so that repeated restores differ. */
static uint32_t skip_jobs(uint32_t next, int64_t now) {
    uint32_t step = (TIMER_OF_JOB - next) / JOB_SKIP_DIVISOR + 1;
    return next + step + (uint32_t)((uint64_t)now % step);
}

void engine_fork(struct engine *e, const struct audit_entry *entry, struct fork_options options) {
    const int64_t backup_at = options.backup_at;
    if (e->st.identity.log_id == 0)
        emit_engine(e);
    struct record_engine r = engine_image(&e->st);
    r.next_id = skip_ids(r.next_id, entry->at);
    r.next_dead_seq = skip_ids(r.next_dead_seq, entry->at);
    r.next_job = skip_jobs(r.next_job, entry->at);
    struct log_identity identity = {.log_id = e->st.identity.log_id,
                                    .generation = 1 + rng_below(&e->rng, UINT32_MAX),
                                    .forked_at = engine_newest_change(e),
                                    .backup_at = backup_at,
                                    .clock = e->st.identity.clock,
                                    .upload = e->st.identity.upload,
                                    .holds_outbound = options.holds_outbound};
    if (upload_is_expected(&identity.upload)) {
        identity.upload.backup_at = backup_at;
        identity.upload.awaited_since = entry->at;
    }
    if (e->st.identity.follower_count > 0) /* their folders cannot follow a new generation */
        identity.followers[identity.follower_count++] =
            (struct follower_entry){.name = FOLLOWER_RESTORED, .at = entry->at};
    if (options.holds_retention)
        identity.clock.restored_before = MAX(identity.forked_at, backup_at) + 1;
    emit_engine_as(e, &r, &identity, options.omits_audit ? NULL : entry);
}

static uint32_t log_tag(const struct engine *e) {
    const uint64_t log_id = e->st.identity.log_id;
    return log_id == 0 ? 0 : 1 + (uint32_t)(log_id % LOG_TAG_MAX);
}

struct lease_origin current_lease_origin(const struct engine *e) {
    return (struct lease_origin){.log_tag = log_tag(e),
                                 .generation = (uint32_t)e->st.identity.generation};
}

bool engine_is_foreign_lease(const struct engine *e, struct lease_origin origin) {
    return origin.log_tag != 0 && origin.log_tag != log_tag(e);
}

static bool delivery_predates_fork(struct engine *e, const struct slot *s) {
    if (e->st.identity.generation == 0)
        return false;
    struct record_event claim = read_claim(e, slot_extra(&e->st, s)->history, &e->story);
    return claim.event == EVENT_CLAIMED && claim.at <= e->st.identity.forked_at;
}

/* A restored log repeats delivery numbers. A token of another generation is valid only for the delivery that both generations share. */
bool lease_origin_fits(struct engine *e, const struct slot *s, struct lease_origin origin) {
    return !engine_is_foreign_lease(e, origin) &&
           (origin.generation == e->st.identity.generation || delivery_predates_fork(e, s));
}

bool engines_share_queue(const struct engine *a, const struct engine *b) {
    for (uint32_t i = a->st.oldest_queue; i; i = queue_at(&a->st, i)->newer) {
        const struct queue *q = queue_at(&a->st, i);
        const struct queue *other = queue_by_name(&b->st, span_of(q->name, q->name_bytes));
        if (other && other->number == q->number && other->created_at == q->created_at)
            return true;
    }
    return false;
}

int64_t engine_newest_change(const struct engine *e) {
    int64_t newest = 0;
    for (uint32_t i = 1; i <= e->st.slot_count; i++) {
        int64_t at = (int64_t)slot_at(&e->st, i)->updated_at; /* 0 of a free one */
        newest = at > newest ? at : newest;
    }
    return newest;
}
