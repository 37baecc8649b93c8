#include "engine/store/space.h"

#include "engine/store/append.h"
#include "engine/upkeep.h"
#include "log/log_pressure.h"

#include <stdlib.h>
#include <sys/param.h>

/* Thresholds in eighths of a segment. New messages are refused below 22, optional writes below 15, alerts below 14.5, and
 * deliveries below 13 (log/log_space.c). */
#define AMPLE 32
#define NEARLY_FULL 24
#define FULL 22
#define DROP_RETRY_HISTORY 18
#define DROP_LETTER_HISTORY 16
#define REFUSE_GROWTH 14
#define EXHAUSTED 10
#define SETTLE_FLOOR 11
#define REMOVE_FLOOR 9
#define LARGE                                                                                      \
    2 /* a message with its history; the floors leave room for the padding of smaller ones */

/* A shortened failure report must fit SETTLE_BYTES. */
#define SHORT_CLASS_BYTES 64
#define SHORT_ERROR_BYTES 128

static int64_t eighths(const struct log_space *s, int n) {
    return s->segment / 8 * n;
}

/* Free space that is not reserved for the stored data. */
static int64_t available(const struct log_space *s) {
    return s->free - s->debt - s->overhead - s->promised;
}

/* The space that a complete pass would add to that without dropping live data. */
static int64_t reclaimable(const struct engine *e, const struct log_space *s) {
    int64_t garbage = s->used - (int64_t)(log_skipped(e->log) + e->st.live_bytes) - s->overhead;
    return s->debt + (garbage > 0 ? garbage : 0);
}

/* The space that would be available after a pass that also evicts all finished messages. */
static int64_t attainable(const struct engine *e, const struct log_space *s) {
    return available(s) + reclaimable(e, s) + (int64_t)e->st.footprint.finished_bytes;
}

uint64_t space_succeeded_surplus(const struct engine *e) {
    uint64_t max = (log_bytes(e->log) + log_room(e->log)) / 100 * e->succeeded_percent;
    return e->st.succeeded_bytes > max ? e->st.succeeded_bytes - max : 0;
}

/* With a share of 100 %, succeeded messages take precedence over new ones, but not over consumers. */
static bool keeps_succeeded(const struct engine *e, const struct log_space *s) {
    return e->succeeded_percent == 100 && available(s) >= eighths(s, DROP_RETRY_HISTORY);
}

bool space_evicts(const struct engine *e, const struct slot *slot) {
    const struct log_space s = log_space(e->log);
    int64_t left = available(&s) - s.over_limit;
    if (left >= eighths(&s, NEARLY_FULL) || e->is_lossless ||
        (slot_is_succeeded(slot) && keeps_succeeded(e, &s)))
        return false;
    int64_t gain = reclaimable(e, &s);
    if (slot->is_kept_copy && !keeps_succeeded(e, &s)) /* other finished messages go first */
        gain += (int64_t)(e->st.footprint.finished_bytes - e->st.footprint.kept_copy_bytes);
    return left < eighths(&s, DROP_RETRY_HISTORY) || left + gain < eighths(&s, AMPLE);
}

/* A pass may copy the whole log, so the gain that justifies one shrinks only as space runs out. */
bool space_is_urgent(const struct engine *e) {
    const struct log_space s = log_space(e->log);
    int64_t left = available(&s) - s.over_limit, gain = reclaimable(e, &s);
    if (left >= eighths(&s, NEARLY_FULL)) {
        gain += (int64_t)space_succeeded_surplus(e);
        return gain > 2 * s.segment && left < eighths(&s, AMPLE) + gain / 4;
    }
    uint64_t finished = e->st.footprint.finished_bytes;
    uint64_t kept = keeps_succeeded(e, &s) ? e->st.succeeded_bytes : 0;
    gain += finished > kept ? (int64_t)(finished - kept) : 0;
    if (available(&s) >= eighths(&s, DROP_RETRY_HISTORY))
        return gain >= s.segment || (gain >= s.used / 4 && gain >= eighths(&s, 1));
    return gain >= eighths(&s, 1) || !log_has_room(e->log, LOG_USE_CLAIM, LOG_DEATH_ROOM);
}

bool space_is_exhausted(const struct engine *e) {
    const struct log_space s = log_space(e->log);
    return available(&s) + s.promised < eighths(&s, EXHAUSTED);
}

bool space_drops_history(const struct engine *e, const struct slot *slot) {
    const struct extra *x = slot_extra(&e->st, slot);
    if (x->history_bytes == 0 || e->is_lossless)
        return false;
    const struct log_space s = log_space(e->log);
    /* The history of a large message can push it or its neighbor into the next segment, at each copy. */
    int64_t bytes = (int64_t)(slot_record_bytes(slot) + x->history_bytes);
    int64_t padding = bytes > eighths(&s, LARGE) ? MIN(bytes, s.segment / 2) : 0;
    /* Positive if R1 of log_space.c is at risk, or does not hold, as in a log that an older version filled. */
    int64_t deficit = s.segment + s.debt + padding - s.free;
    int64_t left = attainable(e, &s) - padding;
    if (!x->letter)
        return deficit > 0 || left < eighths(&s, DROP_RETRY_HISTORY);
    /* A dead letter's history goes last, and only if copying it would take additional space. */
    int64_t others = (int64_t)e->st.footprint.retry_history_bytes;
    return (padding > 0 || slot_is_scattered(&e->st, slot)) &&
           (deficit > others || left + others < eighths(&s, DROP_LETTER_HISTORY));
}

/* Only data-max-bytes counts, so that another program cannot erase the audit log by filling the file system. */
uint64_t space_audit_surplus(const struct engine *e) {
    const struct log_space s = log_space(e->log);
    int64_t usable = s.limit - eighths(&s, FULL), bytes = (int64_t)e->st.audit.bytes;
    if (usable <= 0 || bytes <= usable / 2 || available(&s) >= eighths(&s, NEARLY_FULL) ||
        e->is_lossless)
        return 0;
    return (uint64_t)(bytes - usable / 4);
}

bool space_allows_diagnostics(const struct engine *e, size_t bytes) {
    return e->is_lossless || log_has_room(e->log, LOG_USE_OPTIONAL, bytes);
}

void space_fit_failure(struct engine *e, struct record_event *failure) {
    size_t bytes =
        failure->error_class.n + failure->error.n + failure->detail.n + failure->fingerprint.n;
    if (bytes <= SHORT_CLASS_BYTES + SHORT_ERROR_BYTES || space_allows_diagnostics(e, 2 * bytes))
        return;
    failure->error_class = span_cut_utf8(failure->error_class, SHORT_CLASS_BYTES);
    failure->error = span_cut_utf8(failure->error, SHORT_ERROR_BYTES);
    failure->detail = failure->fingerprint = (struct span){0};
    e->space_losses.failures_shortened++;
}

bool space_allows_move(const struct engine *e, size_t bytes, size_t copy_bytes) {
    return log_has_room(e->log, LOG_USE_OPTIONAL, copy_bytes) &&
           log_has_room(e->log, LOG_USE_CLAIM, bytes);
}

/* Compaction regains the old copy, so a large message may borrow from the lower classes whatever the deliveries in
 * flight do not need. It waits for room for deliveries first, so that compaction keeps up. */
bool space_allows_rewrite(const struct engine *e, size_t bytes) {
    if (log_has_room(e->log, LOG_USE_CLAIM, bytes))
        return true;
    const struct log_space s = log_space(e->log);
    int64_t outcomes = (int64_t)e->st.footprint.demand.settle_bytes;
    int64_t floor = outcomes > 0 ? eighths(&s, SETTLE_FLOOR) + LOG_DEATH_ROOM + outcomes
                                 : eighths(&s, REMOVE_FLOOR);
    int64_t advance = (int64_t)log_advance(e->log, bytes);
    return s.free - s.debt - s.overhead - advance >= floor &&
           log_has_room(e->log, LOG_USE_CLAIM, LOG_DEATH_ROOM) &&
           log_has_room(e->log, LOG_USE_CLEAN, bytes);
}

/* True when compaction can restore the room for deliveries after the live data has grown by `bytes`. */
static bool allows_growth(const struct engine *e, size_t bytes) {
    const struct log_space s = log_space(e->log);
    return attainable(e, &s) + (int64_t)e->st.footprint.retry_history_bytes >=
           eighths(&s, REFUSE_GROWTH) + (int64_t)bytes;
}

bool space_allows_deferred_move(const struct engine *e, size_t bytes) {
    return allows_growth(e, bytes) && space_allows_rewrite(e, bytes);
}

bool space_allows_job(const struct engine *e) {
    return allows_growth(e, 0);
}

uint32_t space_step_size(const struct engine *e, uint32_t count, size_t bytes) {
    while (count > 1 && !log_has_room(e->log, LOG_USE_SETTLE, 2 * bytes * count))
        count /= 2;
    return count;
}

void engine_report_demand(const struct engine *e, struct log *log) {
    log_set_demand(log, &e->st.footprint.demand);
}

uint64_t engine_retained_bytes(const struct engine *e) {
    const struct log *log = e->log;
    /* A kept copy may be the only one, so the alert must precede its eviction. */
    uint64_t evictable = e->st.footprint.finished_bytes - e->st.footprint.kept_copy_bytes;
    if (e->succeeded_percent == 100)
        evictable -= MIN(evictable, e->st.succeeded_bytes);
    const uint64_t records = e->st.live_bytes - MIN(evictable, e->st.live_bytes);
    const uint64_t written = log_bytes(log) - log_skipped(log);
    if (records >= written)
        return log_bytes(log);
    /* The records keep their share of the padding at the ends of segments. */
    return (uint64_t)((double)records / (double)written * (double)log_bytes(log));
}

struct space_losses engine_space_losses(const struct engine *e) {
    return e->space_losses;
}

void engine_disable_losses(struct engine *e) {
    e->is_lossless = true;
}

bool is_disk_behind(const struct engine *e) {
    return log_is_behind(e->log, LOG_WRITER_BACKGROUND);
}
