#include "engine/delivery/dead_letters/policy_discard.h"

#include "engine/inspect/causes/groups.h"
#include "engine/store/append.h"
#include "engine/store/read.h"
#include "engine/store/transition.h"
#include "model/policy/policy_removal.h"

#include <sys/param.h>

bool policy_discard_has_room(const struct engine *e) {
    return log_has_room(e->log, LOG_USE_ACCEPT, GROUP_ROOM + LOG_STATE_ROOM);
}

static struct record_state discarded(const struct engine *e, const struct slot *s, int64_t now,
                                     enum trigger trigger, const char *text) {
    struct record_state r = change_of(e, s, now, EVENT_DISCARDED);
    r.event.worker = span_str(POLICY_DISCARD_ACTOR);
    discard_change(e, &r, trigger, now, DISCARD_OTHER, span_str(text));
    return r;
}

bool policy_discard_expired(struct engine *e, const struct queue *q, const struct slot *s,
                            int64_t now) {
    const struct retention_cut cut = q->retention_cut;
    /* A letter that is restored under the short retention gets a later time of death, and must stay covered. */
    const int64_t died_at = MIN(slot_letter(&e->st, s)->died_at, cut.at);
    if (s->id >= cut.next_id ||
        died_at + q->effective.base.keep_dead_ms - LIMIT_UNDISCARD_MS > cut.at ||
        !policy_discard_has_room(e))
        return false;
    const struct record_state r = discarded(e, s, now, ON_DISCARD, POLICY_DISCARD_RETENTION);
    emit_state(e, &r);
    return true;
}

/* As after a cancellation, no death is counted, and restoring the message makes it a dead letter. */
static void discard_as_new_letter(struct engine *e, const struct slot *s, int64_t now,
                                  const struct failure_facts *facts) {
    struct group_choice cause;
    group_choose(e, now, queue_at(&e->st, s->queue), facts, (struct span){0}, false, &cause);
    if (cause.is_written && !cause.image.first_seen)
        cause.image.first_seen = cause.image.last_seen = now;
    struct record_state r = discarded(e, s, now, ON_CANCEL, POLICY_DISCARD_LENGTH);
    r.image.is_retry = false;
    r.image.reason = REASON_MAX_LENGTH;
    r.image.letter.died_at = now;
    r.image.letter.group = cause.group;
    r.image.letter.version = cause.version;
    log_frame_begin(e->log, cause.bytes + state_bytes(&r));
    group_append(e, &cause);
    append_state(e, &r);
    log_frame_end(e->log);
}

bool policy_discard_overflow(struct engine *e, const struct slot *s, int64_t now,
                             const struct failure_facts *facts) {
    const struct queue *q = queue_at(&e->st, s->queue);
    if ((!q->keeps_surplus && s->id >= q->limit_cut_id) || !policy_discard_has_room(e))
        return false;
    if (slot_is_letter(s, slot_letter(&e->st, s))) {
        const struct record_state r = discarded(e, s, now, ON_DISCARD, POLICY_DISCARD_LENGTH);
        emit_state(e, &r);
    } else {
        discard_as_new_letter(e, s, now, facts);
    }
    return true;
}

bool is_discarded_by_policy(struct engine *e, const struct slot *s) {
    const uint64_t newest = slot_extra(&e->st, s)->history;
    struct record_event event = {0};
    size_t bytes;
    if (newest)
        read_event(e, newest, &e->story, &event, &bytes);
    return event_is_policy_discard(&event, POLICY_DISCARD_RETENTION) ||
           event_is_policy_discard(&event, POLICY_DISCARD_LENGTH);
}
