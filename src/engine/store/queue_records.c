#include "engine/store/queue_records.h"

#include "engine/state/retention_start.h"
#include "engine/store/append.h"
#include "engine/store/audit.h"
#include "engine/store/transition.h"
#include "model/rabbitmq/stream_probe.h"

#include <assert.h>

struct record_queue new_queue(const struct engine *e, int64_t now, struct span name,
                              const struct policy *policy, const struct policy_texts *texts) {
    static const struct policy_texts none;
    assert(name.n > 0 && name.n <= LIMIT_QUEUE_NAME);
    return (struct record_queue){
        .queue = e->st.next_queue,
        .created_at = now,
        .name = name,
        .policy = policy ? *policy : policy_default(),
        .texts = texts ? *texts : none,
        .alert_state = span_str(policy && policy->keep_dead_ms ? RETENTION_COVERS_ALL_JSON : ""),
        .amqp = {.settings = queue_settings_none()},
    };
}

size_t queue_room(const struct queue *q) {
    struct record_queue r = queue_image(q);
    return queue_bytes(&r);
}

enum err check_alert_state(const struct engine *e, const struct record_queue *r) {
    return log_has_room(e->log, LOG_USE_ALERT, queue_bytes(r)) ? OK : ERR_DISK_FULL;
}

enum err check_new_queue(const struct engine *e, struct span name) {
    if (is_stream_probe_name(name))
        return ERR_INVALID;
    return e->st.live_queues < LIMIT_QUEUES ? OK : ERR_TOO_MANY_QUEUES;
}

struct audit_entry queue_audit_entry(const struct record_queue *r, int64_t now,
                                     enum audit_action action, const struct act *act,
                                     const char *result) {
    const struct act who = act_cut(act);
    return (struct audit_entry){.at = now,
                                .action = action,
                                .queue = r->name,
                                .actor = who.actor,
                                .reason = who.reason,
                                .result = span_str(result)};
}

enum err emit_queue_audited(struct engine *e, const struct record_queue *r, int64_t now,
                            enum audit_action action, const struct act *act, const char *result) {
    assert(!r->dropping);
    const struct audit_entry entry = queue_audit_entry(r, now, action, act, result);
    size_t bytes = queue_bytes(r) + audit_bytes(&entry);
    enum log_use use = action == AUDIT_QUEUE_RESUMED ? LOG_USE_SETTLE : LOG_USE_OPTIONAL;
    if (!log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    log_frame_begin(e->log, bytes);
    append_audit(e, &entry); /* first: its spans may point into what the queue's image replaces */
    append_queue(e, r);
    log_frame_end(e->log);
    return OK;
}
