#include "engine/store/results.h"

#include "engine/damage.h"
#include "engine/store/append.h"
#include "engine/store/read.h"
#include "model/uid.h"

/* What the frame of a compacted message needs beside its record and its result: the newest failure, and the events around the success. */
#define HISTORY_ROOM (LIMIT_ERROR + LIMIT_DETAIL + 4 * LOG_STATE_ROOM)

enum err result_check(const struct engine *e, const struct slot *s, struct job_result result) {
    const size_t frame_bytes = slot_record_bytes(s) + HISTORY_ROOM + result.text.n;
    if (result.text.n > LIMIT_RESULT ||
        (result.text.n > 0 && frame_bytes > log_frame_bytes_max(e->log)))
        return ERR_TOO_LARGE;
    return OK;
}

struct job_result result_fit(const struct engine *e, struct job_result result) {
    if (result.text.n == 0 ||
        log_has_room(e->log, LOG_USE_OPTIONAL, LOG_STATE_ROOM + result.text.n))
        return result;
    return (struct job_result){.kind = RESULT_DISK_FULL};
}

void emit_early_result(struct engine *e, const struct slot *s, int64_t now,
                       struct job_result result) {
    const struct record_history line = {.id = s->id,
                                        .event = {.event = EVENT_NONE,
                                                  .attempt = (uint32_t)s->deliveries,
                                                  .at = now,
                                                  .previous = slot_extra(&e->st, s)->history,
                                                  .result = result}};
    const size_t bytes = log_record_bytes(STATE_RECORD_BYTES, result.text.n);
    if (!log_has_room(e->log, LOG_USE_REMOVE, LOG_STATE_ROOM + bytes))
        return;
    uint64_t position;
    log_frame_begin(e->log, bytes);
    append_history(e, &line, &position);
    log_frame_end(e->log);
}

struct job_result read_result(struct engine *e, const struct slot *s, struct buf *into) {
    struct record_event line = {0};
    size_t bytes;
    uint64_t at = s->state == STATE_SUCCEEDED ? slot_extra(&e->st, s)->history : 0;
    for (; at != 0 && line.event != EVENT_CLAIMED; at = line.previous) {
        read_event(e, at, into, &line, &bytes);
        if (span_equal_str(line.error_class, DAMAGE_CLASS))
            return (struct job_result){.kind = RESULT_LOST};
        if (line.result.kind != RESULT_NONE && line.attempt == s->deliveries)
            return line.result;
    }
    return (struct job_result){0};
}
