#include "api/queues/schedules.h"

#include "alerts/alerts.h"
#include "api/access.h"
#include "api/parameters.h"
#include "api/view.h"
#include "base/json_member.h"
#include "base/kept.h"
#include "base/time_zone.h"
#include "engine/schedules.h"
#include "model/schedule/calendar.h"

#include <stdio.h>

/* -- declaring --------------------------------------------------------------------------------- */

static void refuse_zone(struct field_errors *errors, const char *prefix, const char *zone) {
    if (time_zone_has_file(zone))
        field_error_add(
            errors, prefix, "time_zone", "out_of_range",
            "names %s, whose file this server cannot read correctly: restart it with the "
            "system's tzdata, or with files from zic -b fat in TZDIR",
            zone);
    else
        field_error_add(
            errors, prefix, "time_zone", "out_of_range", "names the unknown time zone %s: %s", zone,
            time_zone_load("Etc/UTC") != NULL
                ? "use a name such as America/New_York, in its exact letter case; older names such as US/Eastern may need tzdata-legacy"
                : "this server has no time zone data; install tzdata, or set TZDIR");
}

/* A stored zone may be missing on this node, which must not block the queue's other settings. */
static void check_entry(struct call *c, size_t index, const struct json *entry,
                        const struct json *stored_list) {
    struct field_errors *errors = &c->api->errors;
    const struct schedule_definition d = schedule_read(entry);
    const struct json *stored = schedules_find(stored_list, d.name);
    const char *zone = (const char *)d.zone.p;
    const struct calendar calendar = {d.cron, time_zone_load(zone)};
    char prefix[40];
    snprintf(prefix, sizeof prefix, "schedules[%zu].", index);
    if (calendar.zone == NULL && !span_equal(member_text(stored, "time_zone"), d.zone))
        refuse_zone(errors, prefix, zone);
    if (calendar.zone != NULL && calendar_next(&calendar, c->now) == TIME_NEVER)
        field_error_add(errors, prefix, "cron", "out_of_range",
                        "names a time that never comes, because the clocks of %s skip it", zone);
    if (d.payload.n > c->service->limits.payload_bytes_max)
        field_error_add(errors, prefix, "payload", "too_long",
                        "must be at most %zu bytes (payload-max)",
                        c->service->limits.payload_bytes_max);
}

bool queue_schedules_are_permitted(struct call *c, struct span wanted, struct span current) {
    if (span_equal(wanted, current))
        return true;
    struct json *after = json_parse_stored(wanted), *before = json_parse_stored(current);
    const struct json *list = json_get(after, "schedules");
    const size_t count = json_count(list);
    if (count > 0 && (span_equal_str(c->queue, ALERTS_QUEUE) || json_get(after, "archive") != NULL))
        field_error_add(&c->api->errors, "", "schedules", "not_allowed",
                        "cannot be set on an archive or on the queue of alerts");
    for (size_t i = 0; i < count; i++)
        check_entry(c, i, json_at(list, i), json_get(before, "schedules"));
    json_free(after);
    json_free(before);
    return count == 0 || (call_require(c, ACTION_PRODUCE, c->queue) && call_is_valid(c));
}

/* -- views ------------------------------------------------------------------------------------- */

static void put_run(struct json_writer *w, const char *name, const struct schedule_run *run) {
    json_name(w, name);
    if (run == NULL) {
        json_put_null(w);
        return;
    }
    json_begin(w, '{');
    view_number(w, "id", run->id);
    view_time(w, "due_at", run->due_at);
    view_str(w, "outcome", run_state_name(run->state));
    json_end(w, '}');
}

static void put_next_times(struct json_writer *w, const struct schedule_view *v) {
    json_name(w, "next");
    json_begin(w, '[');
    for (size_t i = 0; i < v->next_count; i++) {
        const int64_t at = v->next[i];
        json_begin(w, '{');
        view_time(w, "at", at);
        view_time(w, "local", at + 1000 * time_zone_period(v->zone, at / 1000).offset);
        json_end(w, '}');
    }
    json_end(w, ']');
}

static void put_problem(struct json_writer *w, const struct schedule_view *v) {
    struct buf text = {.max = SIZE_MAX};
    if (v->fault.kind != SCHEDULE_WORKS)
        schedule_fault_describe(&v->fault, &text);
    if (v->refusal != OK)
        buf_printf(&text, "%sa run of schedule \"%s\" cannot be enqueued: %s",
                   text.n > 0 ? "; " : "", (const char *)v->definition.name.p,
                   err_text(v->refusal));
    view_text_or_null(w, "problem", buf_span(&text));
    buf_release(&text);
}

static void put_schedule(struct json_writer *w, const struct schedule_view *v) {
    const struct schedule_definition *d = &v->definition;
    json_begin(w, '{');
    view_text(w, "queue", v->queue);
    view_text(w, "name", d->name);
    view_text(w, "cron", d->expression);
    view_text(w, "time_zone", d->zone);
    view_flag(w, "paused", d->is_paused);
    view_flag(w, "paused_by_command", v->is_paused_by_command);
    view_flag(w, "broken", v->fault.kind != SCHEDULE_WORKS);
    put_problem(w, v);
    put_next_times(w, v);
    put_run(w, "last_run", v->latest);
    put_run(w, "last_finished_run", v->last_finished);
    view_number(w, "missed", v->missed);
    view_number(w, "skipped", v->skipped);
    json_end(w, '}');
}

/* -- lists ------------------------------------------------------------------------------------- */

/* A page ends after the queue with which it reaches one of these. */
enum { PAGE_SCHEDULES = 250, PAGE_QUEUES = 5000 };

struct page {
    struct call *call;
    struct json_writer w;
    size_t schedules, queues;
    struct kept last_queue; /* empty if the list is complete */
};

static void page_begin(struct page *page, struct call *c) {
    *page = (struct page){.call = c};
    json_writer_init(&page->w, c->reply.body);
    json_begin(&page->w, '{');
    json_name(&page->w, "schedules");
    json_begin(&page->w, '[');
}

static void page_end(struct page *page) {
    json_end(&page->w, ']');
    view_text_or_null(&page->w, "next", kept(&page->last_queue));
    json_end(&page->w, '}');
}

static void add_schedule(void *ctx, const struct schedule_view *v) {
    struct page *page = ctx;
    put_schedule(&page->w, v);
    page->schedules++;
}

static bool add_queue(void *ctx, const struct queue_view *q) {
    struct page *page = ctx;
    const struct call *c = page->call;
    if (!call_permits(c, ACTION_INSPECT, q->name) ||
        engine_schedules(c->service->engine, c->now, q->name, add_schedule, page) != OK)
        return true;
    if (++page->queues < PAGE_QUEUES && page->schedules < PAGE_SCHEDULES)
        return true;
    keep(&page->last_queue, q->name);
    return false;
}

void handle_schedules(struct call *c) {
    static const char *const names[] = {"after", NULL};
    struct span after;
    query_read(c->request->query, names, &after, &c->api->scratch, &c->api->errors);
    const struct queue_range range = {
        .after = parameter_text(after, "after", LIMIT_QUEUE_NAME, &c->api->errors)};
    if (!call_is_valid(c))
        return;
    struct page page;
    page_begin(&page, c);
    engine_queues_in(call_engine(c), &range, add_queue, &page);
    page_end(&page);
}

void handle_queue_schedules(struct call *c) {
    struct page page;
    page_begin(&page, c);
    const enum err err = engine_schedules(call_engine(c), c->now, c->queue, add_schedule, &page);
    page_end(&page);
    if (err != OK)
        reply_error(&c->reply, err);
}

/* -- actions ----------------------------------------------------------------------------------- */

enum schedule_action { SCHEDULE_PAUSE, SCHEDULE_RESUME, SCHEDULE_RUN };

static void perform(struct call *c, enum schedule_action action, const struct act *act) {
    struct engine *e = call_engine(c);
    struct schedule_view view;
    enum err err = action == SCHEDULE_RUN ? engine_schedule_run(e, c->now, c->queue, c->key, act)
                                          : engine_schedule_pause(e, c->now, c->queue, c->key,
                                                                  action == SCHEDULE_PAUSE, act);
    if (err == OK)
        err = engine_schedule(e, c->now, c->queue, c->key, &view);
    if (err == OK) {
        struct json_writer w;
        json_writer_init(&w, c->reply.body);
        put_schedule(&w, &view);
    } else if (err == ERR_NO_POLICY) {
        reply_problem(&c->reply, 404, "no such schedule",
                      "the queue's policy has no schedule of that name");
    } else if (err == ERR_WRONG_STATE) {
        reply_problem(&c->reply, 409, "the previous run is unfinished",
                      "the schedule has skip_if_unfinished; wait for that run, or cancel it");
    } else {
        reply_error(&c->reply, err);
    }
}

static void handle_action(struct call *c, enum schedule_action action) {
    static const char *const names[] = {"reason", NULL};
    const struct json *body;
    if (!call_body(c, false, &body))
        return;
    const struct fields f = {.object = body, .prefix = "", .errors = &c->api->errors};
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (body != NULL && !json_is(body, JSON_OBJECT))
        field_error_add(f.errors, "", "body", "wrong_type", "must be an object");
    if (call_actor(c, &act.actor) && call_is_valid(c))
        perform(c, action, &act);
}

void handle_schedule_pause(struct call *c) {
    handle_action(c, SCHEDULE_PAUSE);
}

void handle_schedule_resume(struct call *c) {
    handle_action(c, SCHEDULE_RESUME);
}

void handle_schedule_run(struct call *c) {
    handle_action(c, SCHEDULE_RUN);
}
