/* An incremental backup in a folder. Wherever a run stops, the last finished backup restores:
 *
 * B1 The manifest defines the backup. Other segments are leftovers of an interrupted run.
 * B2 A segment is written under a temporary name, and renamed once it is verified and synced.
 * B3 A segment of the previous backup is replaced only if the server has that backup's last frame;
 *    the new file then starts with the bytes of the old one.
 * B4 The manifest is replaced only if the new backup passed the verifier and continues the previous one.
 * B5 A segment is deleted only if a durable manifest omits it, and no reader holds an earlier one.
 * B6 An old generation is deleted only after a new one is durable.
 * B7 The last backup from before a message was damaged stays while that message needs a repair.
 * B8 The last verified backup stays while the later ones, of a newer server, are unverified.
 * B9 tail.c appends to the last segment in place. It changes no byte of the backup, and deletes nothing.
 * B10 An undo point is saved before the manifest passes it. It never displaces an ordinary generation. */
#include "cli/backup/folder.h"

#include "backup/files.h"
#include "base/hash.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/param.h>
#include <unistd.h>

#define PART ".part"
#define SEGMENT_PART "segment" PART
#define MANIFEST_PART BACKUP_FILE PART

int folder_fail(struct folder *f, const char *name, int error) {
    f->is_full = error == ENOSPC || error == EDQUOT;
    cli_error(f->source->cli, "%s/%s: %s%s", f->path, name, strerror(error),
              f->is_full && !f->source->follows
                  ? "; free disk space and run the backup again to resume"
                  : "");
    return CLI_FAILED;
}

static int refuse(const struct folder *f, const char *reason) {
    cli_error(f->source->cli, "%s: %s", f->path, reason);
    return CLI_CONFLICT;
}

int folder_refuse_other_log(const struct folder *f) {
    const struct backup *old = &f->previous, *log = &f->source->log;
    if (old->log_id != 0 && old->log_id == log->log_id && old->generation == log->generation)
        return refuse(
            f,
            "has data that the server's log lacks: the server was rolled back, as to an older snapshot "
            "of its disk. If it was not, that log is damaged (see `nixie log --help`), "
            "or is another log that began as a copy of it; keep this backup");
    return refuse(f, "holds a backup of another log, or of this one before it was restored: use "
                     "another folder");
}

/* -- files ----------------------------------------------------------------------------------- */

static int draft_manifest(struct folder *f, const struct backup *b) {
    int e = backup_manifest_write(f->dir, MANIFEST_PART, b);
    return e < 0 ? folder_fail(f, MANIFEST_PART, -e) : -1;
}

int folder_set_manifest(struct folder *f, const struct backup *next) {
    int code = draft_manifest(f, next);
    if (code < 0 &&
        (renameat(f->dir, MANIFEST_PART, f->dir, BACKUP_FILE) != 0 || fsync(f->dir) != 0))
        code = folder_fail(f, BACKUP_FILE, errno);
    if (code < 0)
        f->previous = *next;
    return code;
}

static bool is_temporary(const char *name) {
    size_t n = strlen(name), suffix = strlen(PART);
    return strcmp(name, MANIFEST_PART) == 0 || (strncmp(name, "segment", strlen("segment")) == 0 &&
                                                strcmp(name + n - suffix, PART) == 0);
}

struct pruning {
    int dir;
    uint64_t first, last; /* segments to keep */
};

static void prune_entry(void *ctx, const char *name) {
    const struct pruning *p = ctx;
    uint64_t number;
    if (backup_segment_number(name, &number) ? number < p->first || number > p->last
                                             : is_temporary(name))
        (void)unlinkat(p->dir, name, 0);
}

static void prune(const struct folder *f, uint64_t first, uint64_t last) {
    (void)directory_visit(f->dir, prune_entry, &(struct pruning){f->dir, first, last});
}

void folder_prune(struct folder *f) {
    f->has_leftovers = backup_is_held(f->dir);
    if (!f->has_leftovers)
        prune(f, f->previous.first_segment, f->previous.last_segment);
}

static bool includes(const struct backup *b, uint64_t segment) {
    return segment >= b->first_segment && segment <= b->last_segment;
}

/* Otherwise failed runs would accumulate until no run has room to succeed. */
static void remove_useless_leftover(void *ctx, const char *name) {
    const struct folder *f = ctx;
    uint64_t number;
    if (backup_segment_number(name, &number) && !includes(&f->previous, number) &&
        !includes(&f->source->log, number))
        (void)unlinkat(f->dir, name, 0);
}

/* -- segments -------------------------------------------------------------------------------- */

static int write_piece(void *ctx, struct span piece) {
    struct folder *f = ctx;
    int e = file_write(&f->part, piece);
    return e < 0 ? folder_fail(f, SEGMENT_PART, -e) : -1;
}

/* Every backup appends an audit entry to the log. That alone is no reason to replace a segment, and
 * with it every off-site copy of the file. `intact` is the verified length of the existing file. */
static bool adds_nothing(const struct folder *f, uint64_t intact) {
    const struct backup *old = &f->previous, *log = &f->source->log;
    return log->last_segment == old->last_segment && log->log_id == old->log_id &&
           intact >= old->last_segment_bytes && f->source->verifier->last_change < backup_end(old);
}

/* The generations that share a damaged file get the intact one, too. */
static int install_segment(struct folder *f, uint64_t number, uint64_t intact) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    int e = fdatasync(f->part) != 0 ? -errno : 0;
    if (e == 0 && includes(&f->previous, number) &&
        intact < backup_segment_bytes(&f->previous, number))
        e = generations_repair(&f->generations, name, SEGMENT_PART);
    if (e == 0 && renameat(f->dir, SEGMENT_PART, f->dir, name) != 0)
        e = -errno;
    return e < 0 ? folder_fail(f, name, -e) : -1;
}

/* Replaces the segment with its first `intact` bytes followed by the server's. */
static int extend_segment(struct folder *f, uint64_t number, uint64_t intact) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    f->part = file_create(f->dir, SEGMENT_PART);
    if (f->part < 0)
        return folder_fail(f, SEGMENT_PART, -f->part);
    int e = intact > 0 ? backup_segment_read(f->dir, number, intact, file_write, &f->part) : 0;
    int code = e < 0 ? folder_fail(f, name, -e)
                     : source_fetch(f->source, number, intact, (struct sink){write_piece, f});
    f->is_unchanged = code == -1 && number == f->previous.last_segment && adds_nothing(f, intact);
    if (code == -1 && !f->is_unchanged)
        code = install_segment(f, number, intact);
    (void)close(f->part);
    (void)unlinkat(f->dir, SEGMENT_PART, 0);
    return code;
}

/* Keeps the intact part of an existing file and downloads the rest, which also repairs the folder. */
static int copy_segment(struct folder *f, uint64_t number) {
    struct source *s = f->source;
    const struct backup *old = &f->previous;
    uint64_t bytes = backup_segment_bytes(&s->log, number);
    bool is_leftover = !includes(old, number);
    struct segment_prefix held = backup_segment_prefix(f->dir, s->log.segment_bytes, number, bytes);
    if (held.anchor.position != 0 && (is_leftover || held.anchor.position > old->anchor)) {
        bool matches; /* the interrupted run may have copied another server */
        int code = source_has_frame(s, held.anchor.position, held.anchor.sum, &matches);
        if (code != -1)
            return code;
        if (!matches)
            held.bytes = 0;
    }
    if (held.bytes > 0 && !verifier_add_file(s->verifier, f->dir, number, held.bytes)) {
        cli_error(s->cli, "%s: %s", f->path, s->verifier->error);
        return CLI_FAILED;
    }
    return held.bytes == bytes ? -1 : extend_segment(f, number, held.bytes);
}

/* -- lineage --------------------------------------------------------------------------------- */

static int require_frame(struct folder *f, uint64_t position, uint64_t sum) {
    int code = source_has_frame(f->source, position, sum, &f->is_same_history);
    return code == -1 && !f->is_same_history ? folder_refuse_other_log(f) : code;
}

/* Segments without a manifest may be the only copy of some log. A first backup leaves a draft of
 * its manifest, so that it can be resumed after the server has compacted those segments. */
static int begin_first_backup(struct folder *f) {
    const struct backup *log = &f->source->log;
    const struct generations *g = &f->generations;
    struct backup other;
    if (g->count > 0 && generations_manifest(g, g->count - 1, &other) == 0 && other.log_id != 0 &&
        other.log_id != log->log_id)
        return folder_refuse_other_log(f);
    if (f->newest_segment == 0) {
        f->is_same_history = true;
        return draft_manifest(f, log);
    }
    if (backup_manifest_read(f->dir, MANIFEST_PART, &other) == 0 && other.log_id == log->log_id &&
        other.generation == log->generation) {
        f->is_same_history = true;
        f->owns_leftovers = true;
        return -1;
    }
    const struct frame_anchor anchor =
        backup_segment_prefix(f->dir, log->segment_bytes, f->newest_segment, log->segment_bytes)
            .anchor;
    if (anchor.position < log->first_segment * log->segment_bytes)
        return folder_refuse_other_log(f);
    return require_frame(f, anchor.position, anchor.sum);
}

/* If the server has compacted all of the previous backup's segments, the decision has to wait until
 * the new ones are replayed. */
static int check_lineage(struct folder *f) {
    const struct backup *old = &f->previous, *log = &f->source->log;
    if (old->last_segment == 0)
        return begin_first_backup(f);
    if (f->source->follows && old->generation != log->generation)
        return folder_refuse_other_log(f);
    if (old->segment_bytes != log->segment_bytes || backup_end(log) < backup_end(old))
        return folder_refuse_other_log(f);
    f->owns_leftovers = old->log_id != 0 && old->log_id == log->log_id;
    if (old->last_segment < log->first_segment)
        return -1;
    if (old->log_id != 0 && old->log_id != log->log_id)
        return folder_refuse_other_log(f);
    return require_frame(f, old->anchor, old->id);
}

/* -- generations ----------------------------------------------------------------------------- */

static int check_generation(struct folder *f, int e) {
    if (e != -EPERM && e != -EOPNOTSUPP)
        return e < 0 ? folder_fail(f, GENERATION_PART, -e) : -1;
    cli_error(f->source->cli, "%s: %s; --keep needs a file system with hard links", f->path,
              strerror(-e));
    return CLI_FAILED;
}

/* The reasons to keep a backup whatever --keep says: B7 and B8. */
#define FOR_REPAIR "for `nixie repair`, because the server has damaged messages"
#define AS_LAST_VERIFIED "as the last verified one"

static void report_kept(const struct folder *f, size_t index, const char *reason) {
    cli_error(f->source->cli, "warning: the backup %s/%s is kept %s", f->path,
              f->generations.items[index].name, reason);
}

/* An undo point and an ordinary generation do not stand for each other, because they are deleted by different rules. */
static bool has_generation(const struct generations *g, const struct backup *wanted) {
    struct backup b;
    for (size_t i = g->count;
         i > 0 && generations_manifest(g, i - 1, &b) == 0 && backup_end(&b) >= backup_end(wanted);
         i--)
        if (backup_is_same(&b, wanted) && (b.before[0] == '\0') == (wanted->before[0] == '\0'))
            return true;
    return false;
}

/* The previous backup is not a generation yet if its run had no --keep, or was interrupted. */
static int preserve_previous(struct folder *f, const struct verifier *v,
                             const struct backup *next) {
    const struct source *s = f->source;
    struct generations *g = &f->generations;
    const struct backup kept = f->previous;
    if (kept.last_segment == 0)
        return -1;
    const char *reason = NULL;
    if (verifier_needs_for_repair(v, &kept, next))
        reason = FOR_REPAIR;
    else if (backup_is_verified(&kept) && !backup_is_verified(next))
        reason = AS_LAST_VERIFIED;
    if (((f->keep < 2 || s->follows) && reason == NULL) || has_generation(g, &kept))
        return -1;
    int e = generations_add(g, &kept);
    if (e == -ENOENT)
        cli_error(s->cli, "warning: the previous backup lacks a segment, and is not kept");
    else if (f->keep > 0)
        return check_generation(f, e);
    else if (e < 0) /* without hard links, a failure would prevent all further backups */
        cli_error(s->cli, "warning: cannot keep the previous backup %s: %s", reason, strerror(-e));
    else
        report_kept(f, g->count - 1, reason);
    return -1;
}

static bool is_needed_for_repair(const struct folder *f, const struct verifier *v, size_t index) {
    struct backup old, next;
    return generations_manifest(&f->generations, index, &old) == 0 &&
           generations_manifest(&f->generations, index + 1, &next) == 0 &&
           verifier_needs_for_repair(v, &old, &next);
}

/* Its number; 0 if there is none. */
static uint64_t last_verified_generation(const struct generations *g) {
    struct backup b;
    for (size_t i = g->count; i > 0; i--)
        if (generations_manifest(g, i - 1, &b) == 0 && backup_is_verified(&b))
            return g->items[i - 1].number;
    return 0;
}

static bool is_undo_point(const struct generations *g, size_t index, struct backup *ret) {
    return generations_manifest(g, index, ret) == 0 && ret->before[0] != '\0';
}

static bool is_point_needed(const struct folder *f, const struct backup *point) {
    return point->kept_until != 0
               ? f->previous.at < point->kept_until
               : f->previous.at - point->at < (int64_t)f->keep * GENERATION_PERIOD_MS;
}

/* An undo point stays for its period, and while there is an ordinary generation from before it. */
static int rotate_generations(struct folder *f, const struct verifier *v) {
    struct generations *g = &f->generations;
    struct backup b;
    int e = generations_add(g, &f->previous);
    const uint64_t last_verified = last_verified_generation(g);
    size_t ordinary = 0;
    for (size_t i = 0; i < g->count; i++)
        ordinary += !is_undo_point(g, i, &b);
    for (size_t i = 0; e == 0 && i < g->count;) {
        const bool is_point = is_undo_point(g, i, &b);
        if (!is_point && ordinary-- <= f->keep)
            break;
        const char *reason = g->items[i].number == last_verified ? AS_LAST_VERIFIED : NULL;
        if (is_needed_for_repair(f, v, i))
            reason = FOR_REPAIR;
        if (is_point && is_point_needed(f, &b))
            i++;
        else if (reason != NULL)
            report_kept(f, i++, reason);
        else
            e = generations_remove(g, i);
    }
    return check_generation(f, e);
}

/* Needs no replay, because B7 and B8 keep ordinary generations. So it can precede a copy, which may need the space. */
int folder_expire_undo_points(struct folder *f) {
    const struct backup *old = &f->previous, *log = &f->source->log;
    struct generations *g = &f->generations;
    if (old->last_segment == 0 || old->log_id != log->log_id || old->generation != log->generation)
        return -1;
    struct backup b;
    int e = 0;
    for (size_t i = g->count; e == 0 && i > 0 && is_undo_point(g, i - 1, &b); i--)
        if (b.kept_until != 0 && b.kept_until <= log->at)
            e = generations_remove(g, i - 1);
    return check_generation(f, e);
}

/* Removes one of the undo points of the hour before `now` if there are too many. */
static int thin_undo_points(struct folder *f, int64_t now) {
    enum { COUNT = UNDO_POINTS_MAX + 1 };
    struct generations *g = &f->generations;
    struct backup points[COUNT];
    size_t indexes[COUNT], missing = COUNT;
    for (size_t i = g->count; i > 0 && missing > 0; i--) {
        if (!is_undo_point(g, i - 1, &points[missing - 1]))
            continue;
        if (llabs(now - points[missing - 1].at) >= GENERATION_PERIOD_MS)
            break;
        indexes[--missing] = i - 1;
    }
    return missing > 0 ? 0
                       : generations_remove(g, indexes[undo_points_least_useful(points, COUNT)]);
}

/* Its period begins now, because a run may come long after the removal. */
static int save_undo_point(struct folder *f, struct backup point,
                           const char action[static BACKUP_BEFORE_BYTES]) {
    struct generations *g = &f->generations;
    memcpy(point.before, action, sizeof point.before);
    point.kept_until = f->undo_ms != 0 ? f->source->log.at + f->undo_ms : 0;
    if (has_generation(g, &point))
        return -1; /* an interrupted run has saved it */
    const int e = generations_add(g, &point);
    if (e == -ENOENT) {
        cli_error(f->source->cli,
                  "warning: the backup from before the %s lacks a segment, and is not kept",
                  action);
        return -1;
    }
    if (e < 0)
        return check_generation(f, e);
    cli_note(f->source->cli, "%s/%s: saved from before the %s", f->path,
             g->items[g->count - 1].name, action);
    return check_generation(f, thin_undo_points(f, point.at));
}

int folder_save_undo_point(struct folder *f, const char action[static BACKUP_BEFORE_BYTES]) {
    return save_undo_point(f, f->previous, action);
}

struct backup folder_extended_to(const struct folder *f, const struct backup *point) {
    struct backup b = f->previous;
    if (backup_end(point) > backup_end(&b)) {
        b.last_segment = point->last_segment;
        b.last_segment_bytes = point->last_segment_bytes;
        b.id = point->id;
        b.anchor = point->anchor;
    }
    b.at = MAX(b.at, MIN(point->at, f->source->log.at));
    b.next_audit = point->next_audit;
    return b;
}

/* True if the server has compacted the end of the previous backup, so that the folder lacks a part of the log. */
static bool has_gap(const struct folder *f) {
    return f->previous.last_segment < f->source->log.first_segment;
}

/* The previous backup is the nearest state that is known to restore. Its name must not promise more. */
static int save_before_gap(struct folder *f, const char *action) {
    char name[BACKUP_BEFORE_BYTES];
    (void)snprintf(name, sizeof name, "gap with the %.*s", LIMIT_QUEUE_NAME + 16, action);
    cli_error(
        f->source->cli,
        "warning: the server has compacted its log since the previous backup, so the messages that arrived between that and the %s may be lost",
        action);
    return folder_save_undo_point(f, name);
}

/* Saves the points that a complete copy has found after the previous backup. */
static int save_found_points(struct folder *f, const struct undo_points *found) {
    if (!f->saves_undo_points || f->previous.last_segment == 0 || found == NULL ||
        found->count == 0)
        return -1;
    if (has_gap(f))
        return save_before_gap(f, found->items[0].before);
    int code = -1;
    for (const struct backup *p = found->items; code == -1 && p < found->items + found->count;
         p++) {
        struct backup point = folder_extended_to(f, p);
        point.unreplayed_from = f->source->log.unreplayed_from < backup_end(&point)
                                    ? f->source->log.unreplayed_from
                                    : 0;
        code = save_undo_point(f, point, p->before);
    }
    return code;
}

/* -- a run ----------------------------------------------------------------------------------- */

static int copy_snapshot(void *ctx) {
    struct folder *f = ctx;
    const struct backup *log = &f->source->log;
    f->source->verifier->ancestor_id = f->previous.id;
    f->source->verifier->ancestor_at = f->previous.at;
    f->source->verifier->audited_id = f->previous.audited_id;
    f->source->verifier->undo.first_new = f->previous.next_audit;
    f->source->verifier->undo.is_out_of_order = has_gap(f) || f->previous.next_audit == 0;
    f->source->verifier->undo.since = f->previous.at;
    int code = f->is_same_history ? -1 : check_lineage(f);
    if (code == -1)
        code = folder_expire_undo_points(f);
    if (code == -1 && f->owns_leftovers && !backup_is_held(f->dir))
        (void)directory_visit(f->dir, remove_useless_leftover, f);
    for (uint64_t number = log->first_segment; code == -1 && number <= log->last_segment;
         number++) {
        source_advance(f->source, number);
        code = copy_segment(f, number);
    }
    return code;
}

static int install(struct folder *f, const struct verifier *v, const struct backup *next,
                   const struct undo_points *found) {
    int code = preserve_previous(f, v, next);
    if (code < 0)
        code = save_found_points(f, found);
    if (code < 0)
        code = folder_set_manifest(f, next);
    if (code >= 0)
        return code;
    folder_prune(f);
    return f->keep > 0 ? rotate_generations(f, v) : -1;
}

int folder_install(struct folder *f, const struct verifier *v, const struct backup *next) {
    return install(f, v, next, NULL);
}

int folder_record(struct folder *f) {
    struct backup next = f->previous;
    next.audit_entry = source_record(f->source, &next);
    next.audited_id = next.id;
    return next.audit_entry != 0 ? folder_set_manifest(f, &next) : -1;
}

static int commit(struct folder *f) {
    struct source *s = f->source;
    if (!f->is_same_history &&
        !verifier_continues(s->verifier, &s->log, &f->previous, f->contents)) {
        prune(f, 0, f->newest_segment);
        return folder_refuse_other_log(f);
    }
    struct backup next = f->is_unchanged ? f->previous : s->log;
    next.at = next.replayed_at = s->log.at;
    next.unreplayed_from = s->log.unreplayed_from;
    next.next_audit = s->log.next_audit;
    return install(f, s->verifier, &next, &s->verifier->undo);
}

static bool is_expected(const struct folder *f, const char *name) {
    if (strcmp(name, "lock") == 0) /* left by a server that was started on a backup by mistake */
        return faccessat(f->dir, BACKUP_FILE, F_OK, 0) == 0;
    return strcmp(name, BACKUP_FILE) == 0 || strcmp(name, GENERATION_PART) == 0 ||
           is_temporary(name) || generation_is_name(name);
}

static void note_entry(void *ctx, const char *name) {
    struct folder *f = ctx;
    uint64_t number;
    if (backup_segment_number(name, &number))
        f->newest_segment = number > f->newest_segment ? number : f->newest_segment;
    else if (!is_expected(f, name))
        (void)snprintf(f->other_file, sizeof f->other_file, "%s", name);
}

static bool is_generation(const struct folder *f) {
    char path[PATH_MAX];
    return realpath(f->path, path) != NULL && generation_is_name(strrchr(path, '/') + 1) &&
           faccessat(f->dir, "../" BACKUP_FILE, F_OK, 0) == 0;
}

static int load_previous(struct folder *f) {
    bool is_locked = flock(f->dir, LOCK_EX | LOCK_NB) != 0; /* a server locks its directory too */
    int e = directory_visit(f->dir, note_entry, f);
    f->is_busy = is_locked && f->other_file[0] == '\0';
    if (f->is_busy)
        return refuse(f, "another backup is being written there");
    if (e == 0)
        e = generations_load(&f->generations, f->dir);
    if (e < 0)
        return folder_fail(f, "", -e);
    if (is_generation(f))
        return refuse(f,
                      "is a generation, which is never replaced: use the folder that contains it");
    if (f->other_file[0] != '\0') {
        char reason[NAME_MAX + 80];
        (void)snprintf(reason, sizeof reason,
                       "holds other files, such as %s: a backup needs a folder of its own",
                       f->other_file);
        return refuse(f, reason);
    }
    e = backup_manifest_read(f->dir, BACKUP_FILE, &f->previous);
    if (e == -ENOENT || e == -EBADMSG)
        return -1;
    if (e < 0)
        return folder_fail(f, BACKUP_FILE, -e);
    if (f->previous.id != 0 && f->previous.log_id != 0)
        return -1;
    f->contents = verifier_new(&f->previous);
    if (verifier_read_all(f->contents, f->dir, &f->previous))
        return -1;
    f->previous = (struct backup){0}; /* damaged: treated like segments without a manifest */
    return -1;
}

int folder_open(struct folder *f, struct source *source, const char *path, size_t keep) {
    *f = (struct folder){.source = source, .path = path, .keep = keep};
    f->dir = directory_ensure(path);
    if (f->dir >= 0)
        return load_previous(f);
    cli_error(source->cli, "%s: %s", path, strerror(-f->dir));
    return CLI_FAILED;
}

void folder_close(struct folder *f) {
    generations_release(&f->generations);
    verifier_free(f->contents);
    if (f->dir >= 0)
        (void)close(f->dir);
}

void folder_name(const struct folder *f, char ret[static FOLLOWER_NAME_MAX + 1]) {
    char host[HOST_NAME_MAX + 1] = "", path[PATH_MAX], name[sizeof host + sizeof path];
    (void)gethostname(host, sizeof host - 1);
    const int n =
        snprintf(name, sizeof name, "%s:%s", host, realpath(f->path, path) ? path : f->path);
    const uint64_t sum = hash64(span_str(name), 0);
    const bool is_valid = follower_name_is_valid(span_str(name));
    for (char *p = name; *p != '\0'; p++)
        if (*p < ' ' || *p > '~')
            *p = '_';
    if (is_valid)
        (void)snprintf(ret, FOLLOWER_NAME_MAX + 1, "%.*s", FOLLOWER_NAME_MAX, name);
    else
        (void)snprintf(ret, FOLLOWER_NAME_MAX + 1, "%.30s...%.30s-%08" PRIx32, name,
                       name + MAX(n - 30, 0), (uint32_t)sum);
}

int folder_copy(struct folder *f) {
    int code = source_copy(f->source, copy_snapshot, f);
    return code < 0 ? commit(f) : code;
}
