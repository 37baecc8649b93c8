#include "app/salvage.h"

#include "app/salvage_report.h"
#include "app/staging.h"
#include "backup/files.h"
#include "base/clock.h"
#include "cli/cli.h"
#include "engine/lineage.h"
#include "engine/queues.h"
#include "history/file.h"
#include "log/record.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

struct salvage_command {
    const char *path;
    int dir;
    struct damaged_log log;
    struct salvage *salvage;
    struct salvage_report report;
    struct staging target;
    uint64_t compacted; /* the newest segment that the log says was compacted */
    uint64_t records;
};

static bool fail(const char *path, const char *reason) {
    fprintf(stderr, "nixie log salvage: %s: %s\n", path, reason);
    return false;
}

/* -- callbacks ------------------------------------------------------------------------------- */

static enum err on_record(void *ctx, const struct log_record *r) {
    struct salvage_command *c = ctx;
    c->records++;
    enum err e = r->type == RECORD_CLEANED ? record_cleaned_get(r->meta, &c->compacted) : OK;
    return e == OK ? salvage_record(c->salvage, r) : e;
}

static void on_damage(void *ctx, const struct damage *d) {
    struct salvage_command *c = ctx;
    salvage_report_damage(&c->report, d);
    if (d->kind == DAMAGE_DATA)
        salvage_record_meta(c->salvage, d->record);
    else if (d->kind == DAMAGE_RANGE || d->kind == DAMAGE_MISSING)
        salvage_gap(c->salvage, d->position, d->bytes);
}

static bool on_read(void *ctx, uint64_t position, struct buf *out, struct log_record *ret) {
    struct salvage_command *c = ctx;
    return damaged_log_read(&c->log, position, out, ret) ||
           fail(c->path, "a record became unreadable; copy the directory to a healthy disk first");
}

static bool on_flush(void *ctx) {
    struct salvage_command *c = ctx;
    return staging_flush(&c->target);
}

static void on_finding(void *ctx, enum salvage_finding kind, struct span queue, uint64_t number) {
    struct salvage_command *c = ctx;
    salvage_report_finding(&c->report, kind, queue, number);
}

/* -- the steps ------------------------------------------------------------------------------- */

static bool read_old_log(struct salvage_command *c) {
    const struct log_extent *x = &c->log.extent;
    c->report.segment_bytes = x->segment_bytes;
    enum err e = damaged_log_scan(&c->log, &(struct damage_reader){c, on_record, on_damage});
    if (e == ERR_IO)
        return fail(c->path, strerror(c->log.error < 0 ? -c->log.error : EIO));
    if (e != OK)
        return fail(c->path, "the log was written by a newer version of nixie");
    if (c->records == 0)
        return fail(c->path, "no record is intact");
    if (x->first_segment > c->compacted + 1)
        salvage_report_damage(
            &c->report,
            &(struct damage){.kind = DAMAGE_MISSING,
                             .position = (c->compacted + 1) * x->segment_bytes,
                             .bytes = (x->first_segment - c->compacted - 1) * x->segment_bytes});
    c->report.has_loss |= c->log.has_lost_end;
    if (c->log.has_lost_end)
        printf("warning: acknowledged data is missing at the end of the log\n");
    else if (!c->log.ends_with_mark && x->last_bytes == 0)
        printf(
            "warning: the log ends abruptly. This is normal after a crash; otherwise its newest records are lost\n");
    return true;
}

/* The statistics have checksums of their own, and the server drops a damaged part. */
static void copy_statistics(struct salvage_command *c) {
    struct stat st;
    if (fstatat(c->dir, HISTORY_FILE, &st, 0) == 0 &&
        !staging_copy(&c->target, c->dir, HISTORY_FILE, (uint64_t)st.st_size)) {
        printf("lost: statistics\n");
        c->report.has_loss = true;
    }
}

static bool write_new_log(struct salvage_command *c) {
    const struct salvage_report *r = &c->report;
    int64_t now = clock_now_ms();
    bool is_written = staging_open_log(&c->target, c->log.extent.segment_bytes) &&
                      salvage_write(c->salvage, c->target.engine, now);
    salvage_report_end_line(&c->report);
    if (!is_written)
        return false;
    const struct engine_stats stats = engine_stats(c->target.engine);
    char summary[256];
    snprintf(summary, sizeof summary,
             "recovered %" PRIu64 " messages in %" PRIu64 " queues; %" PRIu64
             " known to be lost, %" PRIu64 " may be delivered again; %" PRIu64 " bytes unreadable",
             stats.messages, stats.queues, r->lost_messages, r->redelivered, r->lost_bytes);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_SALVAGE,
                                      .actor = span_str("nixie"),
                                      .result = span_str(summary)};
    engine_fork(c->target.engine, &entry, (struct fork_options){.holds_outbound = true});
    copy_statistics(c);
    if (!staging_commit(&c->target))
        return false;
    if (r->lost_bytes > 0)
        printf(
            "warning: the unreadable bytes may have held further messages and changes to queues, policies or bindings\n");
    printf(
        "%s\nsalvaged to %s: a server can start on it; it runs no source or webhook until `nixie clock release` or `nixie restore --replace`\n",
        summary, c->target.path);
    return true;
}

static bool salvage_log(struct salvage_command *c) {
    c->salvage = salvage_new(&(struct salvage_io){c, on_read, on_flush, on_finding});
    bool is_ok = read_old_log(c) && write_new_log(c);
    salvage_free(c->salvage);
    return is_ok;
}

/* The source may be a backup folder, whose manifest says which segments belong to it. */
static bool salvage_directory(struct salvage_command *c) {
    struct log_dir *dir;
    int opened = log_dir_look(c->path, &dir);
    if (opened < 0)
        return fail(c->path, strerror(-opened));
    struct backup b = {0};
    bool is_backup = backup_manifest_hold(c->dir, &b) == 0;
    const struct log_extent extent = {b.segment_bytes, b.first_segment, b.last_segment,
                                      b.last_segment_bytes};
    enum err e = damaged_log_open(&c->log, &log_io_posix, dir, is_backup ? &extent : NULL);
    bool is_ok =
        e == OK ? salvage_log(c)
                : fail(c->path, e == ERR_IO ? strerror(-c->log.error) : "there is no log in it");
    damaged_log_release(&c->log);
    log_dir_free(dir);
    return is_ok;
}

static bool salvage_source(struct salvage_command *c) {
    const char *mixture = staging_explain_mixture(c->path);
    if (mixture != NULL)
        return fail(c->path, mixture);
    c->dir = open(c->path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (c->dir < 0)
        return fail(c->path, strerror(errno));
    /* A shared lock keeps servers out without writing to the file. */
    int lock = openat(c->dir, "lock", O_RDONLY | O_CLOEXEC);
    bool is_in_use = (flock(c->dir, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK) ||
                     (lock >= 0 && flock(lock, LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK);
    bool is_ok = is_in_use ? fail(c->path, "a server is using this directory; stop it first")
                           : salvage_directory(c);
    if (lock >= 0)
        close(lock);
    close(c->dir);
    return is_ok;
}

int salvage_run(const char *from, const char *to) {
    struct salvage_command c = {.path = from};
    bool is_ok = staging_begin(&c.target, "log salvage", to) && salvage_source(&c);
    staging_release(&c.target);
    if (is_ok && c.report.has_loss)
        fprintf(stderr, "nixie log salvage: %s is usable, but data was lost: read the report\n",
                to);
    return !is_ok ? CLI_FAILED : c.report.has_loss ? CLI_PARTLY : CLI_DONE;
}
