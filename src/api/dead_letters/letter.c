/* Acting on one dead letter. */
#include "api/dead_letters/letter.h"

#include "api/dead_letters/job_plan.h"
#include "api/dead_letters/jobs_body.h"
#include "api/dead_letters/redrive_access.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/sources/send_check.h"
#include "engine/queues.h"
#include "engine/send_targets.h"
#include "engine/sources.h"
#include "model/content/edit.h"

#include <inttypes.h>
#include <stdio.h>

/* -- what is in the way ---------------------------------------------------------------------- */

static void refuse_limit(struct call *c, const struct message_view *m) {
    struct queue_view q;
    enum err e = engine_queue(call_engine(c), c->queue, &q);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    struct problem p = problem_of(ERR_REDRIVE_LIMIT);
    uint32_t count = m->redrive_count, limit = q.policy->redrive_limit;
    const char *times = count == 1 ? "time" : "times";
    if (limit == 0)
        reply_problem(&c->reply, p.status, p.title,
                      "the queue's redrive_limit is 0: use force to override");
    else if (count == limit)
        reply_problem(&c->reply, p.status, p.title,
                      "it was redriven %" PRIu32
                      " %s, which is the queue's redrive_limit: use force to override",
                      count, times);
    else
        reply_problem(&c->reply, p.status, p.title,
                      "it was redriven %" PRIu32 " %s, and the queue's redrive_limit is %" PRIu32
                      ": use force to override",
                      count, times, limit);
}

/* What to say of a verb that is refused. */
struct verb {
    const char *needs;   /* which state, and what for */
    const char *insists; /* what it takes, and gives, when there is an edited copy */
};

static const struct verb replaying = {"only a dead letter can be replayed",
                                      "use force to send the original too"};
static const struct verb editing = {"only a dead letter can be edited",
                                    "use force to send another"};
static const struct verb discarding = {.needs = "only a dead letter can be discarded"};
static const struct verb cancelling = {.needs = "only a waiting message can be cancelled"};
static const struct verb hurrying = {.needs = "only a waiting message can be hurried"};
static const struct verb undiscarding = {.needs = "only a discarded message can be restored"};

/* The error of a verb, with what is in the way and what would do. */
static void refuse(struct call *c, enum err e, const struct verb *verb) {
    struct message_view m;
    struct problem p = problem_of(e);
    bool is_told = e == ERR_WRONG_STATE || e == ERR_REDRIVE_LIMIT || e == ERR_EDITED;
    if (!is_told || engine_message_in_parts(call_engine(c), c->queue, c->id, &m, NULL) != OK)
        reply_error(&c->reply, e);
    else if (e == ERR_WRONG_STATE && m.state == STATE_DEAD && m.lease_expires_at != 0)
        reply_problem(&c->reply, p.status, p.title,
                      "a consumer of dead letters holds message %" PRIu64 "; retry after its lease",
                      m.id);
    else if (e == ERR_WRONG_STATE && verb->insists && strcmp(message_status_name(&m), "sent") == 0)
        reply_problem(&c->reply, p.status, p.title,
                      "message %" PRIu64
                      " is sent: it may still return; use force to send it again now",
                      m.id);
    else if (e == ERR_WRONG_STATE)
        reply_problem(&c->reply, p.status, p.title, "message %" PRIu64 " is %s: %s", m.id,
                      message_status_name(&m), verb->needs);
    else if (e == ERR_EDITED)
        reply_problem(&c->reply, p.status, p.title,
                      "an edited copy was sent in its place: message %" PRIu64 "; %s", m.edited_to,
                      verb->insists);
    else
        refuse_limit(c, &m);
}

static void reply_to(struct call *c, enum err e, const struct verb *verb) {
    if (e == OK)
        call_show(c, c->id);
    else
        refuse(c, e, verb);
}

/* -- the check before a send ----------------------------------------------------------------- */

/* True for a letter that a broker has confirmed, if it may be sent again. */
static bool is_resendable(const struct message_view *m, bool force) {
    struct span status = span_str(message_status_name(m));
    return span_equal_str(status, "not_returned") || (force && span_equal_str(status, "sent"));
}

static void refuse_for_room(struct call *c, const struct edit *edit) {
    struct message_view m = {.payload = edit->payload};
    if (!edit->has_payload &&
        engine_message_in_parts(call_engine(c), c->queue, c->id, &m, NULL) != OK)
        m.payload.n = 0;
    if (engine_small_limit(call_engine(c), c->queue, 1, m.payload.n).name != NULL) {
        call_refuse_full(c, 1, m.payload.n);
        return;
    }
    const struct problem full = problem_of(ERR_QUEUE_FULL);
    reply_problem(&c->reply, full.status, full.title,
                  "live messages need the remaining room or time to live; a redrive job waits for "
                  "room, so select the letter with the filter id:%" PRIu64,
                  c->id);
    c->reply.retry_after_s = full.retry_after_s;
}

static void reply_dry_run(struct call *c, const struct edit *send, struct span preview) {
    struct send_targets targets = {0};
    (void)engine_send_target(call_engine(c), c->id, send->topic, send->has_payload, &targets);
    struct message_view m;
    const enum err e = engine_message_in_parts(call_engine(c), c->queue, c->id, &m, NULL);
    if (e == OK)
        send_check_reply(c, &m, &targets, preview);
    else
        reply_error(&c->reply, e);
    send_targets_release(&targets);
}

/* True if the letter may be sent now. False when the reply is set, which it always is in a dry run. */
static bool check_send(struct call *c, const struct edit *send, bool is_dry_run,
                       struct span preview, const struct verb *verb) {
    const char *refusal;
    const enum err e = engine_resend_check(call_engine(c), c->now, c->queue, c->id, send,
                                           verb == &editing, &refusal);
    if (refusal)
        reply_problem(&c->reply, 409, "cannot be sent", "%s", refusal);
    else if (e == ERR_QUEUE_FULL)
        refuse_for_room(c, send);
    else if (e != OK)
        refuse(c, e, verb);
    else if (is_dry_run)
        reply_dry_run(c, send, preview);
    return e == OK && !is_dry_run;
}

/* -- replay, discard, undiscard -------------------------------------------------------------- */

/* A job carries the topic, so this starts one for the letter. */
static void replay_to_topic(struct call *c, const struct replay_body *b, const struct act *act) {
    struct engine *engine = call_engine(c);
    char filter[32];
    (void)snprintf(filter, sizeof filter, "id:%" PRIu64, c->id);
    const struct job_new job = {.kind = JOB_REDRIVE,
                                .queue = c->queue,
                                .filter = span_str(filter),
                                .act = *act,
                                .topic = b->topic,
                                .stop_if_ppm = STOP_NEVER,
                                .without_evidence = true,
                                .force = b->force,
                                .clear_deaths = b->clear_deaths};
    uint32_t number;
    struct job_view j;
    enum err e = engine_recall_letter(engine, c->now, c->queue, c->id, b->force, act);
    if (e == OK)
        e = engine_job_start(engine, c->now, &job, &number);
    if (e == OK)
        e = engine_job(engine, c->now, number, &j);
    if (e != OK) {
        reply_error(&c->reply, e);
    } else if (j.counts.selected == 0) {
        refuse(c, ERR_WRONG_STATE, &replaying);
    } else if (j.counts.skipped[SKIP_OTHER_JOB] > 0) {
        reply_problem(&c->reply, 409, "cannot be sent",
                      "another job holds the letter; resume or cancel that job");
    } else {
        call_show(c, c->id);
        reply_header(&c->reply, "Location", "/redrives/%" PRIu32, number);
    }
}

void handle_replay(struct call *c) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct replay_body b;
    struct act act;
    replay_body_read(&b, json, &c->api->errors);
    if (call_is_valid(c) && call_require_resend(c, b.topic) && call_actor(c, &act.actor) &&
        check_send(c, &(struct edit){.topic = b.topic, .force = b.force}, b.is_dry_run,
                   (struct span){0}, &replaying)) {
        act.reason = b.reason;
        if (b.topic.n > 0)
            replay_to_topic(c, &b, &act);
        else
            reply_to(c,
                     engine_replay(call_engine(c), c->now, c->queue, c->id, b.force, b.clear_deaths,
                                   &act),
                     &replaying);
    }
}

void handle_discard(struct call *c) {
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct discard_body b;
    struct act act;
    discard_body_read(&b, json, &c->api->errors);
    if (call_is_valid(c) && call_actor(c, &act.actor)) {
        act.reason = b.reason;
        enum err e = engine_discard(call_engine(c), c->now, c->queue, c->id, b.why, &act);
        reply_to(c, e, &discarding);
    }
}

void handle_undiscard(struct call *c) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct act act = {.reason = reason_body_read(json, &c->api->errors)};
    if (call_is_valid(c) && call_actor(c, &act.actor)) {
        enum err e = engine_undiscard(call_engine(c), c->now, c->queue, c->id, &act);
        reply_to(c, e, &undiscarding);
    }
}

/* -- what waits ------------------------------------------------------------------------------ */

bool call_cancel(struct call *c) {
    static const char *const names[] = {"why", "reason", NULL};
    struct span values[2];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    enum discard_reason why = values[0].p != NULL ? why_read(values[0], errors) : DISCARD_OBSOLETE;
    struct act act = {.reason = parameter_text(values[1], "reason", LIMIT_AUDIT_REASON, errors)};
    if (!call_is_valid(c) || !call_actor(c, &act.actor))
        return false;
    const enum err e = engine_cancel(call_engine(c), c->now, c->queue, c->id, why, &act);
    if (e != OK)
        refuse(c, e, &cancelling);
    return e == OK;
}

void handle_cancel(struct call *c) {
    if (call_cancel(c))
        call_show(c, c->id);
}

void handle_hurry(struct call *c) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct act act = {.reason = reason_body_read(json, &c->api->errors)};
    if (call_is_valid(c) && call_actor(c, &act.actor))
        reply_to(c, engine_hurry(call_engine(c), c->now, c->queue, c->id, &act), &hurrying);
}

/* -- edit ------------------------------------------------------------------------------------ */

static void edit(struct call *c, const struct edit_body *b, struct span preview) {
    struct act act = {.reason = b->reason};
    if (!call_require_resend(c, b->edit.topic) || !call_actor(c, &act.actor) ||
        !check_send(c, &b->edit, b->is_dry_run, preview, &editing))
        return;
    uint64_t id;
    enum err e = engine_edit(call_engine(c), c->now, c->queue, c->id, &b->edit, &act, &id);
    if (e != OK) {
        refuse(c, e, &editing);
        return;
    }
    call_show(c, id);
    c->reply.status = 201;
}

static void refuse_content(struct call *c, const struct edit_body *b, enum err e,
                           const struct edited_content *content) {
    if (e == ERR_TOO_LARGE && b->patch.n == 0) {
        reply_error(&c->reply, e);
        return;
    }
    field_error_add(&c->api->errors, "", content->field,
                    e == ERR_TOO_LARGE ? "too_long" : "not_allowed", "%s%s",
                    b->patch.n > 0 ? "cannot be applied: " : "", content->error);
    reply_fields(&c->reply, &c->api->errors);
}

static void send_content(struct call *c, struct edit_body *b, const struct message_view *letter,
                         const struct edited_content *content) {
    const bool is_derived = b->patch.n > 0 || b->is_decoded;
    b->edit.has_headers |= b->patch.n > 0;
    b->edit.headers = buf_span(&content->headers);
    b->edit.payload = buf_span(&content->payload);
    if (is_derived) /* a null payload stays null, and a truncated one stays incomplete */
        b->edit.has_payload = !span_equal(b->edit.payload, letter->payload);
    struct buf preview = {.max = SIZE_MAX};
    if (b->is_dry_run && is_derived && letter->payload.n <= LIMIT_PAYLOAD_ESCAPED) {
        struct json_writer w;
        json_writer_init(&w, &preview);
        json_begin(&w, '{');
        view_before_and_after(call_engine(c), letter, content, &w);
        buf_consume(&preview, 1); /* the members join those of the check */
    }
    edit(c, b, buf_span(&preview));
    buf_release(&preview);
}

static void edit_letter(struct call *c, struct edit_body *b) {
    struct message_view m;
    enum err e = engine_message_in_parts(call_engine(c), c->queue, c->id, &m, NULL);
    if (e == OK) /* with its whole payload, from whichever queue stores it */
        e = engine_letter(call_engine(c), c->id, &m);
    if (e == OK && !m.is_letter && !is_resendable(&m, b->edit.force))
        e = ERR_WRONG_STATE;
    if (e != OK) {
        refuse(c, e, &editing);
        return;
    }
    const struct content_edit change = {.patch = b->patch,
                                        .has_headers = b->edit.has_headers,
                                        .has_payload = b->edit.has_payload,
                                        .is_decoded = b->is_decoded,
                                        .headers = b->edit.headers,
                                        .payload = b->edit.payload};
    struct edited_content content;
    edited_content_init(&content, &m, c->service->limits.payload_bytes_most);
    e = engine_edit_content(call_engine(c), &m, &change, &content);
    if (e == OK)
        send_content(c, b, &m, &content);
    else
        refuse_content(c, b, e, &content);
    edited_content_release(&content);
}

void handle_edit(struct call *c) {
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct edit_body b;
    edit_body_init(&b);
    size_t payload_bytes_max = c->service->limits.payload_bytes_most;
    if (call_body_is_good(c, edit_body_read(&b, json, payload_bytes_max, &c->api->errors)))
        edit_letter(c, &b);
    edit_body_release(&b);
}
