#include "engine/store/copies.h"

#include "engine/store/append.h"
#include "engine/store/transition.h"

enum err copies_release(struct engine *e, const struct slot *s, int64_t now, enum log_use use,
                        size_t then_bytes) {
    size_t bytes = then_bytes;
    for (const struct slot *copy = s; (copy = copy_next(&e->st, copy));)
        bytes += LOG_STATE_ROOM;
    if (bytes > then_bytes && !log_has_room(e->log, use, bytes))
        return ERR_DISK_FULL;
    for (const struct slot *copy; (copy = copy_next(&e->st, s));) {
        struct record_state r = change_of(e, copy, now, EVENT_NONE);
        r.image.is_excused = slot_extra(&e->st, copy)->is_excused;
        r.image.letter.group = 0;
        r.image.letter.version = VERSION_NONE;
        emit_state(e, &r);
    }
    return OK;
}

struct record_event copy_report(struct record_event report) {
    if (report.error.n + report.detail.n > LIMIT_ERROR)
        report.detail = (struct span){0};
    return report;
}
