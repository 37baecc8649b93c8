#include "doctor/live/backup.h"

#include "base/duration.h"
#include "engine/queues.h"
#include "service/service.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#define LAGGING_MS INT64_C(60000) /* as in dist/alerts.yml */
#define OVERDUE_INTERVALS 3

static void report_missing_follower(doctor_found *found, void *ctx) {
    const struct finding f = {
        .code = "D177",
        .severity = SEVERITY_WARN,
        .is_advisory = true,
        .fact = span_str(
            "the data had a following backup before it was restored or salvaged, and has none now"),
        .fix = span_str("run nixie backup DIR --follow with a new folder; if none is wanted, run "
                        "nixie backup --retire " FOLLOWER_RESTORED)};
    found(ctx, &f);
}

static bool is_overdue(int64_t missing_since, struct backup_expectation expected, int64_t now) {
    return expected.interval_ms != 0 && expected.since != 0 &&
           now - MAX(missing_since, expected.since) >= OVERDUE_INTERVALS * expected.interval_ms;
}

static void report_overdue_upload(const struct upload_state *upload, int64_t interval_ms,
                                  int64_t now, doctor_found *found, void *ctx) {
    struct buf fact = {.max = SIZE_MAX};
    buf_add_str(&fact, "a backup with an upload is due every ");
    text_add_duration(interval_ms, &fact);
    buf_add_str(&fact, ", but none has succeeded for ");
    text_add_duration(now - upload_missing_since(upload), &fact);
    buf_printf(&fact, "; the last one to run was %s", upload->name);
    const struct finding f = {
        .code = "D153",
        .severity = SEVERITY_WARN,
        .is_certain = true,
        .fact = buf_span(&fact),
        .fix = span_str(
            "read the log of that backup's timer or service, correct the failure, and run the "
            "backup; if no upload is wanted any more, run nixie backup --retire " UPLOAD_RETIRE_NAME
            "; see docs/runbook.md#a-backup-is-overdue")};
    found(ctx, &f);
    buf_release(&fact);
}

static void check_overdue(const struct log_identity *identity, struct backup_expectation expected,
                          int64_t now, doctor_found *found, void *ctx) {
    int64_t succeeded_at = identity->backup_at;
    /* Followers have their own page, and must not hide a periodic backup that has stopped. */
    const size_t follower_count = succeeded_at == 0 ? identity->follower_count : 0;
    for (size_t i = 0; i < follower_count; i++) {
        if (identity->followers[i].has_backup)
            succeeded_at = MAX(succeeded_at, identity->followers[i].at);
    }
    const int64_t elapsed_ms = now - MAX(succeeded_at, expected.since);
    if (!is_overdue(succeeded_at, expected, now))
        return;
    struct buf fact = {.max = SIZE_MAX};
    buf_add_str(&fact, succeeded_at == 0
                           ? "no backup has ever succeeded, although one was due every "
                           : "a backup is due every ");
    text_add_duration(expected.interval_ms, &fact);
    buf_add_str(&fact, succeeded_at == 0 ? " for " : ", but none has succeeded for ");
    text_add_duration(succeeded_at == 0 ? elapsed_ms : now - succeeded_at, &fact);
    const struct finding f = {
        .code = "D153",
        .severity = SEVERITY_WARN,
        .is_certain = follower_count == 0, /* a restart forgets the followers' latest reports */
        .fact = buf_span(&fact),
        .fix = span_str(
            "read the log of the backup's timer or service, correct the failure, and run the "
            "backup; see docs/runbook.md#a-backup-is-overdue")};
    found(ctx, &f);
    buf_release(&fact);
}

void backup_findings(const struct service *s, const struct log_identity *identity,
                     struct backup_expectation expected, int64_t now, doctor_found *found,
                     void *ctx) {
    const struct upload_state *upload = &identity->upload;
    if (upload_is_expected(upload) && is_overdue(upload_missing_since(upload), expected, now))
        report_overdue_upload(upload, expected.interval_ms, now, found, ctx);
    else
        check_overdue(identity, expected, now, found, ctx);
    char fact[FOLLOWER_NAME_MAX + 128];
    struct finding f = {.is_advisory = true};
    for (size_t i = 0; i < identity->follower_count; i++) {
        const struct follower_entry *follower = &identity->followers[i];
        if (strcmp(follower->name, FOLLOWER_RESTORED) == 0) {
            report_missing_follower(found, ctx);
            continue;
        }
        if (follower_lag_ms(follower, now) <= LAGGING_MS)
            continue;
        snprintf(fact, sizeof fact, "the following backup %s is %" PRId64 " seconds behind, and %s",
                 follower->name, follower_lag_ms(follower, now) / 1000,
                 follower->has_backup ? "lacks all later writes" : "has no verified copy");
        f.code = "D151";
        f.subject = span_str(follower->name);
        f.severity = SEVERITY_WARN;
        f.fact = span_str(fact);
        f.fix = span_str(
            "check that nixie backup --follow is running, and read its log; if it was removed on purpose, run nixie backup --retire NAME");
        found(ctx, &f);
    }
    /* The data of a server with a test clock is disposable. */
    if (identity->backup_at == 0 && engine_stats(s->engine).messages > 0 && !s->test_clock) {
        f.code = "D150";
        f.subject = (struct span){0};
        f.severity = SEVERITY_INFO;
        f.fact = span_str("the server stores messages, and has never had a backup");
        f.fix = span_str(
            "run nixie backup DIR --follow on another machine; see docs/operations/backup.md");
        found(ctx, &f);
    }
}
