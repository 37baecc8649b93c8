/* nixie backup --follow. Each round extends the backup (tail.h). Deleting a segment or a generation needs a complete replay of its
 * replacement first, which runs on a second thread while the rounds continue. After an error, the folder is opened anew. */
#include "cli/backup/tail.h"
#include "cli/backup/targets.h"

#include "base/clock.h"
#include "base/hash.h"
#include "cli/sleep.h"

#include <ctype.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    ROUND_MS = 500,
    REASONS_MAX = 16, /* that are remembered during an outage */
    RETRY_MAX_MS = 30 * 1000,
    PERIOD_MS = GENERATION_PERIOD_MS, /* also between audit entries */
};

struct replay {
    pthread_t thread;
    int dir;
    struct backup backup;
    struct verifier *verifier; /* NULL: no replay is running */
    bool is_valid;
    atomic_bool is_done;
};

struct follower {
    struct source *source;
    const char *path;
    size_t keep;
    struct folder folder;
    struct tail tail;
    struct replay replay;
    uint64_t first_needed; /* the backup's segments before this one are obsolete */
    int64_t recorded_at;   /* server time from which the next audit entry is a period away */
    int64_t retry_ms;
    bool
        is_first_copy; /* the folder had no backup when the last copy began, and that copy failed */
    bool needs_copy;   /* the tail cannot continue */
    bool is_following; /* the last round succeeded */
};

/* The server's clock may have been set back. */
static bool is_period_over(int64_t since, int64_t now) {
    return llabs(now - since) >= PERIOD_MS;
}

/* Restarts add no generation, so that a crash loop cannot rotate the older ones out. */
static size_t generations_due(const struct follower *w, int64_t now) {
    const struct generations *g = &w->folder.generations;
    struct backup b;
    for (size_t i = g->count; w->keep > 0 && i > 0 && generations_manifest(g, i - 1, &b) == 0; i--)
        if (b.before[0] == '\0')
            return is_period_over(b.at, now) ? w->keep : 0;
    return w->keep;
}

/* -- the replay ---------------------------------------------------------------------------------- */

static void *run_replay(void *ctx) {
    struct replay *r = ctx;
    r->is_valid = verifier_read_all(r->verifier, r->dir, &r->backup);
    atomic_store(&r->is_done, true);
    return NULL;
}

static void start_replay(struct follower *w) {
    struct replay *r = &w->replay;
    r->dir = w->folder.dir;
    r->backup = w->folder.previous;
    r->backup.first_segment = MAX(r->backup.first_segment, w->first_needed);
    r->verifier = verifier_new(&r->backup);
    r->verifier->accepts_newer = true;
    atomic_store(&r->is_done, false);
    if (pthread_create(&r->thread, NULL, run_replay, r) != 0) {
        verifier_free(r->verifier);
        r->verifier = NULL; /* the next round tries again */
    }
}

/* Waits for the thread. */
static int finish_replay(struct follower *w) {
    struct replay *r = &w->replay;
    struct folder *f = &w->folder;
    if (r->verifier == NULL)
        return -1;
    (void)pthread_join(r->thread, NULL);
    int code = NEEDS_COPY;
    /* Damaged payloads do not fail a replay, but the server may have them intact. */
    if (r->is_valid && r->verifier->stream.damaged.count == 0) {
        struct backup next = f->previous;
        next.first_segment = r->backup.first_segment;
        next.replayed_at = r->backup.at;
        f->keep = generations_due(w, next.at);
        code = folder_install(f, r->verifier, &next);
    } else {
        cli_error(w->source->cli, "%s: %s; repairing the backup from the server", f->path,
                  r->is_valid ? "a record has damaged data" : r->verifier->error);
    }
    verifier_free(r->verifier);
    r->verifier = NULL;
    return code;
}

static uint64_t obsolete_segments(const struct follower *w) {
    const uint64_t first = w->folder.previous.first_segment;
    return MAX(w->first_needed, first) - first;
}

/* Waiting until a third of the folder is obsolete keeps the cost of replays proportional to the traffic. */
static int maintain(struct follower *w) {
    const struct backup *b = &w->folder.previous;
    if (w->replay.verifier != NULL)
        return atomic_load(&w->replay.is_done) ? finish_replay(w) : -1;
    if (w->folder.has_leftovers)
        folder_prune(&w->folder);
    if (3 * obsolete_segments(w) > b->last_segment - b->first_segment ||
        generations_due(w, b->at) > 0)
        start_replay(w);
    return -1;
}

/* -- rounds -------------------------------------------------------------------------------------- */

static int report(struct follower *w) {
    struct folder *f = &w->folder;
    struct backup current = f->previous;
    current.at = w->source->log.at; /* an idle round leaves the manifest alone */
    source_report_progress(w->source, &current);
    if (!w->is_following) {
        source_advance(w->source, current.last_segment); /* a restarted server has no pins */
        cli_note(w->source->cli, "%s: following %s", f->path, w->source->cli->remote->server);
    }
    w->is_following = true;
    if (!is_period_over(w->recorded_at, current.at))
        return -1;
    const uint64_t entry = f->previous.audit_entry;
    int code = folder_expire_undo_points(f);
    if (code == -1)
        code = folder_record(f);
    const bool is_recorded = f->previous.audit_entry != entry;
    w->recorded_at = is_recorded ? current.at : current.at - PERIOD_MS + RETRY_MAX_MS;
    return code;
}

/* A proxy can answer anything while its server is away. */
static int describe(const struct follower *w) {
    const int code = source_describe(w->source);
    return code == -1 || code == CLI_DENIED ? code : CLI_UNREACHABLE;
}

static int run_round(struct follower *w) {
    struct source *s = w->source;
    int code = describe(w);
    if (code == -1)
        code = tail_folder_is_untouched(&w->folder) ? tail_extend(&w->tail) : NEEDS_COPY;
    if (code != -1)
        return code;
    w->first_needed = s->log.first_segment;
    code = report(w);
    if (code == -1)
        code = maintain(w);
    if (code == -1)
        w->retry_ms = 0;
    return code;
}

/* Identifies why the last request failed. The numbers in the text, such as durations, vary. */
static uint64_t failure_reason(const struct remote *r) {
    uint64_t reason = hash64(span_str(r->server), (uint64_t)r->status);
    for (const char *p = r->trouble; r->status == 0 && *p != '\0'; p++)
        reason = isdigit((unsigned char)*p) ? reason : reason * 31 + (unsigned char)*p;
    return reason;
}

/* Logs each reason once; the first has been logged. Before the first copy, it gives up after --timeout and returns false. */
static bool wait_for_server(struct follower *w) {
    const struct cli *cli = w->source->cli;
    struct remote *r = cli->remote;
    const int64_t deadline_us = clock_monotonic_us() + cli->timeout_s * 1000000;
    uint64_t reasons[REASONS_MAX] = {failure_reason(r)};
    w->is_following = false;
    for (size_t count = 1; !w->is_first_copy || clock_monotonic_us() < deadline_us;) {
        sleep_ms(ROUND_MS);
        remote_begin(r);
        buf_add_str(&r->path, "/backup");
        remote_run(r, "GET", 0);
        if (backup_read(r->reply, &(struct backup){0}) || remote_exit_code(r->status) == CLI_DENIED)
            return true;
        bool is_new = true;
        for (size_t i = 0; i < REASONS_MAX; i++)
            is_new &= reasons[i] != failure_reason(r);
        if (is_new && remote_check(r, NULL) == -1)
            cli_error(cli, "the reply of %s does not describe a log", r->server);
        if (is_new)
            reasons[count++ % REASONS_MAX] = failure_reason(r);
    }
    return false;
}

static bool is_outage(const struct follower *w, int code) {
    return code == CLI_UNREACHABLE ||
           (code == CLI_FAILED && !w->folder.is_full && w->source->cli->remote->status >= 500);
}

/* Returns NEEDS_COPY or an exit code. */
static int run_rounds(struct follower *w) {
    for (;;) {
        const int64_t begin_us = clock_monotonic_us();
        int code = run_round(w);
        if (code == -1)
            sleep_ms(ROUND_MS - (clock_monotonic_us() - begin_us) / 1000);
        else if (!is_outage(w, code) || !wait_for_server(w))
            return code;
    }
}

/* -- sessions ------------------------------------------------------------------------------------ */

/* The folder's birth identifies it after a change of the host name, as in a new container, and differs in a copy of the folder. */
static void identify(const struct folder *f, struct follower_entry *ret) {
    folder_name(f, ret->name);
    struct statx s;
    if (statx(f->dir, "", AT_EMPTY_PATH, STATX_INO | STATX_BTIME, &s) == 0 &&
        (s.stx_mask & STATX_BTIME))
        ret->folder_id = hash64(span_of(&s.stx_ino, sizeof s.stx_ino),
                                (uint64_t)s.stx_btime.tv_sec << 30 | s.stx_btime.tv_nsec);
}

/* The server learns of a follower before its first success, unless the folder belongs to another log. */
static int announce(struct follower *w) {
    const struct backup *b = &w->folder.previous, *log = &w->source->log;
    identify(&w->folder, &w->source->follower);
    w->is_first_copy = b->last_segment == 0;
    const int code = describe(w);
    if (code == -1 &&
        (w->is_first_copy || (b->log_id == log->log_id && b->generation == log->generation)))
        source_report_progress(w->source, b);
    return code;
}

static int copy_all(struct follower *w) {
    struct source *s = w->source;
    w->folder.keep = generations_due(w, s->log.at);
    int code = folder_copy(&w->folder);
    verifier_free(s->verifier);
    s->verifier = NULL;
    w->needs_copy = code >= 0;
    w->is_first_copy &= code >= 0;
    w->recorded_at = 0;
    return code;
}

/* Frees the space of an unfinished round and of obsolete segments, without the server. */
static void make_room(struct follower *w) {
    tail_close(&w->tail);
    if (tail_open(&w->tail, &w->folder) && obsolete_segments(w) > 0) {
        start_replay(w);
        (void)finish_replay(w);
    }
}

static int follow_tail(struct follower *w) {
    int code = run_rounds(w);
    const bool is_full = w->folder.is_full;
    w->is_following = false;
    /* A copy omits the segments that the server has compacted meanwhile, and so needs less space. */
    w->needs_copy = !is_full || w->source->log.first_segment > w->folder.previous.last_segment;
    (void)finish_replay(w);
    if (is_full)
        make_room(w);
    return code;
}

/* Lasts until an error other than an outage. */
static int run_session(struct follower *w) {
    int code = folder_open(&w->folder, w->source, w->path, 0);
    w->folder.saves_undo_points = true;
    w->folder.undo_ms = w->keep > 0 ? 0 : UNDO_PERIOD_MS;
    w->first_needed = 0;
    if (code == -1)
        code = announce(w);
    if (code == -1) /* they may be what fills the disk */
        code = folder_expire_undo_points(&w->folder);
    /* Only a complete run can find that this program is no longer older than the log. */
    w->needs_copy |= !backup_is_verified(&w->folder.previous);
    if (code == -1 && (w->needs_copy || !tail_open(&w->tail, &w->folder) || w->tail.found_damage)) {
        tail_close(&w->tail);
        code = copy_all(w);
        if (code == -1 && !tail_open(&w->tail, &w->folder))
            code = NEEDS_COPY;
    }
    if (code == -1)
        code = follow_tail(w);
    tail_close(&w->tail);
    folder_close(&w->folder);
    return code;
}

int backup_follow(struct source *source, const char *path, size_t keep) {
    struct follower w = {.source = source, .path = path, .keep = keep, .tail.fd = -1};
    source->follows = true;
    source->ticker.is_shown = false;
    for (;;) {
        const int code = run_session(&w);
        const bool is_refused = code == CLI_CONFLICT && !w.folder.is_busy;
        if (is_refused || code == CLI_DENIED || code == CLI_USAGE || w.folder.dir < 0)
            return code;
        if (is_outage(&w, code) && wait_for_server(&w))
            continue;
        if (w.is_first_copy && !w.folder.is_busy) {
            cli_error(source->cli, "%s: the first copy failed, so there is nothing to follow",
                      path);
            return code;
        }
        sleep_ms(w.retry_ms);
        w.retry_ms = MIN(MAX(2 * w.retry_ms, ROUND_MS), RETRY_MAX_MS);
    }
}
