/* The durable state of a queue's alerts, which the engine stores without interpreting it. */
#include "engine/engine_int.h"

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
