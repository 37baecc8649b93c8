#include "engine/delivery/amend.h"

#include "engine/store/append.h"
#include "engine/store/read.h"
#include "engine/store/story.h"

size_t amendment_bytes(const struct engine *e, const struct slot *s, const struct amendment *a) {
    /* An event of the history at most doubles when it becomes a record of its own. */
    return LOG_STATE_ROOM + slot_record_bytes(s) + a->headers.n + a->envelope.n +
           2 * (size_t)slot_extra(&e->st, s)->history_bytes;
}

enum err amend_message(struct engine *e, const struct slot *s, const struct amendment *a) {
    struct record_message m;
    read_message_to_rewrite(e, s, &e->message, &m);
    m.how = MESSAGE_CARRIED;
    m.queue = queue_at(&e->st, s->queue)->number;
    m.image = slot_image(&e->st, s);
    m.idempotency_until = idempotency_until(slot_extra(&e->st, s));
    m.headers = a->headers;
    m.envelope = a->envelope;
    if (message_bytes(&m) + LOG_DEATH_ROOM > log_frame_bytes_max(e->log))
        return ERR_TOO_LARGE;
    struct carry c;
    carry_plan(e, s, &m, &c);
    bool has_room = log_has_room(e->log, LOG_USE_OPTIONAL, c.bytes);
    if (has_room) {
        log_frame_begin(e->log, c.bytes);
        carry_append(e, &m, &c);
        log_frame_end(e->log);
    }
    carry_release(&c);
    return has_room ? OK : ERR_DISK_FULL;
}
