#include "engine/store/audit.h"

#include "engine/leader_audit.h"
#include "engine/letters.h"
#include "engine/store/append.h"
#include "log/record_fields.h"

#include <assert.h>

struct act act_cut(const struct act *act) {
    return (struct act){.actor = span_cut_utf8(act->actor, LIMIT_ACTOR),
                        .reason = span_cut_utf8(act->reason, LIMIT_AUDIT_REASON)};
}

struct audit_entry entry_about(const struct queue *q, int64_t now, enum audit_action action,
                               uint64_t id, const struct act *who, const char *result) {
    return (struct audit_entry){.at = now,
                                .action = action,
                                .count = 1,
                                .target = id,
                                .queue = span_of(q->name, q->name_bytes),
                                .actor = who->actor,
                                .reason = who->reason,
                                .result = span_str(result)};
}

enum err emit_state_audited(struct engine *e, enum log_use use, const struct record_state *r,
                            const struct audit_entry *entry) {
    size_t bytes = state_bytes(r) + audit_bytes(entry);
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_state(e, r);
    append_audit(e, entry);
    log_frame_end(e->log);
    return OK;
}

enum err emit_audit_entry(struct engine *e, enum log_use use, const struct audit_entry *entry) {
    if (!log_has_room(e->log, use, audit_bytes(entry)))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, audit_bytes(entry));
    append_audit(e, entry);
    log_frame_end(e->log);
    return OK;
}

#define TRANSFER_REQUESTED "requested"
#define TRANSFER_ENTRIES_MAX 1000 /* that a leader may add while it hands over */

enum err engine_leader_changed(struct engine *e, int64_t now, struct span node,
                               const struct act *act) {
    struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_LEADER_CHANGED,
                                      .scope = node,
                                      .result = span_str(TRANSFER_REQUESTED),
                                      .actor = who.actor,
                                      .reason = who.reason};
    return emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
}

static bool find_open_transfer(struct engine *e, struct audit_entry *entry) {
    const struct audit_index *a = &e->st.audit;
    for (uint64_t back = 1; back <= a->count && back <= TRANSFER_ENTRIES_MAX; back++)
        if (read_audit_entry(e, a->first + a->count - back, entry) &&
            entry->action == AUDIT_LEADER_CHANGED)
            return span_equal_str(entry->result, TRANSFER_REQUESTED);
    return false;
}

enum err engine_leader_elected(struct engine *e, int64_t now, struct span node) {
    struct audit_entry request;
    if (!find_open_transfer(e, &request))
        return OK;
    const char *result =
        span_equal(request.scope, node) ? "completed" : "elected instead of the requested node";
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_LEADER_CHANGED,
                                      .scope = node,
                                      .result = span_str(result),
                                      .actor = request.actor,
                                      .reason = request.reason};
    return emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
}

bool read_audit_entry(struct engine *e, uint64_t number, struct audit_entry *ret) {
    const struct audit_place *p = audit_at(&e->st, number);
    assert(p);
    struct span meta, data;
    struct any_record r;
    bool is_intact =
        log_record_read(e->log, p->position, p->bytes, &e->message, &meta, &data) == RECORD_AUDIT &&
        record_decode(audit_fields, meta, data, &r) == OK;
    *ret = is_intact ? r.audit
                     : (struct audit_entry){.number = number,
                                            .action = AUDIT_SALVAGE,
                                            .result = span_str("this entry was damaged")};
    return is_intact;
}
