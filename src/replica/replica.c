#include "replica/replica.h"

#include "base/logging.h"
#include "engine/checkpoint.h"
#include "engine/upkeep.h"
#include "log/log_health.h"
#include "log/record.h"
#include "replica/files.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#define TURN_BYTES (4 * 1024 * 1024)     /* followed in one turn */
#define UNSYNCED_MOST (64 * 1024 * 1024) /* then the disk comes first */
#define RETIRED_MS (3600 * 1000) /* a node that is silent this long no longer limits the format */
#define SAVE_MS 1000
#define STALL_MS 4000 /* a full standby without a new checkpoint for this long is stuck */
#define WARNING_FIRST_MS 5000
#define WARNING_REPEAT_MS 60000
#define SEE_MANUAL " (see docs/operations/cluster-recovery.md)"

static_assert(PIECE_WHOLE == LOG_PIECE_WHOLE && PIECE_ENDS_SEGMENT == LOG_PIECE_ENDS_SEGMENT,
              "the log's pieces go out as they are");

static int64_t now_ms(const struct replica *r) {
    return r->node.clock_ms(r->node.clock_ctx);
}

static enum node_event fail(struct replica *r, const char *message) {
    snprintf(r->error.text, sizeof r->error.text, "%s", message);
    return NODE_FAILED;
}

static enum node_event fail_io(struct replica *r, const char *action, int e) {
    snprintf(r->error.text, sizeof r->error.text, "cannot %s: %s", action, strerror(-e));
    return NODE_FAILED;
}

static enum node_event restart_with(struct replica *r, enum repair_kind kind, uint64_t position) {
    r->repair = (struct repair){.kind = kind, .position = position};
    return NODE_RESYNC;
}

static uint32_t aside_id(const struct replica *r) {
    return (uint32_t)(r->node.me >> 32);
}

/* -- the log's thread ------------------------------------------------------------------------ */

static void on_piece(void *ctx, uint64_t position, struct span bytes, unsigned flags) {
    struct replica *r = ctx;
    node_send(&r->node, position, bytes, (uint8_t)flags);
}

static uint64_t on_synced(void *ctx, uint64_t end) {
    struct replica *r = ctx;
    if (r->has_save && r->save_position <= end) {
        if (files_save(&r->config, buf_span(&r->save)) == 0)
            r->saved_position = r->save_position;
        r->has_save = false;
    }
    return r->saved_position;
}

static void save(struct replica *r) {
    int64_t now = now_ms(r);
    /* On a full disk, compaction waits for each removal, and the removal for a checkpoint. */
    bool is_urgent =
        r->node.report.is_full && log_is_dropping(r->log) && r->node.judge.whole > r->save_position;
    if (r->has_save || (!is_urgent && now - r->saved_ms < SAVE_MS))
        return;
    buf_clear(&r->save);
    if (!node_save(&r->node, &r->save, &r->save_position))
        return;
    r->saved_ms = now;
    r->has_save = true;
    if (is_urgent)
        log_look_for_room(r->log); /* starts a batch, even an empty one */
}

/* -- opening --------------------------------------------------------------------------------- */

static enum err note_compaction(void *ctx, const struct log_record *record) {
    struct replica *r = ctx;
    uint64_t number;
    if (record->type == RECORD_CLEANED && record_cleaned_get(record->meta, &number) == OK &&
        number > r->cleaned)
        r->cleaned = number;
    return OK;
}

static enum err read_record(void *ctx, const struct log_record *record) {
    struct replica *r = ctx;
    (void)note_compaction(r, record);
    struct log_reader engine = engine_reader(r->engine);
    return engine.record(engine.ctx, record);
}

static enum node_event open_log(struct replica *r) {
    struct log_findings findings;
    r->config.io->unlock(r->config.io_ctx); /* log_open takes the lock itself */
    if (checkpoint_open_log(r->engine, &r->config, &r->reader, &r->log, &findings, &r->error) != OK)
        return NODE_FAILED;
    log_checkpointed(r->log, r->saved_position);
    return NODE_NOTHING;
}

/* The checkpoint comes first, so that segments without one are never a node's. */
static enum node_event create_log(struct replica *r, uint64_t position) {
    r->config.segment_bytes = (int64_t)r->node.judge.segment_bytes;
    r->config.first_segment = position / r->node.judge.segment_bytes;
    int e = files_save_for_rescan(&r->config, &r->node.judge, position);
    return e < 0 ? fail_io(r, "write the file replica", e) : open_log(r);
}

/* R3 */
static enum node_event open_with_tail(struct replica *r) {
    const struct judge *j = &r->node.judge;
    struct log_tail tail;
    r->config.segment_bytes = (int64_t)j->segment_bytes;
    int e = log_tail_find(&r->config, j->end, &tail);
    if (e == 0)
        e = repair_save_damaged(&r->config, tail.end, ~aside_id(r)); /* a repair may follow */
    if (e == 0)
        e = log_tail_sync(&r->config, j->end, tail.end);
    if (e < 0)
        return fail_io(r, "recover the end of the log", e);
    memcpy(r->log_id, j->log_id, LOG_ID_BYTES);
    if (tail.end % j->segment_bytes == 0) { /* it was created, and never got a frame */
        r->load_position = tail.end;
        e = files_discard(&r->config);
        return e < 0 ? fail_io(r, "remove an empty log", e) : NODE_NOTHING;
    }
    r->saved_position = j->end;
    r->confirmed_end = tail.confirmed;
    r->config.end = r->node.local_end = tail.end;
    return open_log(r);
}

static enum node_event open_directory(struct replica *r) {
    int e = r->config.io->lock(r->config.io_ctx);
    if (e == -EWOULDBLOCK)
        return fail(r, "another process is using this data directory");
    if (e == 0)
        e = files_resume(&r->config);
    if (e == 0)
        e = files_load(&r->config, &r->node);
    if (e == 0)
        return open_with_tail(r);
    if (e == -EBADMSG)
        return fail(r, "the file replica is damaged" SEE_MANUAL);
    if (e == -ENOENT)
        e = files_count_segments(&r->config);
    if (e > 0)
        return fail(r, "it holds a log of its own: create a cluster from it with `nixie cluster "
                       "init --data`, or join with an empty directory" SEE_MANUAL);
    return e < 0 ? fail_io(r, "open the directory", e) : NODE_NOTHING;
}

bool replica_open(struct replica *r, const struct log_config *config, struct engine *engine,
                  uint64_t seed, struct log_trouble *trouble) {
    r->engine = engine;
    r->node.report.format = LOG_RECORD_FORMAT;
    r->unsynced_bytes_max = UNSYNCED_MOST;
    r->reader = (struct log_reader){.ctx = r, .record = read_record};
    r->copier = (struct log_copier){.ctx = r, .piece = on_piece, .synced = on_synced};
    r->config = *config;
    r->config.copier = &r->copier;
    r->config.tolerates_damage = true;
    buf_init(&r->save, SIZE_MAX);
    if (open_directory(r) == NODE_FAILED) {
        *trouble = r->error;
        return false;
    }
    r->warning_due_ms = now_ms(r) + WARNING_FIRST_MS;
    node_start(&r->node, seed);
    return true;
}

void replica_release(struct replica *r) {
    node_release(&r->node);
    buf_release(&r->save);
}

bool replica_repair(struct replica *r, struct log_trouble *error) {
    int e = repair_apply(&r->repair, &r->config, aside_id(r));
    /* R5. If this write fails, the next attempt to load ends here again. */
    if (e == 0 && r->repair.kind == REPAIR_DROP && !files_is_node(r->config.io, r->config.io_ctx))
        (void)files_save_for_rescan(&r->config, &r->node.judge, r->repair.position);
    if (e < 0)
        snprintf(error->text, sizeof error->text, "cannot repair the log: %s", strerror(-e));
    return e == 0;
}

/* -- the tail (R3) --------------------------------------------------------------------------- */

static uint64_t local_begin(const struct replica *r) {
    return log_oldest(r->log) * (uint64_t)r->config.segment_bytes;
}

/* Compares frames from the topic with the log found at the start, and advances `news` past the common part. */
static enum node_event compare(struct replica *r, struct node_news *news) {
    uint64_t position = news->position, rest = r->node.local_end - position;
    size_t n = news->frames.n < rest ? news->frames.n : (size_t)rest, same = n;
    if (position >= local_begin(r)) {
        struct buf local;
        buf_init(&local, SIZE_MAX);
        int e = log_tail_read(&r->config, position, position + n, &local);
        for (same = 0; e == 0 && same < local.n && local.p[same] == news->frames.p[same];)
            same++;
        buf_release(&local);
        if (e < 0)
            return fail_io(r, "read the log", e);
    }
    if (same < n && position + same < r->confirmed_end)
        return restart_with(r, REPAIR_MOVE_ASIDE, position + same);
    if (same < n)
        return restart_with(r, REPAIR_CUT_TAIL,
                            position > r->confirmed_end ? position : r->confirmed_end);
    news->position += n;
    news->frames = span_of(news->frames.p + n, news->frames.n - n);
    return NODE_NOTHING;
}

/* Sends the next segment's part of the tail once the previous part has been read back. */
static enum node_event republish(struct replica *r) {
    const struct node *n = &r->node;
    uint64_t position = n->judge.whole;
    if (n->out_end > position)
        return NODE_NOTHING;
    log_warn("cluster: the topic lacks the last %" PRIu64
             " bytes of the local log; republishing them",
             n->local_end - position);
    struct buf bytes;
    buf_init(&bytes, SIZE_MAX);
    int e = log_tail_read(&r->config, position, n->local_end, &bytes);
    if (e == 0)
        log_pieces(&r->copier, position, buf_span(&bytes), n->judge.segment_bytes);
    buf_release(&bytes);
    return e < 0 ? fail_io(r, "read the log", e) : NODE_NOTHING;
}

/* -- following ------------------------------------------------------------------------------- */

static enum node_event on_first_frames(struct replica *r, uint64_t position) {
    r->first_position = position;
    if (r->log == NULL)
        return create_log(r, position);
    /* Only before the first regular checkpoint, as after an interrupted `nixie cluster init`. */
    if (memcmp(r->log_id, r->node.judge.log_id, LOG_ID_BYTES) != 0)
        return restart_with(r, REPAIR_MOVE_ASIDE, position);
    if (position > r->saved_position) {
        r->mode = REPLICA_OUTDATED;
        r->cleaned = 0; /* R4: only the topic's records count now */
    }
    return NODE_NOTHING;
}

static enum node_event follow(struct replica *r, struct node_news news) {
    if (r->log == NULL && news.position < r->load_position &&
        memcmp(r->log_id, r->node.judge.log_id, LOG_ID_BYTES) == 0) {
        r->has_skipped = r->node.is_incomplete = true;
        return NODE_NOTHING;
    }
    enum node_event event =
        r->first_position == 0 ? on_first_frames(r, news.position) : NODE_NOTHING;
    if (event == NODE_NOTHING && r->mode == REPLICA_STORES && news.position < r->node.local_end)
        event = compare(r, &news);
    if (event != NODE_NOTHING || news.frames.n == 0)
        return event;
    const struct log_reader observer = {.ctx = r, .record = note_compaction};
    enum err e = r->mode == REPLICA_STORES
                     ? log_follow(r->log, news.position, news.frames, &r->reader)
                     : log_read_frames(r->log, news.position, news.frames, &observer);
    if (e == OK)
        return NODE_NOTHING;
    return fail(
        r, e == ERR_CORRUPT
               ? "data from the leader does not match the local log"
               : "the leader writes records that this version does not support: upgrade this node");
}

/* What the leader cleaned goes here, too, as soon as that is known to be on disk. */
static void drop_cleaned(struct replica *r) {
    while (log_oldest(r->log) <= r->cleaned && log_can_clean(r->log))
        log_clean_drop(r->log);
}

/* Reading pauses for a slow disk. On a full or hung disk it continues without storing, to keep track of the leader. */
static bool waits_for_disk(struct replica *r) {
    if (r->log == NULL || r->node.role == NODE_LEADS || r->mode != REPLICA_STORES ||
        log_unsynced_bytes(r->log) <= r->unsynced_bytes_max)
        return false;
    if (log_is_hung(r->log))
        log_warn("cluster: this node stops copying the log until its disk responds");
    else if (log_stats(r->log).full)
        log_warn("cluster: the disk is full; this node stops copying the log until it fits");
    else
        return true;
    r->mode = REPLICA_FULL;
    return false;
}

static enum node_event read_some(struct replica *r, struct replica_next *ret) {
    size_t bytes = 0;
    while (bytes < TURN_BYTES) {
        if (waits_for_disk(r))
            return NODE_NOTHING;
        struct node_news news = {0};
        bool was_republishing = r->node.role == NODE_REPUBLISHES;
        enum node_event event = node_next(&r->node, &news);
        switch (event) {
        case NODE_CONFIRMED:
            log_confirm(r->log, news.position);
            break;
        case NODE_FRAMES:
            event = follow(r, news);
            if (event != NODE_NOTHING)
                return event;
            break;
        case NODE_WON:
            if (r->log == NULL && create_log(r, r->node.judge.end) == NODE_FAILED)
                return NODE_FAILED;
            drop_cleaned(r);
            log_force_mark(r->log); /* replaces the unpublished tails of other nodes */
            return event;
        case NODE_RESYNC:
            log_warn("cluster: the topic was trimmed past this node's position or has lost "
                     "records; comparing it with the local log");
            return restart_with(r, r->log != NULL ? REPAIR_RESCAN : REPAIR_NONE, 0);
        case NODE_FAILED:
            return fail(r, news.why);
        case NODE_DEPOSED:
            /* A write that Kafka always refuses must not depose one leader after another. */
            if (was_republishing && r->node.judge.whole >= r->confirmed_end)
                return restart_with(r, REPAIR_CUT_TAIL, r->node.judge.whole);
            return event;
        case NODE_NOTHING:
            return event;
        }
        bytes += news.frames.n;
    }
    ret->is_busy = true;
    return NODE_NOTHING;
}

/* -- upkeep ---------------------------------------------------------------------------------- */

/* A log must hold everything from here on to be complete. */
static uint64_t live_begin(const struct replica *r) {
    return (r->cleaned + 1) * (uint64_t)r->config.segment_bytes;
}

/* Normally a segment goes once its replacement is on disk. A full standby cannot write the replacement, so it removes
 * the segment first, provided that the live log will fit. Until it has caught up again, its log is incomplete. */
static enum node_event recover_space(struct replica *r) {
    bool is_full = r->node.report.is_full && !log_is_hung(r->log);
    if (r->mode == REPLICA_FULL && log_unsynced_bytes(r->log) == 0)
        return restart_with(r, REPAIR_NONE, 0);
    if (!is_full || r->stall_ms == 0 || r->stall_position != r->saved_position ||
        log_oldest_needed(r->log) > r->cleaned) {
        r->stall_position = r->saved_position;
        r->stall_ms = now_ms(r);
    }
    if (now_ms(r) - r->stall_ms < STALL_MS)
        return NODE_NOTHING;
    r->stall_ms = now_ms(r);
    int64_t needed = (int64_t)(r->node.judge.whole / r->node.judge.segment_bytes - r->cleaned);
    return needed <= files_count_segments(&r->config) ? restart_with(r, REPAIR_DROP, live_begin(r))
                                                      : NODE_NOTHING;
}

static enum node_event maintain_standby(struct replica *r) {
    struct node *n = &r->node;
    bool is_outdated = r->mode == REPLICA_OUTDATED, is_compared = n->judge.whole >= n->local_end;
    bool lacks_start = (is_outdated ? r->first_position : local_begin(r)) > live_begin(r);
    /* Without room, the end of the log is only in memory: as a leader, this node could commit nothing. */
    n->is_incomplete = lacks_start || r->mode != REPLICA_STORES || log_room(r->log) == 0;
    if (n->is_at_end && n->judge.is_begun && n->judge.whole >= n->init_end) {
        if (lacks_start)
            return fail(
                r,
                "the topic is incomplete: Kafka deleted the start of the log, so this node cannot join" SEE_MANUAL);
        if (n->judge.whole < local_begin(r))
            return fail(
                r,
                "the topic has lost more of the log than this node can republish. Local data is unchanged" SEE_MANUAL);
        if (is_outdated && !lacks_start && n->judge.whole < r->confirmed_end)
            return restart_with(r, REPAIR_MOVE_ASIDE, n->judge.whole);
    }
    if (is_outdated)
        return !lacks_start && n->judge.whole >= r->confirmed_end
                   ? restart_with(r, REPAIR_DROP, r->first_position)
                   : NODE_NOTHING;
    if (!is_compared)
        return NODE_NOTHING;
    if (r->mode == REPLICA_STORES) {
        drop_cleaned(r);
        save(r);
    }
    return recover_space(r);
}

static unsigned common_format(const struct replica *r) {
    const struct node *n = &r->node;
    unsigned common = LOG_RECORD_FORMAT;
    for (const struct node_peer *p = n->peers; p < n->peers + NODES_MAX && p->sender != 0; p++) {
        const unsigned format = p->report.format;
        if (format >= NODE_FORMAT_MIN && format < common && !p->is_removed &&
            now_ms(r) - p->heard_ms < RETIRED_MS)
            common = format;
    }
    return common;
}

static uint64_t capacity_of(const struct log *log) {
    struct log_space space = log_space(log);
    return (uint64_t)(space.used + space.free - space.over_limit);
}

static void report_disk(struct replica *r) {
    r->node.report.is_hung = log_is_hung(r->log);
    r->node.report.disk_wait_ms = log_recent_wait_ms(r->log);
}

void replica_report_hang(struct replica *r) {
    report_disk(r);
    r->node.role = NODE_FOLLOWS;
    (void)node_turn(&r->node);
}

static enum node_event maintain(struct replica *r) {
    struct node *n = &r->node;
    report_disk(r);
    bool is_leading = n->role == NODE_LEADS && !n->has_resigned;
    if (is_leading && n->report.is_hung && node_step_down(n, log_wait_ms(r->log)))
        return NODE_DEPOSED;
    n->report.position = r->mode == REPLICA_OUTDATED ? r->saved_position : log_durable(r->log);
    engine_report_demand(r->engine, r->log);
    n->report.is_full = log_stats(r->log).full;
    n->report.capacity = n->report.is_full ? capacity_of(r->log) : 0;
    if (n->role != NODE_LEADS)
        return n->role == NODE_REPUBLISHES ? republish(r) : maintain_standby(r);
    /* The topic is trimmed by whole segments. Without this, the heartbeats of an idle cluster would never go. */
    if (n->overhead_bytes > n->judge.segment_bytes && !n->has_resigned &&
        log_has_room(r->log, LOG_USE_ACCEPT, 2 * n->judge.segment_bytes)) {
        n->overhead_bytes = 0;
        log_roll(r->log);
    }
    node_trim(n, log_oldest_needed(r->log));
    save(r);
    return NODE_NOTHING;
}

static void warn_if_waiting(struct replica *r) {
    const struct node *n = &r->node;
    if (!n->is_at_end || node_is_eligible(n) || now_ms(r) < r->warning_due_ms)
        return;
    r->warning_due_ms = now_ms(r) + WARNING_REPEAT_MS;
    if (!n->judge.is_begun || n->judge.whole < n->init_end)
        log_warn(
            "cluster: the log in the topic is incomplete: `nixie cluster init` is still running or was interrupted" SEE_MANUAL);
    else if (n->has_gap)
        log_warn(
            "cluster: the topic has lost records; waiting for a node whose log reaches position %" PRIu64
                SEE_MANUAL,
            n->gap_end);
}

enum node_event replica_turn(struct replica *r, struct replica_next *ret) {
    *ret = (struct replica_next){.why = r->error.text};
    if (r->last_event != NODE_NOTHING)
        return r->last_event;
    enum node_event event = read_some(r, ret);
    if (r->log != NULL)
        log_limit_format(r->log, common_format(r));
    if (event == NODE_NOTHING && r->log != NULL)
        event = maintain(r);
    else if (event == NODE_NOTHING && r->has_skipped && r->node.is_at_end)
        event = restart_with(r, REPAIR_NONE, 0); /* the topic no longer reaches load_position */
    if (event != NODE_NOTHING && event != NODE_WON) {
        r->last_event = event == NODE_DEPOSED ? NODE_NOTHING : event;
        return event;
    }
    warn_if_waiting(r);
    ret->due_ms = node_turn(&r->node);
    return event;
}

int64_t replica_first_needed_offset(const struct replica *r) {
    for (size_t i = 0; i < r->node.mark_count; i++) {
        uint64_t segment = r->node.marks[i].segment;
        if (segment >= log_oldest(r->log) && segment > r->cleaned)
            return r->node.marks[i].offset;
    }
    return INT64_MAX;
}
