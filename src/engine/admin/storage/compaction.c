/* Cleaning: the live records of the oldest segment are appended again at the tail, then the segment
 * goes (L5). Records of state need no look: whatever they say of a living message is in its image
 * when that is carried, and an image is never younger than its changes. */
#include "engine/admin/storage/evacuation.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/context.h"
#include "engine/store/lineage.h"
#include "engine/store/relocate.h"
#include "engine/store/space.h"
#include "engine/store/story.h"
#include "engine/store/verbatim.h"
#include "engine/upkeep.h"
#include "log/log_damage.h"
#include "log/log_pressure.h"

#include <assert.h>
#include <sys/param.h>

#define CLEAN_STEP_MIN ((size_t)32 * 1024)
#define CLEAN_STEP_MAX ((size_t)8 * 1024 * 1024)
#define CLEAN_DEFERRED_MAX ((size_t)2 * 1024 * 1024) /* of the backlog, left to later time slices */
#define CLEAN_PACE 4 /* bytes of records handled for each byte appended since the last step */
#define PROPOSED_RATIO 6
#define MESSAGE_KEPT ((size_t)1024 * 1024) /* memory of a larger one goes at the end of the turn */

/* Always keeps the newest entry. */
static void trim_audit(struct engine *e) {
    uint64_t surplus = space_audit_surplus(e);
    if (surplus == 0 || e->st.audit.count < 2 ||
        !log_has_room(e->log, LOG_USE_REMOVE, ENGINE_RECORD_ROOM))
        return;
    struct record_engine r = engine_image(&e->st);
    r.audit_floor = e->st.audit.first;
    for (uint64_t freed = 0; freed < surplus && r.audit_floor + 1 < r.next_audit; r.audit_floor++)
        freed += audit_at(&e->st, r.audit_floor)->bytes;
    e->space_losses.audit_entries_dropped += r.audit_floor - e->st.audit.first;
    emit_engine_image(e, &r);
}

/* -- the oldest segment, record by record ---------------------------------------------------- */

enum step_end { STEP_SPENT, STEP_EMPTIED, STEP_AWAITS_READ, STEP_AWAITS_REPAIR, STEP_NO_ROOM };

/* Subtracts the bytes of the records that it handles from *budget. The end of its time slice may leave `optional_bytes` of that. */
static enum step_end relocate_records(struct engine *e, int64_t *budget, int64_t optional_bytes) {
    struct time_budget time = engine_budget(e);
    while (*budget > 0 && evacuation_prepare(e, budget)) {
        if (!budget_take(&time, COST_READ) && *budget < optional_bytes)
            break;
        struct any_record r;
        if (!evacuation_peek(e, &r)) {
            if (!evacuation_finish(e))
                continue;
            log_clean_advance(e->log, log_oldest_end(e->log));
            return STEP_EMPTIED;
        }
        log_clean_advance(e->log, r.position);
        const uint64_t end = log_end(e->log), bytes = r.bytes;
        struct span letter;
        if (!evacuation_read_letter(e, &r, &letter))
            return STEP_AWAITS_READ;
        if (letter.n == 0 || !verbatim_copy(e, &r, letter)) {
            if (!evacuation_prefetch(e, &r))
                return STEP_AWAITS_READ;
            enum err err = relocate_if_live(e, &r);
            if (err != OK)
                return err == ERR_DISK_FULL ? STEP_NO_ROOM : STEP_AWAITS_REPAIR;
        }
        evacuation_pop(e);
        *budget -= (int64_t)MAX(bytes, log_end(e->log) - end);
    }
    return STEP_SPENT;
}

/* False when there is no room. */
static bool end_segment(struct engine *e) {
    struct any_record r = {RECORD_CLEANED, .number = log_oldest(e->log)};
    if (!log_has_room(e->log, LOG_USE_CLEAN, record_bytes(&r)))
        return false;
    assert(!evacuation_missed_record(e));
    emit_record(e, &r);
    log_clean_drop(e->log);
    e->cleaning = false;
    e->segments_left -= e->segments_left > 0;
    return true;
}

/* -- scheduling ------------------------------------------------------------------------------- */

/* The size that the log can reach before it refuses messages. */
static int64_t capacity_bytes(const struct engine *e) {
    const struct log_space s = log_space(e->log);
    return s.used + s.free - s.over_limit - log_accept_reserve(e->log);
}

/* Compaction keeps the log and the reserve for its debt below a multiple of the live data. A higher ratio than the default may use only
 * half of the capacity, because a backup needs room for the segments that it holds. */
static bool is_due(const struct engine *e) {
    const uint64_t bytes = log_bytes(e->log), size = bytes + e->st.footprint.demand.debt.bytes;
    if (bytes <= 2 * log_frame_bytes_max(e->log))
        return false;
    const uint64_t live = e->st.live_bytes - space_succeeded_surplus(e);
    return size > e->compaction_ratio * live ||
           (size > COMPACTION_RATIO_DEFAULT * live && (int64_t)size > capacity_bytes(e) / 2);
}

/* The gain of a pass is only an estimate. After two passes without other writes, nothing is left to gain. */
static bool is_futile(struct engine *e) {
    uint64_t frames = log_stats(e->log).frames;
    if (frames != e->clean_frames_seen)
        e->segments_left = 2 * (log_bytes(e->log) / log_frame_bytes_max(e->log) + 1);
    e->clean_frames_seen = frames;
    return e->segments_left == 0;
}

/* Other writes may use the space of dropped segments, so on a full disk the files must be back before
 * compaction takes more. */
static bool may_begin_segment(const struct engine *e) {
    return !log_is_dropping(e->log) || log_room(e->log) > 3 * log_frame_bytes_max(e->log);
}

/* The bytes that keep it up with the writers. They exceed LIMIT_CLEAN_BYTES only after an iteration that was long itself. */
static size_t pace(struct engine *e) {
    uint64_t appended = log_end(e->log) - e->clean_end_seen;
    e->clean_end_seen = log_end(e->log);
    if (appended > LIMIT_CLEAN_BYTES / CLEAN_PACE)
        return (size_t)MAX(LIMIT_CLEAN_BYTES, MIN(2 * appended, CLEAN_STEP_MAX));
    return (size_t)appended * CLEAN_PACE;
}

void engine_keep_succeeded(struct engine *e, unsigned percent) {
    assert(percent <= 100);
    e->succeeded_percent = percent;
}

void engine_set_compaction_ratio(struct engine *e, unsigned ratio) {
    assert(ratio >= COMPACTION_RATIO_DEFAULT);
    e->compaction_ratio = ratio;
}

/* With a higher ratio, such a share is a remnant of an earlier setting. A single pass, as after a purge, shows no steady load. */
unsigned engine_proposed_compaction_ratio(const struct engine *e) {
    const struct log_space s = log_space(e->log);
    const uint64_t live = MAX(e->st.live_bytes, (uint64_t)s.segment);
    const bool is_costly =
        e->cleaned_bytes > 2 * live && e->cleaned_bytes > log_stats(e->log).written_bytes / 3;
    const bool is_ample = capacity_bytes(e) / 2 > (int64_t)(PROPOSED_RATIO * live);
    return e->compaction_ratio == COMPACTION_RATIO_DEFAULT && is_costly && is_ample ? PROPOSED_RATIO
                                                                                    : 0;
}

/* A step lasts for one time slice, and longer for the part of the backlog that cannot wait. False if it has to wait. */
static bool compact(struct engine *e, uint64_t backlog, bool is_urgent) {
    const bool may_defer = !is_urgent && engine_budget(e).pool != NULL;
    const uint64_t required = backlog - (may_defer ? MIN(backlog, CLEAN_DEFERRED_MAX) : 0);
    const uint64_t bytes = MAX(backlog, CLEAN_STEP_MIN);
    int64_t budget = (int64_t)bytes;
    e->cleaning = true;
    log_clean_step_begin(e->log);
    enum step_end end = relocate_records(e, &budget, (int64_t)(bytes - required));
    log_clean_step_end(e->log);
    if (end == STEP_EMPTIED && !end_segment(e))
        end = STEP_NO_ROOM;
    e->clean_end_seen = log_end(e->log);
    if (end == STEP_SPENT || end == STEP_AWAITS_READ)
        e->clean_backlog = backlog - MIN(backlog, (uint64_t)((int64_t)bytes - budget));
    e->clean_frames_seen = log_stats(e->log).frames;
    log_set_stalled(e->log, end == STEP_NO_ROOM && !log_is_dropping(e->log));
    return end == STEP_SPENT || end == STEP_EMPTIED;
}

static bool clean_step(struct engine *e) {
    buf_trim(&e->message, MESSAGE_KEPT);
    if (log_is_behind(e->log, LOG_WRITER_COMPACTION))
        return false;
    const size_t paced = pace(e);
    const uint64_t backlog = MIN(e->clean_backlog + paced, CLEAN_STEP_MAX);
    e->clean_backlog = 0;
    bool is_urgent = space_is_urgent(e);
    bool blocks_recovery = log_has_structural_damage(e->log);
    if (!e->cleaning && !is_urgent && !blocks_recovery && !is_due(e)) {
        log_set_stalled(e->log, false);
        return false;
    }
    if (is_futile(e) && !blocks_recovery) {
        log_set_stalled(e->log, space_is_exhausted(e));
        return false;
    }
    int64_t segment = log_space(e->log).segment;
    if ((int64_t)log_bytes(e->log) < segment && (int64_t)log_room(e->log) > segment)
        log_roll(e->log); /* all garbage is in the segment that is being written */
    if (!log_can_clean(e->log) || !(e->cleaning || may_begin_segment(e)))
        return false;
    return compact(e, is_urgent ? MAX(LIMIT_CLEAN_BYTES, backlog) : backlog, is_urgent);
}

bool engine_compaction_is_behind(const struct engine *e) {
    return e->clean_backlog > 0;
}

bool engine_clean(struct engine *e) {
    trim_audit(e);
    log_cache_trim(e->log, &e->st.footprint.pins);
    bool has_long_stories = !is_disk_behind(e) && stories_shorten(e);
    return clean_step(e) || has_long_stories;
}
