#include "engine/publish/need_queue.h"

#include "engine/publish/vacate.h"
#include "engine/store/append.h"
#include "engine/store/queue_records.h"

static enum err make_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                           struct queue **ret) {
    const enum err err = check_new_queue(e, name);
    if (err != OK)
        return err;
    if (!log_has_room(e->log, use, LOG_STATE_ROOM))
        return ERR_DISK_FULL;
    struct record_queue r = new_queue(e, now, name, NULL, NULL);
    emit_queue(e, &r);
    *ret = queue_by_number(&e->st, r.queue);
    return OK;
}

enum err need_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                    struct queue **ret) {
    *ret = queue_by_name(&e->st, name);
    if (*ret)
        return queue_bring_back(e, *ret) ? OK : ERR_DISK_FULL;
    return make_queue(e, now, name, use, ret);
}
