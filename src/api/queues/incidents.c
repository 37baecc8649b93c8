#include "api/queues/incidents.h"

#include "api/view.h"
#include "diagnosis/fingerprint/fingerprint.h"
#include "diagnosis/fingerprint/title.h"
#include "engine/health.h"

static void put_incident(struct json_writer *w, const struct incident_view *v) {
    const struct objective_incident *incident = v->incident;
    const enum incident_kind kind = incident_shown_kind(incident);
    struct buf text = {.max = SIZE_MAX};
    json_begin(w, '{');
    view_number(w, "id", incident->id);
    view_number(w, "page", incident->page);
    view_str(w, "kind", incident_kind_name(kind));
    if (incident_objective_name(v) != NULL)
        view_str(w, "objective", incident_objective_name(v));
    view_time(w, "since", incident->opened_at);
    view_flag(w, "active", incident->is_active);
    incident_describe(v, &text);
    view_text(w, "summary", buf_span(&text));
    buf_clear(&text);
    incident_describe_end(v, &text);
    view_text(w, "ends_when", buf_span(&text));
    buf_clear(&text);
    incident_describe_next_step(v, &text);
    view_text(w, "next_step", buf_span(&text));
    if (v->cause != 0) {
        char key[GROUP_KEY_SIZE];
        group_key_write(v->cause, key);
        view_str(w, "cause", key);
        title_hide_values(v->title, &text);
        view_text(w, "error", buf_span(&text));
    }
    if (kind == INCIDENT_DYING || kind == INCIDENT_UNATTENDED)
        view_number(w, "letters", incident->letters);
    if (kind == INCIDENT_SCHEDULE)
        view_text(w, "schedule", v->schedule.name);
    json_end(w, '}');
    buf_release(&text);
}

void view_incidents(struct engine *e, int64_t now, struct span queue, struct buf *out) {
    const struct incident_list list = engine_incidents(e, queue);
    if (list.count == 0)
        return;
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < list.count; i++) {
        const struct incident_view v = engine_incident(e, now, queue, &list.items[i]);
        put_incident(&w, &v);
    }
    json_end(&w, ']');
}
