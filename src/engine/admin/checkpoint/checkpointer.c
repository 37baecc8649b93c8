/* Decides when to write a checkpoint, and alternates between steps of the pass and file calls.
 *
 * Checkpoints are paid for by a credit of 2% of the bytes written to the log. A busy server keeps enough
 * credit for one more, which it writes when the traffic pauses. A start has the credit for one, which
 * also holds if the state has grown by the time of the first pause. */
#include "engine/admin/checkpoint/pass.h"
#include "engine/checkpoint.h"
#include "engine/store/context.h"
#include "engine/upkeep.h"

#include "base/mem.h"
#include "log/checkpoint_file.h"

#include <stdlib.h>

enum {
    STEP_OBJECTS = 1024,
    WRITE_BYTES = 256 * 1024,
    WINDOW_MS = 1000, /* the interval of decisions, and of the measurement of traffic */
    CREDIT_DIVISOR = 50,
    SYNC_BYTES = 4096, /* each commit rewrites a partly filled page */
    CREDIT_CHECKPOINTS_MAX = 4,
    QUIET_BYTES_PER_MS = 1024,
    /* A checkpoint must spare a start this much of the log: */
    SAVED_SEGMENTS_MIN = 4,
    SAVED_BYTES_PER_MESSAGE_MIN = 32,
    TURNOVER_MS_MIN = 30 * 1000, /* compaction would invalidate it sooner than this */
    FREE_SEGMENTS_MIN = 8,       /* more than the spares, and than the thresholds of a full disk */
    /* For estimating the size of the first checkpoint: */
    MESSAGE_BYTES = 6,
    KEY_BYTES = 32,
    OBJECT_BYTES = 512,
};

enum stage {
    STAGE_IDLE,
    STAGE_PASS,    /* the work is to append `out` */
    STAGE_WAIT,    /* until the log is durable up to `end` */
    STAGE_PUBLISH, /* this and the following stages are only work */
    STAGE_TRIM,
    STAGE_ABANDON,
    STAGE_WITHDRAW,
};

struct checkpointer {
    struct engine *engine;
    struct log *log;
    bool is_enabled, is_forced;
    unsigned step_objects;
    enum stage stage;
    struct checkpoint_pass pass;
    struct checkpoint_writer writer;
    struct buf out;
    uint64_t end, identity; /* arguments of checkpoint_writer_publish */
    uint64_t begin;         /* of the published checkpoint, or 0 */
    struct checkpointer_stats stats;

    int64_t credit;
    uint64_t pass_estimate; /* raw_estimate at the start of the last pass, or 0 */
    double size_factor;     /* the size of the last checkpoint relative to that */
    struct traffic_window {
        int64_t at;
        uint64_t end, oldest, syncs;
    } window;
};

static uint64_t raw_estimate(const struct engine_state *st) {
    uint64_t keys = (uint64_t)st->by_key.count + st->topology.keys.by_hash.count + st->key_states +
                    st->uids.by_id.count;
    uint64_t objects = (uint64_t)st->live_queues + st->live_groups + st->job_count + 1;
    return (st->messages + st->audit.count) * MESSAGE_BYTES +
           (keys + st->topology.live_bindings) * KEY_BYTES + objects * OBJECT_BYTES;
}

static int64_t estimate(const struct checkpointer *c) {
    return (int64_t)((double)raw_estimate(&c->engine->st) * c->size_factor);
}

static uint64_t oldest_position(const struct checkpointer *c) {
    return log_end(c->log) - log_bytes(c->log);
}

/* The part of the log that a start would read now. */
static uint64_t uncovered_bytes(const struct checkpointer *c) {
    return c->begin >= oldest_position(c) ? log_end(c->log) - c->begin : log_bytes(c->log);
}

static struct traffic_window window_at(const struct checkpointer *c, int64_t now) {
    return (struct traffic_window){now, log_end(c->log), oldest_position(c),
                                   log_stats(c->log).syncs};
}

struct checkpointer *checkpointer_new(struct engine *e, struct log *log) {
    struct checkpointer *c = mem_alloc(sizeof *c);
    c->engine = e;
    c->log = log;
    c->is_enabled = checkpoint_writer_init(&c->writer, log);
    c->step_objects = STEP_OBJECTS;
    buf_init(&c->out, SIZE_MAX);
    c->begin = e->checkpoint.begin;
    c->stats.file_bytes = e->checkpoint.file_bytes;
    c->size_factor = 1;
    c->credit = estimate(c) + (int64_t)(uncovered_bytes(c) / CREDIT_DIVISOR);
    c->window = window_at(c, INT64_MIN);
    return c;
}

static void release_pass(struct checkpointer *c) {
    checkpoint_pass_release(&c->pass);
    buf_release(&c->out);
    buf_init(&c->out, SIZE_MAX);
}

void checkpointer_free(struct checkpointer *c) {
    if (!c)
        return;
    checkpoint_writer_abandon(&c->writer);
    release_pass(c);
    free(c);
}

void checkpointer_force(struct checkpointer *c, unsigned step_objects) {
    c->is_forced = true;
    c->step_objects = step_objects;
}

struct checkpointer_stats checkpointer_stats(const struct checkpointer *c) {
    return c->stats;
}

/* -- deciding -------------------------------------------------------------------------------- */

/* True if the log has ample space beside the published checkpoint and `bytes` more. The log's own
 * accounting includes neither in data-max-bytes. */
static bool has_space(const struct checkpointer *c, int64_t bytes) {
    const struct log_space s = log_space(c->log);
    return s.free - s.debt - s.overhead - s.promised - s.over_limit >=
           FREE_SEGMENTS_MIN * s.segment + (int64_t)c->stats.file_bytes + bytes;
}

/* Ends the current window of measurement. */
static bool is_due(struct checkpointer *c, int64_t now) {
    const struct traffic_window last = c->window;
    c->window = window_at(c, now);
    uint64_t appended = c->window.end - last.end, compacted = c->window.oldest - last.oldest;
    int64_t bytes = estimate(c), segment = log_space(c->log).segment;
    uint64_t written = appended + (c->window.syncs - last.syncs) * SYNC_BYTES;
    c->credit += (int64_t)(written / CREDIT_DIVISOR);
    if (c->credit > CREDIT_CHECKPOINTS_MAX * bytes)
        c->credit = CREDIT_CHECKPOINTS_MAX * bytes;
    if (last.at == INT64_MIN)
        return false;
    uint64_t ms = (uint64_t)(now - last.at), saved = uncovered_bytes(c);
    bool is_quiet = appended / ms < QUIET_BYTES_PER_MS;
    bool is_first = c->pass_estimate == 0;
    bool is_affordable = is_quiet ? is_first || c->credit >= bytes : c->credit >= 2 * bytes;
    return saved >= (uint64_t)(SAVED_SEGMENTS_MIN * segment) &&
           saved >= c->engine->st.messages * SAVED_BYTES_PER_MESSAGE_MIN &&
           compacted / ms * TURNOVER_MS_MIN < log_bytes(c->log) && is_affordable &&
           has_space(c, 2 * (bytes + segment));
}

/* -- the loop's part ------------------------------------------------------------------------- */

static enum checkpointer_next work_on(struct checkpointer *c, enum stage stage) {
    c->stage = stage;
    return CHECKPOINTER_WORK;
}

static enum checkpointer_next step(struct checkpointer *c) {
    c->engine->run = 0; /* the last record must not grow past the position of these blocks */
    c->end = log_end(c->log);
    if (!checkpoint_pass_step(&c->pass, c->end, c->step_objects, &c->out))
        return c->out.n >= WRITE_BYTES || c->step_objects < STEP_OBJECTS ? CHECKPOINTER_WORK
                                                                         : CHECKPOINTER_AGAIN;
    c->identity = c->engine->st.engine_position;
    c->stage = engine_is_whole(c->engine) ? STAGE_WAIT : STAGE_ABANDON;
    return CHECKPOINTER_WORK;
}

static enum checkpointer_next idle_turn(struct checkpointer *c, int64_t now) {
    if (!c->is_forced && c->window.at > now - WINDOW_MS)
        return CHECKPOINTER_WAIT;
    if (c->begin > 0 && (c->begin < oldest_position(c) || !has_space(c, 0)))
        return work_on(c, STAGE_WITHDRAW);
    bool should_start = c->is_forced || is_due(c, now);
    c->is_forced = false;
    /* A standby's state is incomplete until it has caught up with compaction. */
    if (!should_start || !c->is_enabled || !engine_is_whole(c->engine))
        return CHECKPOINTER_WAIT;
    c->stage = STAGE_PASS;
    c->pass_estimate = raw_estimate(&c->engine->st);
    checkpoint_writer_start(&c->writer, c->log, &c->out);
    checkpoint_pass_init(&c->pass, &c->engine->st, log_end(c->log));
    return step(c);
}

enum checkpointer_next checkpointer_turn(struct checkpointer *c, int64_t now) {
    if (c->stage == STAGE_IDLE)
        return idle_turn(c, now);
    if (c->stage > STAGE_WAIT)
        return CHECKPOINTER_WORK;
    if (!has_space(c, (int64_t)c->writer.bytes) || c->writer.begin < oldest_position(c))
        return work_on(c, STAGE_ABANDON);
    if (c->stage == STAGE_PASS)
        return step(c);
    return log_durable(c->log) >= c->end ? work_on(c, STAGE_PUBLISH) : CHECKPOINTER_WAIT;
}

/* -- the file calls -------------------------------------------------------------------------- */

static int append(struct checkpointer *c) {
    int e = checkpoint_writer_append(&c->writer, buf_span(&c->out));
    c->credit -= (int64_t)c->out.n;
    buf_clear(&c->out);
    return e;
}

static int publish(struct checkpointer *c) {
    int e = checkpoint_writer_publish(&c->writer, c->end, c->identity);
    if (e < 0)
        return e;
    c->begin = c->writer.begin;
    c->stats.written++;
    c->stats.file_bytes = c->writer.bytes;
    c->size_factor = (double)c->writer.bytes / (double)c->pass_estimate;
    c->stage = STAGE_TRIM;
    release_pass(c);
    return 0;
}

static void abandon(struct checkpointer *c) {
    checkpoint_writer_abandon(&c->writer);
    release_pass(c);
    c->stage = STAGE_IDLE;
}

static void withdraw(struct checkpointer *c) {
    checkpoint_writer_withdraw(&c->writer);
    c->begin = c->stats.file_bytes = 0;
    c->stage = STAGE_TRIM;
}

void checkpointer_work(struct checkpointer *c) {
    int e = 0;
    if (c->stage == STAGE_PASS || c->stage == STAGE_WAIT)
        e = append(c);
    else if (c->stage == STAGE_PUBLISH)
        e = publish(c);
    else if (c->stage == STAGE_TRIM)
        c->stage = checkpoint_writer_trim(&c->writer) ? STAGE_TRIM : STAGE_IDLE;
    else if (c->stage == STAGE_WITHDRAW)
        withdraw(c);
    else
        abandon(c);
    if (e == 0)
        return;
    c->stats.failed++;
    c->stats.error = -e;
    c->credit = c->credit < 0 ? c->credit : 0; /* the next attempt waits for new credit */
    abandon(c);
}
