#include "engine/store/relocate.h"

#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/damage.h"
#include "engine/store/lineage.h"
#include "engine/store/prefetch.h"
#include "engine/store/read.h"
#include "engine/store/record_types.h"
#include "engine/store/results.h"
#include "engine/store/shared_payloads.h"
#include "engine/store/space.h"
#include "engine/store/story.h"
#include "engine/store/transition.h"
#include "log/log_damage.h"
#include "log/log_prefetch.h"

static bool has_room(const struct engine *e, size_t bytes) {
    return log_has_room(e->log, LOG_USE_CLEAN, bytes);
}

static const struct slot *slot_of(const struct engine *e, const struct any_record *r) {
    return slot_at(&e->st, slot_find(&e->st, r->message.id));
}

static bool should_evict(const struct engine *e, const struct slot *s) {
    if (slot_is_succeeded(s))
        return space_succeeded_surplus(e) > 0 || space_evicts(e, s);
    return (s->state == STATE_DISCARDED || s->is_kept_copy) && space_evicts(e, s);
}

static enum err evict(struct engine *e, const struct slot *s) {
    if (!has_room(e, log_record_bytes(RECORD_GONE_META_MAX, 0)))
        return ERR_DISK_FULL;
    bool is_discarded = s->state == STATE_DISCARDED;
    e->space_losses.discards_evicted += is_discarded;
    e->space_losses.kept_copies_evicted += s->is_kept_copy;
    message_remove(e, s, ON_RECLAIM);
    return OK;
}

enum err relocate_message(struct engine *e, struct any_record *r) {
    const struct slot *s = slot_of(e, r);
    /* A result lasts as long as its message, so both go if there is no room for the history. */
    const bool is_evicted =
        should_evict(e, s) || (slot_is_succeeded(s) && space_drops_history(e, s) &&
                               read_result(e, s, &e->story).kind != RESULT_NONE);
    if (is_evicted && slot_set(s) != SET_KEPT)
        return evict(e, s);
    struct record_message m;
    read_message_to_rewrite(e, s, &e->message, &m);
    if (is_evicted) { /* only its idempotency key is still needed */
        m.is_emptied = true;
        m.shared_payload = 0;
        m.provenance = m.trail = m.origin = m.first_origin = m.headers = m.key = m.envelope =
            m.payload = (struct span){0};
    }
    m.how = MESSAGE_CARRIED;
    m.queue = queue_at(&e->st, s->queue)->number;
    m.image = slot_image(&e->st, s);
    m.idempotency_until = idempotency_until(slot_extra(&e->st, s));
    bool drops_history = is_evicted ? space_evicts(e, s) : space_drops_history(e, s);
    struct carry c = {.bytes = message_bytes(&m)};
    if (!drops_history)
        carry_plan(e, s, &m, &c);
    enum err err = has_room(e, c.bytes) ? OK : ERR_DISK_FULL;
    if (damage_awaits_repair(e)) /* of its history */
        err = ERR_CORRUPT;
    if (err == OK) {
        log_frame_begin(e->log, c.bytes);
        carry_append(e, &m, &c);
        log_frame_end(e->log);
        e->cleaned_bytes += slot_record_bytes(s) + slot_extra(&e->st, s)->history_bytes;
        e->space_losses.histories_dropped += drops_history && !is_evicted;
    }
    carry_release(&c);
    return err;
}

static enum err copy(struct engine *e, struct any_record *r) {
    if (!has_room(e, record_bytes(r)))
        return ERR_DISK_FULL;
    emit_record(e, r);
    return OK;
}

/* The counters of the engine, a queue, a group and a job have changed since their records were written. */

enum err relocate_engine(struct engine *e, struct any_record *r) {
    if (!has_room(e, log_record_bytes(RECORD_META_MAX, r->data.n)))
        return ERR_DISK_FULL;
    emit_engine(e);
    return OK;
}

enum err relocate_queue(struct engine *e, struct any_record *r) {
    r->queue = queue_image(queue_by_number(&e->st, r->queue.queue));
    return copy(e, r);
}

enum err relocate_group(struct engine *e, struct any_record *r) {
    r->group = group_by_number(&e->st, r->group.group)->image;
    return copy(e, r);
}

enum err relocate_job(struct engine *e, struct any_record *r) {
    r->job = job_by_number(&e->st, r->job.job)->image;
    return copy(e, r);
}

enum err relocate_schedule(struct engine *e, struct any_record *r) {
    r->schedule =
        schedule_by_name(queue_by_number(&e->st, r->schedule.queue), r->schedule.name)->image;
    return copy(e, r);
}

/* The positions of a removed source are deleted once its queue is gone. */
enum err relocate_source(struct engine *e, struct any_record *r) {
    struct record_source *s = &r->source;
    if (s->kind == SOURCE_ENTRY_REMOVED && !queue_by_name(&e->st, s->source))
        *s = (struct record_source){.kind = SOURCE_ENTRY_DEFINITION, .source = s->source};
    return copy(e, r);
}

/* Removes a payload without references. */
enum err relocate_payload(struct engine *e, struct any_record *r) {
    const struct shared_payload *p = payload_by_number(&e->st.payloads, r->number);
    if (p->references == 0)
        return copy(e, &(struct any_record){RECORD_PAYLOAD_GONE, .number = r->number});
    if (!has_room(e, r->bytes))
        return ERR_DISK_FULL;
    const struct stored_payload stored = read_payload(e, p, &e->message);
    r->data = stored.bytes;
    r->damaged_at = stored.damaged_at;
    if (stored.damaged_at) {
        damage_suspect_sharers(e, r->number);
    }
    emit_record(e, r);
    e->cleaned_bytes += r->bytes;
    return OK;
}

enum err relocate_audit(struct engine *e, struct any_record *r) {
    (void)read_audit_entry(e, r->audit.number, &r->audit);
    return copy(e, r);
}

/* Removes a state that is damaged. */
enum err relocate_key_state(struct engine *e, struct any_record *r) {
    const struct queue *q = queue_by_number(&e->st, r->key_state.queue);
    struct record_key_state stored;
    const uint64_t hash = key_state_hash(&r->key_state);
    if (read_key_state(e, key_entry_find(q, hash), &stored)) {
        r->key_state = stored;
    } else if (stored.queue != 0) {
        r->key_state = (struct record_key_state){.queue = q->number, .key = stored.key};
    } else {
        r->key_state = (struct record_key_state){.queue = q->number, .lost_key = hash};
    }
    return copy(e, r);
}

/* True if relocating this live record reads it from the log. */
static bool needs_read(const struct engine *e, const struct any_record *r) {
    if (r->type == RECORD_MESSAGE) {
        const struct slot *s = slot_of(e, r);
        return !should_evict(e, s) || slot_set(s) == SET_KEPT;
    }
    if (r->type == RECORD_PAYLOAD)
        return payload_by_number(&e->st.payloads, r->number)->references > 0;
    return record_kind(r->type)->role == RECORD_ROLE_INDEXED;
}

bool relocate_prefetch(struct engine *e, const struct any_record *r) {
    if (record_kind(r->type)->live_position(&e->st, r) != r->position || !needs_read(e, r))
        return true;
    const bool has_record = log_prefetch(e->log, r->position, r->bytes);
    const bool has_history =
        r->type != RECORD_MESSAGE || message_prefetch(e, slot_of(e, r), PREFETCH_HISTORY);
    return has_record && has_history;
}

enum err relocate_if_live(struct engine *e, struct any_record *r) {
    const struct record_kind *kind = record_kind(r->type);
    if (kind->live_position(&e->st, r) != r->position)
        return OK;
    if (needs_read(e, r)) {
        /* An intact record is kept for the copy. Any other is read again before its content is given up. */
        log_verified_clear(e->log);
        (void)log_record_verify(e->log, r->position, r->bytes);
        if (damage_awaits_repair(e))
            return ERR_CORRUPT;
    }
    return kind->relocate ? kind->relocate(e, r) : copy(e, r);
}
