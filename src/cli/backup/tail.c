/* T1 The manifest is replaced after the new bytes are synced. Readers ignore bytes beyond its end.
 * T2 A download begins at the last frame that the folder has, so the same response proves that the server continues this log. */
#include "cli/backup/tail.h"

#include "backup/files.h"
#include "log/format.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

enum { IDLE_MANIFEST_MS = 10 * 1000 }; /* an idle server causes a write this often */
enum { RESERVED_SEGMENTS = 3 };        /* hold the log of a server that has consumed its backlog */

static bool is_later(struct timespec a, struct timespec b) {
    return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}

bool tail_folder_is_untouched(const struct folder *f) {
    const struct backup *b = &f->previous;
    struct stat manifest, segment;
    if (fstatat(f->dir, BACKUP_FILE, &manifest, 0) != 0)
        return false;
    for (uint64_t number = b->first_segment; number <= b->last_segment; number++) {
        char name[BACKUP_NAME_BYTES];
        backup_segment_name(name, number);
        if (fstatat(f->dir, name, &segment, 0) != 0 ||
            (uint64_t)segment.st_size < backup_segment_bytes(b, number) ||
            (number < b->last_segment && is_later(segment.st_mtim, manifest.st_mtim)))
            return false;
    }
    return true;
}

/* Discards the bytes of an interrupted run. Its pages may not have reached the disk, even if they can be read. */
static bool open_last_segment(struct tail *t) {
    const struct backup *b = &t->folder->previous;
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, b->last_segment);
    t->number = b->last_segment;
    t->fd = openat(t->folder->dir, name, O_WRONLY | O_CLOEXEC);
    return t->fd >= 0 && ftruncate(t->fd, (off_t)b->last_segment_bytes) == 0;
}

bool tail_open(struct tail *t, struct folder *f) {
    const struct backup *b = &f->previous;
    *t = (struct tail){.folder = f, .fd = -1};
    if (b->log_id == 0 || !tail_folder_is_untouched(f))
        return false;
    t->verifier = verifier_new_for_tail(b);
    struct frame_stream *stream = &t->verifier->stream;
    if (!verifier_add_file(t->verifier, f->dir, b->last_segment, b->last_segment_bytes) ||
        stream->position != backup_end(b) || stream->anchor.sum != b->id)
        return false;
    t->found_damage = stream->damaged.count > 0;
    stream->damaged.count = 0; /* not the damage of a download */
    t->verifier->undo =
        (struct undo_points){.next_audit = MAX(b->next_audit, t->verifier->undo.next_audit)};
    folder_prune(f);
    return open_last_segment(t);
}

void tail_close(struct tail *t) {
    verifier_free(t->verifier);
    if (t->fd >= 0)
        (void)close(t->fd);
    *t = (struct tail){.fd = -1};
}

static int fail(const struct tail *t, int error) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, t->number);
    return folder_fail(t->folder, name, error);
}

static int begin_segment(struct tail *t, uint64_t number) {
    char name[BACKUP_NAME_BYTES];
    backup_segment_name(name, number);
    if (fdatasync(t->fd) != 0)
        return fail(t, errno);
    (void)close(t->fd);
    t->number = number;
    t->fd = file_create(t->folder->dir, name);
    return t->fd < 0 ? fail(t, -t->fd) : -1;
}

/* -- one download -------------------------------------------------------------------------------- */

struct download {
    struct tail *tail;
    uint64_t position; /* of the next byte */
    struct frame_anchor anchor;
    uint8_t header[FRAME_HEADER_BYTES]; /* the server's bytes at the anchor */
};

/* False if the piece completes a header that is not the anchor's. */
static bool matches_anchor(struct download *d, struct span piece) {
    const uint64_t offset = d->position - d->anchor.position;
    if (offset >= sizeof d->header)
        return true;
    const size_t n = MIN(piece.n, sizeof d->header - (size_t)offset);
    memcpy(d->header + offset, piece.p, n);
    return offset + n < sizeof d->header || frame_header_get(d->header).sum == d->anchor.sum;
}

static int append_piece(void *ctx, struct span piece) {
    struct download *d = ctx;
    struct tail *t = d->tail;
    const struct frame_stream *stream = &t->verifier->stream;
    if (!matches_anchor(d, piece))
        return folder_refuse_other_log(t->folder);
    const uint64_t held = stream->position + stream->pending.n;
    const size_t known = (size_t)MIN(piece.n, held - d->position);
    d->position += piece.n;
    piece = span_of(piece.p + known, piece.n - known);
    if (piece.n == 0)
        return -1;
    if (!verifier_add(t->verifier, piece))
        return source_report_damage(t->folder->source, t->verifier);
    const uint64_t number = held / stream->segment_bytes;
    int code = number != t->number ? begin_segment(t, number) : -1;
    if (code >= 0)
        return code;
    int e = lseek(t->fd, (off_t)(held % stream->segment_bytes), SEEK_SET) < 0
                ? -errno
                : file_write(&t->fd, piece);
    return e < 0 ? fail(t, -e) : -1;
}

static int download_new_frames(struct tail *t) {
    struct source *s = t->folder->source;
    struct frame_stream *stream = &t->verifier->stream;
    struct download d = {.tail = t, .position = stream->anchor.position, .anchor = stream->anchor};
    const struct sink sink = {append_piece, &d};
    const uint64_t first = d.position / stream->segment_bytes;
    buf_clear(&stream->pending); /* of a download that was cut off */
    int code = -1;
    for (uint64_t number = first; code == -1 && number <= s->log.last_segment; number++) {
        if (first < s->log.last_segment) /* otherwise the download renews the pin */
            source_advance(s, number);
        code = source_download(s, number, d.position % stream->segment_bytes, sink);
        if (code == -1 && !verifier_end_segment(t->verifier))
            code = source_report_damage(s, t->verifier);
    }
    /* T2 does not cover the further responses. */
    return code == -1 && first < s->log.last_segment ? source_confirm(s) : code;
}

/* -- a round ------------------------------------------------------------------------------------- */

/* The manifest moves to each point first, because the next run would cut off whatever lies beyond it. */
static int save_undo_points(struct tail *t) {
    struct folder *f = t->folder;
    struct undo_points *u = &t->verifier->undo;
    int code = -1;
    for (size_t i = 0; code == -1 && i < u->count; i++) {
        const struct backup *point = &u->items[i];
        const struct backup next = folder_extended_to(f, point);
        code = folder_set_manifest(f, &next);
        if (code == -1)
            code = folder_save_undo_point(f, point->before);
    }
    u->count = 0;
    return code;
}

/* `is_complete` is false if the server compacted a segment before it was downloaded. */
static int commit(struct tail *t, bool is_complete) {
    struct folder *f = t->folder;
    const struct backup *log = &f->source->log;
    struct frame_stream *stream = &t->verifier->stream;
    if (backup_is_verified(&f->previous) &&
        (t->verifier->unreplayed_from != 0 || stream->newer_version != 0))
        return NEEDS_COPY;
    if (fdatasync(t->fd) != 0)
        return fail(t, errno);
    const int code = save_undo_points(t);
    if (code != -1 || !is_complete)
        return code != -1 ? code : NEEDS_COPY;
    struct backup next = f->previous;
    source_warn_of_damage(f->source, t->verifier);
    stream->damaged.count = 0;
    buf_clear(&t->verifier->placeholders);
    next.last_segment = log->last_segment;
    next.last_segment_bytes = log->last_segment_bytes;
    next.at = log->at;
    next.id = stream->anchor.sum;
    next.anchor = stream->anchor.position;
    next.next_audit = t->verifier->undo.next_audit;
    return folder_set_manifest(f, &next);
}

/* A backup is deleted only after its replacement is complete, so one that fills the disk could never shrink again. */
static bool leaves_reserve(const struct folder *f) {
    const struct backup *old = &f->previous, *log = &f->source->log;
    const uint64_t reserve = MIN(RESERVED_SEGMENTS * old->segment_bytes, backup_bytes(old) / 2);
    struct statvfs disk;
    return backup_bytes(log) <= backup_bytes(old) || fstatvfs(f->dir, &disk) != 0 ||
           disk.f_blocks == 0 ||
           disk.f_bavail * disk.f_frsize >= backup_bytes(log) - backup_bytes(old) + reserve;
}

int tail_extend(struct tail *t) {
    struct folder *f = t->folder;
    const struct backup *old = &f->previous, *log = &f->source->log;
    if (log->log_id != old->log_id || log->generation != old->generation ||
        log->segment_bytes != old->segment_bytes || backup_end(log) < t->verifier->stream.position)
        return folder_refuse_other_log(f);
    const bool is_idle = backup_end(log) == backup_end(old);
    if (is_idle && log->at >= old->at && log->at - old->at < IDLE_MANIFEST_MS)
        return -1;
    if (!leaves_reserve(f))
        return fail(t, ENOSPC);
    int code = download_new_frames(t);
    const bool is_complete = code == -1;
    if (code == SOURCE_COMPACTED && t->verifier->undo.count > 0)
        code = source_confirm(f->source);
    return code == -1 ? commit(t, is_complete) : code;
}
