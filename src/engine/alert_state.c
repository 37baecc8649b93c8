/* The durable state of a queue's alerts, which the engine stores without interpreting it. */
#include "engine/alert_state.h"

#include "engine/engine_int.h"

#include <inttypes.h>
#include <stdio.h>

enum err engine_queue_set_alert_state(struct engine *e, struct span queue, struct span state) {
    const struct queue *q = queue_by_name(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    if (span_equal(q->alert_state, state))
        return OK;
    if (!log_allows_format(e->log, 4))
        return ERR_OLD_NODE;
    struct record_queue r = queue_image(q);
    r.alert_state = state;
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, queue_bytes(&r)))
        return ERR_DISK_FULL;
    emit_queue(e, &r);
    return OK;
}

void engine_audit_snooze(struct engine *e, int64_t now, struct span queue, int64_t seconds,
                         const struct act *act) {
    char result[64] = "snooze of alerts ended";
    if (seconds > 0)
        snprintf(result, sizeof result, "alerts snoozed for %" PRId64 " s", seconds);
    const struct act who = act_cut(act);
    const struct audit_entry entry = {.at = now,
                                      .action = AUDIT_QUEUE_CHANGED,
                                      .queue = queue,
                                      .actor = who.actor,
                                      .reason = who.reason,
                                      .result = span_str(result)};
    const enum err ignored = emit_audit_entry(e, LOG_USE_OPTIONAL, &entry);
    (void)ignored;
}
