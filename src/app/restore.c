/* `nixie restore [--replace] BACKUP [DIR]`: verifies a backup and creates a data directory from it. */
#include "app/check.h"
#include "app/restore_copy.h"
#include "app/serve.h"
#include "app/staging.h"
#include "backup/files.h"
#include "backup/verifier.h"
#include "base/clock.h"
#include "base/help_text.h"
#include "cli/cli.h"
#include "cli/when.h"
#include "engine/lineage.h"
#include "engine/upkeep.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

static int fail(const char *path, const char *reason) {
    fprintf(stderr, "nixie restore: %s: %s\n", path, reason);
    return CLI_FAILED;
}

static void print_snapshot_time(const struct backup *b) {
    char at[TIME_TEXT_SIZE];
    struct buf local;
    time_format(b->at, at);
    buf_init(&local, 2 * TIME_TEXT_SIZE);
    when_add(span_str(at), &local);
    printf("the backup contains all writes acknowledged before %.*s\n", (int)local.n,
           (const char *)local.p);
    buf_release(&local);
}

static enum check_result verify(struct verifier *v, int dir, struct backup *b) {
    int64_t begin_us = clock_monotonic_us();
    const char *damage = verifier_read_all(v, dir, b) ? NULL : v->error;
    const struct log_findings findings = {.first_segment = b->first_segment,
                                          .last_segment = b->last_segment,
                                          .begin = b->first_segment * b->segment_bytes,
                                          .end = v->stream.position,
                                          .frames = v->stream.frames,
                                          .records = v->stream.records,
                                          .damaged = v->stream.damaged};
    enum check_result result =
        check_report(v->engine, &findings, clock_monotonic_us() - begin_us, damage);
    if (result != CHECK_UNUSABLE)
        print_snapshot_time(b);
    return result;
}

struct copy {
    struct staging *to;
    uint64_t segment_bytes;
    struct staging_file file;
    struct staging_file previous; /* is synced one segment later, when the disk has written it */
    bool has_failed;
};

/* After a failure, the verification still finishes. */
static void copy_piece(void *ctx, uint64_t position, struct span piece) {
    struct copy *c = ctx;
    if (!c->has_failed && position % c->segment_bytes == 0) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(name, position / c->segment_bytes);
        const bool is_synced = staging_file_close(&c->previous);
        c->previous = c->file;
        c->file.fd = -1;
        c->has_failed = !is_synced || !staging_file_create(c->to, name, c->segment_bytes, &c->file);
    }
    c->has_failed = c->has_failed || !staging_file_append(&c->file, piece);
}

/* One pass verifies the backup, copies it, and leaves its state in the staging's engine. */
static enum check_result copy_backup(int dir, struct backup *b, struct staging *to) {
    struct copy c = {.to = to, .segment_bytes = b->segment_bytes, .file.fd = -1, .previous.fd = -1};
    struct verifier *v = verifier_new(b);
    engine_free(v->engine);
    v->engine = staging_new_engine(to);
    v->copy = copy_piece;
    v->copy_ctx = &c;
    const enum check_result result = verify(v, dir, b);
    v->engine = NULL;
    verifier_free(v);
    c.has_failed |= !staging_file_close(&c.previous);
    return staging_file_close(&c.file) && !c.has_failed ? result : CHECK_UNUSABLE;
}

static bool is_intact(int dir, struct backup *b) {
    struct verifier *v = verifier_new(b);
    const enum check_result result = verify(v, dir, b);
    verifier_free(v);
    return result == CHECK_INTACT;
}

static enum check_result restore(int dir, struct backup *b, struct staging *to) {
    const enum check_result copied = copy_backup(dir, b, to);
    if (copied == CHECK_UNUSABLE || !staging_continue_log(to, b->segment_bytes, backup_end(b)))
        return CHECK_UNUSABLE;
    char at[TIME_TEXT_SIZE], result[64 + TIME_TEXT_SIZE];
    time_format(b->at, at);
    snprintf(result, sizeof result, "restored from the backup of %s UTC", at);
    const struct audit_entry entry = {.at = clock_now_ms(),
                                      .action = AUDIT_RESTORE,
                                      .target = b->id,
                                      .actor = span_str("nixie"),
                                      .result = span_str(result)};
    const bool replaces = to->source_id != NULL;
    engine_fork(to->engine, &entry,
                (struct fork_options){
                    .backup_at = b->at, .holds_retention = true, .holds_outbound = !replaces});
    if (!staging_commit(to))
        return CHECK_UNUSABLE;
    printf("restored to %s: a server can start on it; %s until `nixie clock release`\n", to->path,
           replaces ? "none of its data expires"
                    : "it runs no source or webhook, and none of its data expires,");
    return copied;
}

static int exit_status(enum check_result result) {
    if (result == CHECK_DATA_DAMAGED)
        fprintf(
            stderr,
            "nixie restore: the messages with damaged data were restored without their content\n");
    return result == CHECK_INTACT         ? CLI_DONE
           : result == CHECK_DATA_DAMAGED ? CLI_PARTLY
                                          : CLI_FAILED;
}

/* `to` is NULL to verify only. Returns the exit status, like the functions below. */
static int read_backup(const char *from, struct staging *to) {
    int dir = open(from, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return fail(from, strerror(errno));
    struct backup b;
    int status;
    int e = backup_manifest_hold(dir, &b);
    if (e == -ENOENT && to != NULL && to->source_id != NULL && is_data_directory(dir))
        status = exit_status(restore_copy(dir, from, to));
    else if (e == -ENOENT || e == -EBADMSG)
        status = fail(from, "is not a finished backup: it has no valid " BACKUP_FILE);
    else if (e < 0)
        status = fail(from, strerror(-e));
    else if (to == NULL)
        status = is_intact(dir, &b) ? CLI_DONE : CLI_FAILED;
    else
        status = exit_status(restore(dir, &b, to));
    close(dir);
    return status;
}

static int run(const char *from, const char *to) {
    if (to == NULL)
        return read_backup(from, NULL);
    struct staging staging;
    const int status =
        staging_begin(&staging, "restore", to) ? read_backup(from, &staging) : CLI_FAILED;
    staging_release(&staging);
    return status;
}

static bool is_at(const struct stat *file, const char *path) {
    struct stat st;
    return stat(path, &st) == 0 && st.st_dev == file->st_dev && st.st_ino == file->st_ino;
}

static int run_replacing(const char *from, const char *to) {
    char source_id[STAGING_SOURCE_ID_BYTES] = "", work[PATH_MAX + sizeof STAGING_DIRECTORY];
    snprintf(work, sizeof work, "%s/" STAGING_DIRECTORY, to);
    struct stat source;
    if (stat(from, &source) == 0) {
        if (is_at(&source, to) || is_at(&source, work))
            return fail(from, "would be overwritten: move the backup to another folder");
        snprintf(source_id, sizeof source_id, "%llu %lld.%ld", (unsigned long long)source.st_ino,
                 (long long)source.st_ctim.tv_sec, source.st_ctim.tv_nsec);
    }
    struct staging staging;
    bool is_done;
    int status = CLI_FAILED;
    if (staging_begin_replacing(&staging, "restore", to, source_id, &is_done))
        status = is_done ? CLI_DONE : read_backup(from, &staging);
    staging_release(&staging);
    return status;
}

static void print_help(void) {
    help_printf(
        "usage: nixie restore BACKUP [DIR]\n"
        "       nixie restore --replace BACKUP DIR\n\n"
        "Verifies a folder written by nixie backup, prints its contents and its time, and creates the\n"
        "data directory DIR from it. DIR must be missing or empty. Without DIR it only verifies.\n"
        "The restored server does not reuse message ids, job numbers or lease tokens issued after the\n"
        "backup. It runs no source or webhook until nixie clock release, except after --replace.\n"
        "When root restores, the files belong to the owner of DIR. After a failure, a server\n"
        "refuses to start on DIR until the command has been repeated successfully.\n\n"
        "With --replace, DIR may hold the data of a stopped server, and needs space for both. That data\n"
        "stays in place until the copy is verified, and then moves to DIR/replaced-TIME. BACKUP may then\n"
        "also be a copy of a data directory, which the release that wrote it can still open.\n\n"
        "exit status: 0 success; 1 the backup is damaged or incomplete, or DIR is in use or cannot be\n"
        "written; 2 wrong usage; 3 DIR is usable, but damaged messages lack their content\n\n"
        "examples:\n"
        "  nixie restore /backup/nixie\n"
        "  nixie restore --replace /backup/nixie /var/lib/nixie\n"
        "  mkdir copy && tar -xf nixie.tar -C copy && nixie restore copy data\n");
}

int restore_main(int argc, char **argv) {
    const char *paths[2] = {NULL, NULL};
    size_t count = 0;
    bool replaces = false, is_valid = true;
    for (int i = 1; i < argc; i++) {
        if (strcmp(argv[i], "--help") == 0 || strcmp(argv[i], "-h") == 0) {
            print_help();
            return 0;
        }
        if (strcmp(argv[i], "--replace") == 0)
            replaces = true;
        else if (argv[i][0] == '-' || count == 2)
            is_valid = false;
        else
            paths[count++] = argv[i];
    }
    if (is_valid && count >= (replaces ? 2 : 1))
        return (replaces ? run_replacing : run)(paths[0], paths[1]);
    fprintf(
        stderr,
        "usage: nixie restore BACKUP [DIR] | --replace BACKUP DIR (see nixie restore --help)\n");
    return 2;
}
