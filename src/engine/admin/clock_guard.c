#include "engine/admin/clock_guard.h"

#include "engine/admin/review.h"
#include "engine/clock_guard.h"
#include "engine/inspect/letter_expiry.h"
#include "engine/state/place.h"
#include "engine/state/retention_hold.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/lineage.h"
#include "engine/upkeep.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

/* An idle server records its time this often, so that its next start can tell how long it was down. */
#define HEARTBEAT_MS (CLOCK_DOWNTIME_MIN_MS / 4)

#define SEARCH_STEP 200000 /* a few milliseconds; 60 million messages in five minutes */

/* `entry` may be NULL. */
static void store(struct engine *e, int64_t now, struct log_identity identity,
                  const struct audit_entry *entry) {
    identity.clock.seen_at = now;
    e->clock->is_unsaved = !log_has_room(e->log, LOG_USE_REMOVE,
                                         ENGINE_RECORD_ROOM + (entry ? audit_bytes(entry) : 0));
    if (e->clock->is_unsaved)
        e->st.identity = identity;
    else
        emit_identity(e, &identity, entry);
}

static struct audit_entry audit_entry_of(int64_t now, const struct act *act, const char *result) {
    const struct act cut = act_cut(act);
    return (struct audit_entry){.at = now,
                                .action = AUDIT_CLOCK,
                                .actor = cut.actor,
                                .reason = cut.reason,
                                .result = span_str(result)};
}

/* -- grace periods --------------------------------------------------------------------------- */

void engine_clock_set_grace(struct engine *e, int64_t grace_ms) {
    e->clock->grace_ms = grace_ms;
}

static void begin_grace(struct engine *e, int64_t now, int64_t jump_ms) {
    if (e->clock->grace_ms == 0)
        return;
    struct log_identity identity = e->st.identity;
    identity.clock.grace_since = now;
    identity.clock.jump_ms = jump_ms;
    store(e, now, identity, NULL);
}

static int64_t grace_ends_at(const struct engine *e) {
    if (!grace_is_active(&e->st))
        return TIME_NEVER;
    if (e->clock->grace_ms == 0)
        return INT64_MIN;
    return e->clock->is_disputed ? TIME_NEVER
                                 : e->st.identity.clock.grace_since + e->clock->grace_ms;
}

void engine_clock_compare(struct engine *e, int64_t now, int64_t lead_ms) {
    bool was_disputed = e->clock->is_disputed;
    e->clock->lead_ms = lead_ms;
    e->clock->is_disputed = lead_ms >= CLOCK_SKEW_MIN_MS;
    /* The other clocks may be the wrong ones, so only a gap in the log counts as a jump to undo. */
    const int64_t jump_ms = MIN(lead_ms, e->clock->start_gap_ms);
    if (e->clock->is_disputed && !was_disputed)
        begin_grace(e, now, MAX(e->st.identity.clock.jump_ms, jump_ms));
}

void engine_clock_release(struct engine *e, int64_t now, const struct act *act) {
    struct log_identity identity = e->st.identity;
    identity.clock.grace_since = identity.clock.jump_ms = identity.clock.restored_before = 0;
    const struct audit_entry entry =
        audit_entry_of(now, act,
                       identity.holds_outbound ? "retention, sources and webhooks released"
                                               : "retention released");
    identity.holds_outbound = false;
    store(e, now, identity, &entry);
    review_begin(e);
}

/* -- moving back ----------------------------------------------------------------------------- */

/* The grace period continues if at least `jump_min_ms` of its jump remain. */
static int64_t move_back(struct engine *e, struct steady_clock *c, int64_t distance_ms,
                         int64_t jump_min_ms, const struct act *act) {
    const int64_t now = c->now - distance_ms;
    struct log_identity identity = e->st.identity;
    struct clock_state *s = &identity.clock;
    bool continues = s->grace_since && s->jump_ms - distance_ms >= jump_min_ms;
    s->grace_since = continues ? now : 0;
    s->jump_ms = continues ? s->jump_ms - distance_ms : 0;
    s->reset_at = now;
    identity.forked_at = MIN(identity.forked_at, now - 1);
    identity.backup_at = MIN(identity.backup_at, now);
    identity.upload.backup_at = MIN(identity.upload.backup_at, now);
    identity.upload.awaited_since = MIN(identity.upload.awaited_since, now);
    for (size_t i = 0; i < identity.follower_count; i++)
        identity.followers[i].at = MIN(identity.followers[i].at, now);

    char result[64];
    snprintf(result, sizeof result, "server time moved back by %" PRId64 " s", distance_ms / 1000);
    const struct audit_entry entry = audit_entry_of(now, act, result);
    store(e, now, identity, &entry);

    c->now = now;
    c->from_ms -= distance_ms;
    c->ahead_ms -= distance_ms;
    e->clock->heartbeat_at = now + HEARTBEAT_MS;
    e->clock->start_gap_ms = 0;
    e->first_tick_at = MIN(e->first_tick_at, now);
    e->forward_paused_until = 0;
    engine_came_back(e, now, 0);
    review_begin(e);
    return now;
}

int64_t engine_clock_reset(struct engine *e, struct steady_clock *c, const struct act *act) {
    return move_back(e, c, c->ahead_ms, CLOCK_JUMP_MIN_MS, act);
}

/* T3 */
static int64_t follow_correction(struct engine *e, struct steady_clock *c, int64_t jump_min_ms) {
    const int64_t jump_ms = e->st.identity.clock.jump_ms;
    if (!grace_is_active(&e->st) || MIN(c->ahead_ms, jump_ms) < CLOCK_JUMP_MIN_MS)
        return c->now;
    const int64_t distance_ms = c->ahead_ms <= jump_ms + CLOCK_JUMP_MIN_MS ? c->ahead_ms : jump_ms;
    const struct act act = {.actor = span_str("system"),
                            .reason = span_str("the system clock was corrected")};
    return move_back(e, c, distance_ms, jump_min_ms, &act);
}

/* -- reading the clock ----------------------------------------------------------------------- */

int64_t engine_clock_start(struct engine *e, struct steady_clock *c, int64_t system_ms,
                           int64_t monotonic_us) {
    const struct clock_state *s = &e->st.identity.clock;
    const int64_t last = s->reset_at ? s->seen_at : MAX(s->seen_at, engine_newest_change(e));
    *c = (struct steady_clock){
        .now = last, .times_back = c->times_back, .times_forward = c->times_forward};
    int64_t now = steady_clock_tell(c, system_ms, monotonic_us);
    if (s->reset_at)
        review_begin(e);
    else if (s->seen_at)
        review_begin_at_keys(e);
    e->clock->start_gap_ms = last > 0 ? now - last : 0;
    if (e->clock->start_gap_ms >= CLOCK_DOWNTIME_MIN_MS)
        begin_grace(e, now, s->jump_ms + e->clock->start_gap_ms);
    /* After a correction, the downtime looks like a remainder of the jump. */
    now = follow_correction(e, c, CLOCK_DOWNTIME_MIN_MS);
    e->clock->heartbeat_at = now + HEARTBEAT_MS;
    return now;
}

int64_t engine_clock_read(struct engine *e, struct steady_clock *c, int64_t system_ms,
                          int64_t monotonic_us) {
    const int64_t expected = c->now + (monotonic_us - c->us) / 1000;
    const int64_t now = steady_clock_tell(c, system_ms, monotonic_us);
    if (e->clock->heartbeat_at == 0)
        return now;
    if (now - expected >= CLOCK_JUMP_MIN_MS)
        begin_grace(e, now, e->st.identity.clock.jump_ms + now - expected);
    return follow_correction(e, c, CLOCK_JUMP_MIN_MS);
}

int64_t clock_guard_tick(struct engine *e, int64_t now) {
    struct clock_guard *g = e->clock;
    if (grace_ends_at(e) <= now) {
        struct log_identity identity = e->st.identity;
        identity.clock.grace_since = identity.clock.jump_ms = 0;
        store(e, now, identity, NULL);
        review_begin(e);
    }
    bool is_heartbeat_due = g->heartbeat_at && g->heartbeat_at <= now;
    if (is_heartbeat_due)
        g->heartbeat_at = now + HEARTBEAT_MS;
    if (is_heartbeat_due || g->is_unsaved)
        store(e, now, e->st.identity, NULL);
    if (g->review.phase == 0)
        return grace_ends_at(e);

    const int64_t review_at = review_step(e, now);
    if (review_at == TIME_NEVER && e->st.identity.clock.reset_at) {
        struct log_identity identity = e->st.identity;
        identity.clock.reset_at = 0;
        /* Until now, restored data may have had any later timestamp. */
        identity.clock.restored_before = MIN(identity.clock.restored_before, now + 1);
        store(e, now, identity, NULL);
    }
    return MIN(review_at, grace_ends_at(e));
}

/* -- what the jump expires ------------------------------------------------------------------- */

/* 0 = never. A succeeded or discarded message is no loss. */
static int64_t expiry_of(const struct engine_state *st, const struct slot *s) {
    if (s->updated_at == 0 || s->extra == 0) /* a free slot, or a message without a time limit */
        return 0;
    const struct letter *l = slot_letter(st, s);
    const struct extra *x = slot_extra(st, s);
    if (s->state == STATE_SUCCEEDED || s->state == STATE_DISCARDED)
        return 0;
    if (l != NULL && l->group != 0 && (s->state == STATE_DEAD || letter_expiry(st, l) != 0))
        return letter_expiry(st, l);
    return is_unrouted(s, x) ? 0 : x->expires_at;
}

static bool expires_by(const struct engine_state *st, uint32_t index, int64_t deadline) {
    const struct queue *q = index < st->queue_count ? queue_at(st, index + 1) : NULL;
    const int64_t snapshot = q != NULL && !q->deleted_at ? q->effective.archive.expires_at : 0;
    const int64_t message = index < st->slot_count ? expiry_of(st, slot_at(st, index + 1)) : 0;
    return (snapshot != 0 && snapshot <= deadline) || (message != 0 && message <= deadline);
}

void engine_clock_search_expiring(struct engine *e) {
    const struct clock_status status = engine_clock_status(e);
    struct expiry_search *s = &e->clock->search;
    /* Data that expires later is either not removed when the period ends, or would have been without the jump. */
    const int64_t deadline = status.grace_since + MIN(status.jump_ms, e->clock->grace_ms);
    if (s->grace_since != status.grace_since || s->deadline < deadline)
        *s = (struct expiry_search){.grace_since = status.grace_since,
                                    .deadline = deadline,
                                    .is_found = s->is_found && status.grace_since != 0};
    if (status.grace_since == 0)
        return;
    const uint32_t count = MAX(e->st.slot_count, e->st.queue_count);
    for (uint32_t n = 0; n < SEARCH_STEP && s->index < count && !s->is_found; n++)
        s->is_found = expires_by(&e->st, s->index++, deadline);
}

/* -- holds ----------------------------------------------------------------------------------- */

struct clock_status engine_clock_status(const struct engine *e) {
    const struct clock_state *s = &e->st.identity.clock;
    return (struct clock_status){
        .grace_since = s->grace_since,
        .grace_until = s->grace_since ? s->grace_since + e->clock->grace_ms : 0,
        .jump_ms = s->grace_since && e->clock->is_disputed ? e->clock->lead_ms : s->jump_ms,
        .expires_data = s->grace_since != 0 && e->clock->search.is_found,
        .is_disputed = e->clock->is_disputed,
        .is_restored = s->restored_before != 0,
        .holds_outbound = engine_holds_outbound(e),
        .is_correcting = s->reset_at != 0};
}

const char *clock_status_cause(const struct clock_status *status) {
    return status->is_disputed ? "a clock difference between nodes" : "a clock jump or a downtime";
}

bool engine_holds_outbound(const struct engine *e) {
    return e->st.identity.holds_outbound;
}

bool engine_retention_is_held(const struct engine *e, int64_t created_at) {
    return retention_is_held(&e->st, created_at);
}
