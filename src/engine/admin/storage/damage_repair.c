/* Restores damaged messages and shared payloads from the records of a backup. */
#include "engine/damage.h"
#include "engine/decode.h"
#include "engine/inspect/mask_scope.h"
#include "engine/prefetch.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/context.h"
#include "engine/store/read.h"
#include "engine/store/shared_payloads.h"
#include "engine/store/story.h"
#include "log/log_prefetch.h"

static enum err restore_payload(struct engine *e, int64_t now, struct any_record *intact,
                                const struct act *who) {
    const struct shared_payload *p = payload_by_number(&e->st.payloads, intact->number);
    if (p == NULL || intact->damaged_at || !read_payload(e, p, &e->message).damaged_at)
        return ERR_NO_MESSAGE;
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_REPAIR,
                                      .target = intact->number,
                                      .actor = who->actor,
                                      .result = span_str("shared payload restored from a backup")};
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, record_bytes(intact) + audit_bytes(&entry)))
        return ERR_DISK_FULL;
    emit_record(e, intact);
    return emit_audit_entry(e, LOG_USE_SETTLE, &entry);
}

static enum err restore_message(struct engine *e, int64_t now, struct record_message *m,
                                const struct act *who) {
    uint32_t slot = slot_find(&e->st, m->id);
    if (!slot || m->damaged_at || m->is_emptied ||
        (m->shared_payload && !payload_by_number(&e->st.payloads, m->shared_payload)))
        return ERR_NO_MESSAGE;
    const struct slot *s = slot_at(&e->st, slot);
    struct record_message current;
    read_message_to_rewrite(e, s, &e->message, &current);
    if (!current.damaged_at)
        return ERR_NO_MESSAGE;
    const struct queue *q = queue_at(&e->st, s->queue);
    const struct audit_entry entry =
        entry_about(q, now, AUDIT_REPAIR, m->id, who, "content restored from a backup");
    if (m->queue != q->number) {
        const struct message_view before = mask_view_of_record(e, m);
        const struct message_view after = {.queue = span_of(q->name, q->name_bytes),
                                           .trail = m->trail};
        m->trail = mask_carry(e, &before, &after, e->masked.trail);
    }
    m->how = MESSAGE_CARRIED;
    m->queue = q->number;
    m->image = slot_image(&e->st, s);
    m->idempotency_until = idempotency_until(slot_extra(&e->st, s));
    m->crowd_key = current.crowd_key;
    m->source = current.source;
    struct carry carry;
    carry_plan(e, s, m, &carry);
    bool has_room = log_has_room(e->log, LOG_USE_OPTIONAL, carry.bytes + audit_bytes(&entry));
    if (has_room) {
        log_frame_begin(e->log, carry.bytes);
        carry_append(e, m, &carry);
        log_frame_end(e->log);
    }
    carry_release(&carry);
    return has_room ? emit_audit_entry(e, LOG_USE_SETTLE, &entry) : ERR_DISK_FULL;
}

enum err engine_damage_restore(struct engine *e, int64_t now, const struct log_record *intact,
                               const struct act *act) {
    if (intact->type != RECORD_MESSAGE && intact->type != RECORD_PAYLOAD)
        return ERR_NO_MESSAGE;
    uint64_t ids[RECORD_GONE_IDS];
    struct any_record r;
    if ((intact->data.n > 0 && intact->data.p == NULL) || decode_record(intact, ids, &r) != OK)
        return ERR_CORRUPT;
    const struct shared_payload *shared =
        r.type == RECORD_PAYLOAD ? payload_by_number(&e->st.payloads, r.number) : NULL;
    if ((shared && !log_prefetch(e->log, shared->position, shared->record_bytes)) ||
        (r.type == RECORD_MESSAGE && !engine_prefetch(e, &r.message.id, 1, PREFETCH_ALL)))
        return ERR_UNCACHED;
    const struct act who = act_cut(act);
    return r.type == RECORD_PAYLOAD ? restore_payload(e, now, &r, &who)
                                    : restore_message(e, now, &r.message, &who);
}
