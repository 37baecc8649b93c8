#include "app/staging.h"

#include "app/recover.h"
#include "app/switchover.h"
#include "backup/bounded_io.h"
#include "backup/files.h"
#include "base/clock.h"
#include "engine/checkpoint.h"
#include "engine/upkeep.h"
#include "history/file.h"
#include "log/checkpoint_file.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#define WRITEBACK_BYTES (4 * 1024 * 1024)
#define IDLE_MS 60000
#define SOURCE_ID_FILE "source" /* in the subdirectory, once its copy is verified */
/* Every release refuses a directory that has a spare but no segment. */
#define MARKER "spare-0000000000000001"

static bool fail(const struct staging *s, const char *reason) {
    fprintf(stderr, "nixie %s: %s: %s\n", s->command, s->path, reason);
    return false;
}

/* `e` is -errno, or not negative. */
static bool check(const struct staging *s, int e) {
    return e >= 0 || fail(s, strerror(-e));
}

struct survey {
    bool is_marked, is_occupied;
};

/* A server that refused to start has left its lock file. */
static void survey_entry(void *ctx, const char *name) {
    struct survey *v = ctx;
    if (strcmp(name, DATA_INITIALIZED_FILE) == 0)
        return;
    v->is_occupied |=
        !v->is_marked || (strcmp(name, MARKER) != 0 && strcmp(name, STAGING_DIRECTORY) != 0 &&
                          strcmp(name, DATA_LOCK_FILE) != 0);
}

static bool is_marked(int dir) {
    struct stat st;
    return fstatat(dir, MARKER, &st, 0) == 0 && st.st_size == 0;
}

const char *staging_explain(const char *path) {
    int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return NULL;
    struct survey v = {.is_marked = is_marked(dir)};
    const char *text = NULL;
    if (faccessat(dir, BACKUP_FILE, F_OK, 0) == 0)
        text = "it is a backup, not a data directory: use `nixie restore BACKUP [DIR]`";
    else if (v.is_marked && directory_visit(dir, survey_entry, &v) == 0 && !v.is_occupied)
        text = "a restore or salvage into it has not finished: repeat that command";
    close(dir);
    return text;
}

const char *staging_explain_mixture(const char *path) {
    const int dir = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir < 0)
        return NULL;
    const bool is_pending = switchover_is_pending(dir);
    close(dir);
    return is_pending ? "`nixie restore --replace` has not finished in it: repeat that command"
                      : NULL;
}

static bool is_locked(int fd) {
    return flock(fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

static bool mark_target(const struct staging *s) {
    int marker = file_create(s->target, MARKER);
    if (marker < 0)
        return check(s, marker);
    close(marker);
    return fsync(s->target) == 0 || check(s, -errno);
}

static bool claim_target(const struct staging *s) {
    bool is_busy = is_locked(s->target);
    struct survey v = {.is_marked = is_marked(s->target)};
    if (!check(s, directory_visit(s->target, survey_entry, &v)))
        return false;
    if (v.is_occupied)
        return fail(
            s,
            "is not empty: existing data is never overwritten, but `nixie restore --replace` can move it aside");
    if (is_busy)
        return fail(s, "another restore or salvage is writing to it");
    return v.is_marked ? check(s, directory_remove(s->target, STAGING_DIRECTORY)) : mark_target(s);
}

static bool open_target(struct staging *s, const char *command, const char *path) {
    *s = (struct staging){.command = command, .path = path, .work = -1, .lock = -1};
    s->target = directory_ensure(path);
    struct stat st;
    if (!check(s, s->target))
        return false;
    if (fstat(s->target, &st) != 0)
        return check(s, -errno);
    s->uid = st.st_uid;
    s->gid = st.st_gid;
    return true;
}

static bool open_work(struct staging *s) {
    char work[PATH_MAX + sizeof STAGING_DIRECTORY];
    snprintf(work, sizeof work, "%s/" STAGING_DIRECTORY, s->path);
    s->work = directory_ensure(work);
    return check(s, s->work) && check(s, log_dir_open(work, &s->dir));
}

bool staging_begin(struct staging *s, const char *command, const char *path) {
    return open_target(s, command, path) && claim_target(s) && open_work(s);
}

/* Somebody may have deleted the copy of an interrupted commit, to free space. */
static bool can_resume(const struct staging *s) {
    return switchover_is_pending(s->target) &&
           faccessat(s->target, STAGING_DIRECTORY "/" SOURCE_ID_FILE, F_OK, 0) == 0;
}

void staging_release(struct staging *s) {
    engine_free(s->engine);
    log_free(s->log);
    log_dir_free(s->dir);
    if (s->work >= 0) {
        close(s->work);
        if (!can_resume(s))
            (void)directory_remove(s->target, STAGING_DIRECTORY);
    }
    if (s->lock >= 0)
        close(s->lock);
    if (s->target >= 0)
        close(s->target);
}

/* -- replacing --------------------------------------------------------------------------------- */

#define IN_USE "is in use: stop the server first, or wait for the other restore"

static bool finish_switchover(const struct staging *s, int work) {
    char kept[SWITCHOVER_NAME_BYTES];
    const int e = switchover_finish(s->target, work, kept);
    if (kept[0] != '\0')
        printf("the old data is in %s/%s: delete it once you have checked the result\n", s->path,
               kept);
    return check(s, e) ||
           fail(s, "a server refuses to start on it until the command has been repeated");
}

static bool resume_switchover(const struct staging *s, bool *ret_is_done) {
    const int work =
        openat(s->target, STAGING_DIRECTORY, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (work < 0)
        return check(s, -errno);
    char earlier[STAGING_SOURCE_ID_BYTES] = "";
    const int file = openat(work, SOURCE_ID_FILE, O_RDONLY | O_CLOEXEC);
    *ret_is_done = file >= 0 && read(file, earlier, sizeof earlier - 1) > 0 &&
                   strcmp(earlier, s->source_id) == 0;
    if (file >= 0)
        close(file);
    const bool is_finished = finish_switchover(s, work);
    close(work);
    if (is_finished)
        printf("completed the interrupted restore to %s\n", s->path);
    return is_finished;
}

/* Earlier releases lock only the file. Its owner is the server's user, whereas a volume's directory often belongs to another. */
static bool lock_target(struct staging *s) {
    s->lock = openat(s->target, DATA_LOCK_FILE, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    struct stat st;
    if (s->lock < 0 || fstat(s->lock, &st) != 0)
        return check(s, -errno);
    if (is_locked(s->lock))
        return fail(s, IN_USE);
    if (st.st_uid == 0)
        return geteuid() != 0 || fchown(s->lock, s->uid, s->gid) == 0 || check(s, -errno);
    s->uid = st.st_uid;
    s->gid = st.st_gid;
    return true;
}

static bool write_source_id(const struct staging *s) {
    int file = file_create(s->work, SOURCE_ID_FILE);
    if (file < 0)
        return check(s, file);
    const int e = file_write(&file, span_str(s->source_id));
    close(file);
    return check(s, e);
}

bool staging_begin_replacing(struct staging *s, const char *command, const char *path,
                             const char *source_id, bool *ret_is_done) {
    *ret_is_done = false;
    if (!open_target(s, command, path))
        return false;
    if (faccessat(s->target, BACKUP_FILE, F_OK, 0) == 0)
        return fail(s, "is a backup, not a data directory");
    if (is_locked(s->target))
        return fail(s, IN_USE);
    s->source_id = source_id;
    if (can_resume(s) && !resume_switchover(s, ret_is_done))
        return false;
    if ((!switchover_is_pending(s->target) && !lock_target(s)) ||
        !check(s, directory_remove(s->target, STAGING_DIRECTORY)))
        return false;
    if (*ret_is_done)
        return true;
    const int has_data = directory_has_data(s->target);
    return check(s, has_data) && (has_data > 0 || mark_target(s)) && open_work(s);
}

bool staging_replace(struct staging *s) {
    return check(s, switchover_prepare(s->target, s->work, s->uid, s->gid)) && write_source_id(s) &&
           check(s, switchover_begin(s->target, s->work)) && finish_switchover(s, s->work);
}

/* -- files ------------------------------------------------------------------------------------- */

static bool check_file(const struct staging_file *f, int e) {
    if (e < 0)
        fprintf(stderr, "nixie %s: cannot copy %s to %s: %s\n", f->staging->command, f->name,
                f->staging->path, strerror(-e));
    return e >= 0;
}

bool staging_file_create(struct staging *s, const char *name, uint64_t size,
                         struct staging_file *ret) {
    const int fd = log_io_posix.open(s->dir, name, true, (int64_t)size);
    if (fd < 0)
        return check(s, fd);
    *ret = (struct staging_file){.staging = s, .fd = fd};
    snprintf(ret->name, sizeof ret->name, "%s", name);
    return true;
}

static int append_piece(void *ctx, struct span piece) {
    struct staging_file *f = ctx;
    bool is_zero = piece.p[0] == 0 && memcmp(piece.p, piece.p + 1, piece.n - 1) == 0;
    int e = is_zero ? 0 : log_io_posix.write(NULL, f->fd, f->offset, piece.p, piece.n);
    f->offset += (int64_t)piece.n;
    if (f->offset % WRITEBACK_BYTES == 0) /* the disk works while the next pieces are read */
        (void)sync_file_range(f->fd, f->offset - WRITEBACK_BYTES, WRITEBACK_BYTES,
                              SYNC_FILE_RANGE_WRITE);
    return e;
}

bool staging_file_append(struct staging_file *f, struct span piece) {
    return check_file(f, append_piece(f, piece));
}

bool staging_file_close(struct staging_file *f) {
    if (f->fd < 0)
        return true;
    const int e = fsync(f->fd) != 0 ? -errno : 0;
    close(f->fd);
    f->fd = -1;
    return check_file(f, e);
}

bool staging_copy(struct staging *s, int from, const char *name, uint64_t bytes) {
    struct staging_file f;
    if (!staging_file_create(s, name, bytes, &f))
        return false;
    const bool is_copied = check_file(&f, file_read_pieces(from, name, bytes, append_piece, &f));
    return staging_file_close(&f) && is_copied;
}

/* -- the log ----------------------------------------------------------------------------------- */

struct engine *staging_new_engine(struct staging *s) {
    uint64_t seed;
    if (getrandom(&seed, sizeof seed, 0) != sizeof seed)
        seed = (uint64_t)clock_now_ms();
    engine_free(s->engine);
    s->engine = engine_new(seed);
    return s->engine;
}

/* Replays the log into a new engine, or only checks its unverified end. Read-only if `ret_log` is NULL. */
static bool read_log(struct staging *s, uint64_t segment_bytes, struct log **ret_log) {
    const struct log_config config = {.io = bounded_io(),
                                      .io_ctx = s->dir,
                                      .segment_bytes = (int64_t)segment_bytes,
                                      .begin = s->verified_end,
                                      .tolerates_damage = true};
    struct log_trouble error;
    enum err e;
    if (s->verified_end == 0)
        e = recover(staging_new_engine(s), &config, ret_log, &s->findings, &error);
    else if (ret_log != NULL)
        e = log_open(&config, NULL, ret_log, &s->findings, &error);
    else
        e = log_check(&config, NULL, &s->findings, &error);
    if (e != OK)
        return fail(s, error.text);
    return s->findings.torn_bytes == 0 || fail(s, "the new log was damaged while it was written");
}

bool staging_open_log(struct staging *s, uint64_t segment_bytes) {
    if (!read_log(s, segment_bytes, &s->log))
        return false;
    engine_attach(s->engine, s->log);
    return true;
}

bool staging_continue_log(struct staging *s, uint64_t segment_bytes, uint64_t end) {
    s->verified_end = end;
    return staging_open_log(s, segment_bytes);
}

bool staging_read_copy(struct staging *s, const char *source, bool appends) {
    const struct log_config config = {.io = bounded_io(),
                                      .io_ctx = s->dir,
                                      .segment_bytes = LOG_SEGMENT_BYTES,
                                      .tolerates_damage = true};
    struct log_trouble error;
    const enum err e =
        recover(staging_new_engine(s), &config, appends ? &s->log : NULL, &s->findings, &error);
    if (e != OK || s->findings.records == 0) {
        fprintf(stderr, "nixie %s: %s: %s\n", s->command, source,
                e != OK ? error.text : "there is no log in it");
        return false;
    }
    s->verified_end = s->findings.end;
    s->keeps_checkpoint = true;
    return true;
}

bool staging_flush(struct staging *s) {
    if (!log_batch_take(s->log))
        return true;
    enum err e = log_batch_write(s->log);
    if (e != OK)
        return fail(s, strerror(e == ERR_DISK_FULL ? ENOSPC : errno));
    log_batch_done(s->log);
    return true;
}

/* Spares the first start a second pass over the log, if an idle server would write a checkpoint too. A failure only loses that. */
static void write_checkpoint(const struct staging *s) {
    struct checkpointer *c = checkpointer_new(s->engine, s->log);
    (void)checkpointer_turn(c, 0); /* begins its measurement of the traffic */
    for (enum checkpointer_next next; (next = checkpointer_turn(c, IDLE_MS)) != CHECKPOINTER_WAIT;)
        if (next == CHECKPOINTER_WORK)
            checkpointer_work(c);
    checkpointer_free(c);
}

/* Files that root creates are given to the directory's owner, who runs the server. 0 or -errno. */
static int publish(const struct staging *s, const char *name) {
    if (geteuid() == 0 && fchownat(s->work, name, s->uid, s->gid, AT_SYMLINK_NOFOLLOW) != 0)
        return -errno;
    return renameat(s->work, name, s->target, name) != 0 ? -errno : 0;
}

bool staging_commit(struct staging *s) {
    if (!staging_flush(s))
        return false;
    log_mark(s->log); /* in a batch of its own, so that it covers all the data */
    if (!staging_flush(s))
        return false;
    if (s->verified_end != 0 && !s->keeps_checkpoint)
        write_checkpoint(s);
    log_free(s->log);
    s->log = NULL;
    char error[256];
    if (!read_log(s, LOG_SEGMENT_BYTES, NULL))
        return false;
    if (s->verified_end == 0 && !engine_verify(s->engine, error, sizeof error))
        return fail(s, error);
    if (s->source_id != NULL)
        return staging_replace(s);
    /* Newest first: a server refuses to start until the oldest segment is there. */
    for (uint64_t number = s->findings.last_segment; number >= s->findings.first_segment;
         number--) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(name, number);
        if (!check(s, publish(s, name)))
            return false;
    }
    (void)publish(s, HISTORY_FILE); /* optional, like the checkpoint */
    (void)publish(s, CHECKPOINT_FILE);
    (void)publish(s, DATA_LOCK_FILE); /* app/restore_copy.h recognizes a data directory by it */
    if (fsync(s->target) != 0)
        return check(s, -errno);
    (void)unlinkat(s->target, MARKER, 0);
    return true;
}
