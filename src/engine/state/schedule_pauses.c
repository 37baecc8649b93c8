#include "engine/state/schedule_pauses.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "engine/state/queue_json.h"
#include "engine/state/state.h"

#include <stdlib.h>

struct schedule_pauses {
    struct json *alert_state;
    struct policy_texts declared;
    struct buf extensions; /* of `declared` */
};

void schedule_pauses_release(struct queue *q) {
    if (q->schedule_pauses == NULL)
        return;
    json_free(q->schedule_pauses->alert_state);
    buf_release(&q->schedule_pauses->extensions);
    free(q->schedule_pauses);
    q->schedule_pauses = NULL;
}

void schedule_pauses_update(struct queue *q) {
    schedule_pauses_release(q);
    if (json_get(q->extensions, "schedules") == NULL)
        return;
    struct json *state = json_parse_stored(q->alert_state);
    const struct json *origins = json_get(state, SCHEDULE_PAUSES_MEMBER);
    if (origins == NULL) {
        json_free(state);
        return;
    }
    struct schedule_pauses *p = q->schedule_pauses = mem_alloc(sizeof *p);
    *p = (struct schedule_pauses){
        .alert_state = state, .declared = q->effective.texts, .extensions.max = SIZE_MAX};
    p->declared.extensions = pauses_as_declared(q->extensions, origins, &p->extensions);
}

const struct json *queue_pause_origins(const struct queue *q) {
    return q->schedule_pauses != NULL
               ? json_get(q->schedule_pauses->alert_state, SCHEDULE_PAUSES_MEMBER)
               : NULL;
}

const struct policy_texts *queue_declared_texts(const struct queue *q) {
    return q->schedule_pauses != NULL ? &q->schedule_pauses->declared : &q->effective.texts;
}

enum err schedule_pauses_set(struct record_queue *r, const struct stored_pauses *pauses,
                             struct buf *storage) {
    if (pauses->extensions.n > LIMIT_POLICY_TEXT)
        return ERR_TOO_LARGE;
    r->texts.extensions = buf_span(&pauses->extensions);
    struct json_writer w;
    queue_json_begin_without(r, SCHEDULE_PAUSES_MEMBER, &w, storage);
    if (pauses->origins.n > 0) {
        json_name(&w, SCHEDULE_PAUSES_MEMBER);
        json_put_raw(&w, buf_span(&pauses->origins));
    }
    queue_json_finish(r, &w, storage);
    return OK;
}
