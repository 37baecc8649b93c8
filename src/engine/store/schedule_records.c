#include "engine/store/schedule_records.h"

#include "base/json_member.h"
#include "engine/store/append.h"
#include "model/schedule/definition.h"
#include "model/xsd.h"

enum err emit_schedule(struct engine *e, const struct record_schedule *r) {
    if (!log_has_room(e->log, LOG_USE_OPTIONAL, SCHEDULE_ROOM))
        return ERR_DISK_FULL;
    emit_record(e, &(struct any_record){RECORD_SCHEDULE, .schedule = *r});
    return OK;
}

bool message_is_scheduled_run(const struct engine *e, uint64_t id) {
    size_t index;
    return schedule_of_message(&e->st, id, &index) != NULL;
}

uint64_t scheduled_run_named_by(const struct queue *q, struct span headers) {
    struct json *root = json_parse_stored(headers);
    const struct schedule *s = schedule_by_name(q, member_text(root, SCHEDULE_HEADER));
    const struct span due = member_text(root, SCHEDULE_DUE_HEADER);
    int64_t due_at;
    uint64_t id = 0;
    if (s != NULL && due.n > 0 && xsd_time_parse(due, &due_at)) {
        for (size_t i = 0; i < s->image.runs.count; i++)
            if (s->image.runs.items[i].due_at / 1000 == due_at / 1000)
                id = s->image.runs.items[i].id;
    }
    json_free(root);
    return id;
}

void schedule_append_successor(struct engine *e, int64_t now, uint64_t id, uint64_t successor,
                               enum run_state state) {
    size_t index;
    const struct schedule *s = schedule_of_message(&e->st, id, &index);
    if (s == NULL)
        return;
    struct any_record r = {RECORD_SCHEDULE, .schedule = s->image};
    const struct message_image image =
        slot_image(&e->st, slot_at(&e->st, slot_find(&e->st, successor)));
    if (state != RUN_DEAD && run_state_of(&image) != RUN_PENDING)
        state = run_state_of(&image);
    r.schedule.runs.items[index].id = successor;
    runs_set_state(&r.schedule.runs, index, state, now);
    append_record(e, &r);
}

void schedule_note_failure(struct engine *e, int64_t now, uint64_t id, enum run_state state) {
    size_t index;
    const struct schedule *s = schedule_of_message(&e->st, id, &index);
    if (s == NULL || (state == RUN_FAILING && s->image.runs.items[index].state != RUN_PENDING))
        return;
    struct any_record r = {RECORD_SCHEDULE, .schedule = s->image};
    runs_set_state(&r.schedule.runs, index, state, now);
    if (log_has_room(e->log, LOG_USE_OPTIONAL, SCHEDULE_ROOM))
        emit_record(e, &r);
}
