#include "engine/extras.h"

#include "engine/engine_int.h"

#include <assert.h>

enum err engine_extras_put(struct engine *e, struct span queue, struct span extras) {
    assert(extras.n <= LIMIT_EXTRAS);
    const struct queue *q = queue_in_use(&e->st, queue);
    if (!q)
        return ERR_NO_QUEUE;
    if (span_equal(extras, q->extras))
        return OK;
    struct record_queue r = queue_image(q);
    r.extras = extras;
    if (!log_has_room(e->log, extras.n > 0 ? LOG_USE_OPTIONAL : LOG_USE_REMOVE, queue_bytes(&r)))
        return ERR_DISK_FULL;
    emit_queue(e, &r);
    return OK;
}

struct span engine_extras(const struct engine *e, struct span queue) {
    const struct queue *q = queue_in_use(&e->st, queue);
    return q ? q->extras : (struct span){0};
}
