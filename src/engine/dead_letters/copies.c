#include "engine/dead_letters/copies.h"

#include "engine/dead_letters/letter_source.h"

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

void copy_death(const struct message_image *from, struct message_image *to) {
    to->reason = from->reason;
    to->first_failed_at = from->first_failed_at;
    to->deliveries = from->deliveries;
    to->has_letter = true;
    to->letter = (struct letter_image){.died_at = from->letter.died_at,
                                       .dead_seq = from->letter.dead_seq,
                                       .deliveries_before = from->deliveries,
                                       .redrive_count = from->letter.redrive_count,
                                       .version = VERSION_NONE};
}

void copy_failed_id(const struct engine *e, const struct record_message *from,
                    struct record_message *to) {
    const uint64_t first_id = from->origin_id ? from->origin_id : from->id;
    to->failed_id = 0;
    if (from->source.queue && to->created_at == from->created_at && log_allows_format(e->log, 4))
        to->failed_id = from->failed_id ? from->failed_id : first_id;
}

struct carried_death carried_death_begin(struct engine *e, const struct slot *s, int64_t now,
                                         struct record_message *m) {
    const struct letter *l = slot_letter(&e->st, s);
    const struct queue *to = queue_by_number(&e->st, m->queue);
    struct carried_death d = {0};
    /* Back in the queue where it failed, it is a retry. */
    if (!l || !l->dead_seq || span_equal(slot_source(&e->st, s), span_of(to->name, to->name_bytes)))
        return d;
    struct message_image image = slot_image(&e->st, s);
    image.deliveries = l->deliveries_before;
    copy_death(&image, &m->image);
    struct record_message original;
    read_message_head(e, s, &e->story, &original);
    m->origin = original.origin;
    m->first_origin = original.first_origin;
    m->source = original.source;
    copy_failed_id(e, &original, m);
    if (l->group && !to->effective.archive.is_set)
        group_append_inherited(e, now, to, l, &m->image);
    uint64_t error = slot_extra(&e->st, s)->error;
    size_t bytes;
    d.has_report = error != 0;
    if (d.has_report)
        read_event(e, error, &e->cause, &d.report, &bytes);
    return d;
}

void carried_death_end(struct engine *e, const struct carried_death *d, uint64_t id) {
    if (!d->has_report)
        return;
    struct record_history line = {.id = id, .is_error = true, .event = copy_report(d->report)};
    line.event.previous = 0;
    uint64_t position;
    append_history(e, &line, &position);
}
