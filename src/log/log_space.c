/* Admission control: which writes may use which part of the remaining space. Loop thread.
 *
 * Compaction has to write before it can free anything: at most one segment, plus the debt that the
 * engine reports (struct log_demand). Hence:
 *
 * R1 every write except compaction's own leaves `free - debt` above one segment.
 * R2 compaction does not lower `free - debt`: the part of the oldest segment that it has passed counts
 *    as free, and anything it writes beyond that size pays off debt.
 * R3 the less a class of writes helps to empty the log, the earlier it is refused (FLOOR).
 * R4 the reserve consists of allocated spare files, which other programs cannot take (log_spares.c).
 *
 * R1 and R2 let compaction pass over the whole log at any time. engine/store/space.h explains why such a pass
 * frees enough for consumers to continue. */
#include "log/log_int.h"

/* The space that each class must leave, in sixteenths of a segment. */
static const unsigned FLOOR[] = {
    [LOG_USE_ACCEPT] = 36, [LOG_USE_OPTIONAL] = 30, [LOG_USE_ALERT] = 29,
    [LOG_USE_CLAIM] = 26,  [LOG_USE_SETTLE] = 22,   [LOG_USE_REMOVE] = 18};

/* A frame's header, a mark after it, and the frame that ends the segment. */
#define FRAMING_BYTES (3 * FRAME_HEADER_BYTES)
#define SMALL_FRAME_BYTES (40 * 1024) /* the largest failure report */
/* Frame headers and `cleaned` records add less than this fraction to the data that compaction copies. */
#define OVERHEAD_DIVISOR 256

int64_t log_bytes_max_min(int64_t segment_bytes) {
    return 3 * segment_bytes;
}

int64_t log_accept_reserve(const struct log *log) {
    return (int64_t)(log->segment_bytes / 16 * FLOOR[LOG_USE_ACCEPT] + log->segment_bytes / 2);
}

uint64_t log_room(const struct log *log) {
    uint64_t end = atomic_load_explicit(&log->room_end, memory_order_acquire);
    return end > log->end ? end - log->end : 0;
}

void log_set_demand(struct log *log, const struct log_demand *demand) {
    log->demand = *demand;
}

void log_set_stalled(struct log *log, bool is_stalled) {
    if (is_stalled == log->is_stalled)
        return;
    log->is_stalled = is_stalled;
    log_look_for_room(log);
}

/* A record that grows may no longer fit its segment, and then leaves up to its own size unused. That
 * happens once per segment, so a record of n bytes accounts for n * n / segment_bytes. */
static int64_t with_padding(const struct log *log, struct log_growth growth) {
    return (int64_t)(growth.bytes + growth.kib_squared * 1024 / (log->segment_bytes / 1024));
}

/* The padding that the live data may need after a pass, beyond the debt and the padding that the log has now. In the
 * worst case a record accounts for n * n / (segment_bytes - n), which is twice the estimate at half a segment. */
static int64_t future_padding(const struct log *log) {
    const uint64_t kib_squared = log->demand.debt.kib_squared + 2 * log->demand.growth.kib_squared;
    const int64_t bytes = with_padding(log, (struct log_growth){.kib_squared = kib_squared});
    return bytes > (int64_t)log->skipped ? bytes - (int64_t)log->skipped : 0;
}

/* Inlined into log_has_room, which every write calls. */
static inline struct log_space space_of(const struct log *log) {
    uint64_t begin = log_oldest(log) * log->segment_bytes;
    int64_t used = (int64_t)(log->end - (log->clean_passed > begin ? log->clean_passed : begin));
    int64_t capacity = (int64_t)log->capacity, limit = (int64_t)log->bytes_max;
    int64_t segment = (int64_t)log->segment_bytes;
    return (struct log_space){
        .limit = limit / segment * segment,
        .segment = segment,
        .used = used,
        .free = capacity - used,
        .over_limit = limit > 0 && capacity > limit ? capacity - limit / segment * segment : 0,
        .debt = with_padding(log, log->demand.debt),
        .overhead = used / OVERHEAD_DIVISOR,
        .promised =
            (int64_t)(log->demand.growth.bytes + log->demand.settle_bytes) + future_padding(log),
    };
}

struct log_space log_space(const struct log *log) {
    return space_of(log);
}

unsigned log_spares_wanted(const struct log *log) {
    struct log_space s = log_space(log);
    return LOG_SPARES +
           (unsigned)((s.debt + s.overhead + s.promised + s.segment * 3 / 4) / s.segment);
}

/* How far a write moves the end of the log: a frame that does not fit skips to the next segment. Outcomes
 * and removals ask once for many small frames. */
static uint64_t advance_of(const struct log *log, enum log_use use, size_t bytes) {
    uint64_t left = log->segment_bytes - log->end % log->segment_bytes;
    uint64_t framed = bytes + FRAMING_BYTES;
    bool is_divisible =
        (use == LOG_USE_SETTLE || use == LOG_USE_REMOVE) && left > SMALL_FRAME_BYTES;
    if (framed <= left)
        return framed;
    return (is_divisible ? SMALL_FRAME_BYTES : left) + SEGMENT_HEADER_BYTES + framed;
}

uint64_t log_advance(const struct log *log, size_t bytes) {
    return advance_of(log, LOG_USE_CLEAN, bytes);
}

static bool is_reserved(const struct log *log, size_t bytes) {
    size_t used = log->transaction.has_frame ? log_previous_frame_bytes(log) : 0;
    return used + bytes <= log->transaction.reserved;
}

bool log_has_room(const struct log *log, enum log_use use, size_t bytes) {
    if (log->transaction.reserved && is_reserved(log, bytes))
        return true;
    uint64_t advance = advance_of(log, use, bytes);
    if (advance > log_room(log))
        return false;
    if (use == LOG_USE_CLEAN || (use == LOG_USE_REMOVE && log->is_stalled))
        return true;
    struct log_space s = space_of(log);
    /* The disk filled up before a small log took its reserve: consumers get the part that is allocated, and alerts half of it. */
    if (s.used + s.free == s.segment)
        return use >= LOG_USE_ALERT &&
               s.used + (int64_t)advance <=
                   s.segment / LOG_BEGIN_PART / (use == LOG_USE_ALERT ? 2 : 1);

    int64_t left = s.free - s.debt - s.overhead;
    if (use == LOG_USE_ACCEPT)
        left -= s.over_limit + ((int64_t)bytes > s.segment / 2 ? (int64_t)bytes : s.segment / 2);
    else
        left -= (int64_t)advance;
    if (use <= LOG_USE_ALERT)
        left -= s.promised;
    else if (use == LOG_USE_CLAIM)
        left -= (int64_t)log->demand.settle_bytes;
    return left >= s.segment / 16 * FLOOR[use];
}
