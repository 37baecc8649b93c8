/* Queues whose time to live without a use has changed, by whatever changed their settings. Who sees
 * their uses is told; here none is known. */
#include "engine/engine_int.h"

bool engine_expires_changed(struct engine *e, struct span *ret_queue, int64_t *ret_ms) {
    struct queue_numbers *l = &e->st.topology.expires;
    while (l->count > 0) {
        struct queue *q = queue_by_number(&e->st, l->items[--l->count]);
        if (!q)
            continue;
        q->on_expires_list = false;
        if (q->dropping)
            continue;
        *ret_queue = span_of(q->name, q->name_bytes);
        *ret_ms = q->effective.idle_expiry_ms;
        return true;
    }
    return false;
}
