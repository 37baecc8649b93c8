/* An acknowledgement alone does not show that a handler has completed (src/cli/README.md#nixie-try). */
#include "base/json_member.h"
#include "cli/shared/search.h"
#include "cli/text.h"
#include "cli/try/try.h"
#include "model/content/mask.h"
#include "model/dialect/text.h"
#include "model/dialect/workflow.h"

#include <inttypes.h>

enum { ERROR_BYTES_MAX = 200 };

/* What is known of the worker as a whole. */
struct evidence {
    struct try_sample *sample;
    const struct follow_ups *follow_ups;
    bool is_celery, has_auto_acks, has_lost_message, has_crashed;
};

static bool has_same(const struct json *a, const struct json *b, const char *member) {
    return span_equal(reply_text(a, member), reply_text(b, member));
}

/* Visits the messages of a queue, or of all queues. */
static int visit_messages(struct try_server *t, const char *queue, unsigned states,
                          bool (*visit)(void *ctx, const struct json *message), void *ctx) {
    struct subject all;
    struct search search = {.subject = &all, .states = states, .visit = visit, .ctx = ctx};
    int code = subject_set(&all, &t->cli, queue, "");
    if (code < 0)
        code = search_run(&search, &t->remote);
    subject_release(&all);
    return code;
}

/* -- Celery's events ------------------------------------------------------------------------- */

static bool is_celery_task(const struct json *letter) {
    struct buf headers = {.max = SIZE_MAX};
    if (json_get(letter, "headers") != NULL)
        json_dump(json_get(letter, "headers"), &headers);
    const bool is_task =
        celery_kind_of(buf_span(&headers), reply_text(letter, "payload")) != CELERY_NONE;
    buf_release(&headers);
    return is_task;
}

/* Task protocol 1 has the id in the payload, where protocol 2 may have those of other tasks. */
static bool has_task_id(const struct json *letter, struct span id) {
    const struct span header = reply_text(json_get(letter, "headers"), "id");
    struct json *body = header.n > 0 ? NULL : json_parse_container(reply_text(letter, "payload"));
    const bool is_equal = span_equal(id, header.n > 0 ? header : reply_text(body, "id"));
    json_free(body);
    return is_equal;
}

static void note_event(struct try_sample *s, const struct json *event) {
    const struct span type = reply_text(event, "type"), id = reply_text(event, "uuid");
    const bool has_succeeded = span_equal_str(type, "task-succeeded");
    if (id.n == 0 || (!has_succeeded && !span_equal_str(type, "task-failed")))
        return;
    for (size_t i = 0; i < s->count; i++)
        if (s->letters[i].celery_state != TASK_FAILED && has_task_id(s->letters[i].exported, id))
            s->letters[i].celery_state = has_succeeded ? TASK_SUCCEEDED : TASK_FAILED;
}

/* A message has one event or an array of them. */
static bool note_events(void *evidence, const struct json *message) {
    struct evidence *e = evidence;
    struct json *events = json_parse_container(reply_text(message, "payload"));
    e->is_celery = true;
    note_event(e->sample, events);
    for (size_t i = 0; json_is(events, JSON_ARRAY) && i < json_count(events); i++)
        note_event(e->sample, json_at(events, i));
    json_free(events);
    return true;
}

static int read_events(struct try_server *t, struct evidence *e) {
    return visit_messages(t, t->events_queue, SEARCH_STATE(STATE_PENDING), note_events, e);
}

static bool awaits_event(const struct evidence *e, const struct try_letter *l) {
    return l->celery_state == TASK_UNKNOWN && (e->is_celery || is_celery_task(l->exported));
}

/* -- progress -------------------------------------------------------------------------------- */

static int read_job(struct remote *r, const struct try_letter *l, struct json **ret) {
    remote_begin(r);
    buf_printf(&r->path, "/redrives/%" PRId64, l->job);
    return remote_take(r, "GET", TRY_SERVER_NAME, ret);
}

static bool job_has(const struct json *job, const char *count) {
    return reply_number(job, count, 0) > 0;
}

/* A short delay may have ended, and the delivery limit then adds the event `expired`. */
static int read_postponement(struct remote *r, struct try_letter *l) {
    remote_begin_queue(r, l->queue_name);
    buf_printf(&r->path, "/messages/%" PRId64 "/attempts", reply_number(l->exported, "id", 0));
    remote_run(r, "GET", 0);
    const struct json *events = member_array(r->reply, "attempts");
    for (size_t i = 0; i < json_count(events); i++) {
        const struct span event = reply_text(json_at(events, i), "event");
        if (!span_equal_str(event, "expired"))
            l->is_postponed = span_equal_str(event, "released") &&
                              reply_text(json_at(events, i), "next_at").n > 0;
    }
    return r->status == 404 ? -1 : remote_check(r, TRY_SERVER_NAME);
}

int outcomes_poll(struct try_server *t, struct try_sample *s, size_t *ret_settled) {
    struct evidence e = {.sample = s};
    int code = read_events(t, &e);
    size_t settled = 0;
    for (size_t i = 0; code < 0 && i < s->count; i++) {
        struct try_letter *l = &s->letters[i];
        struct json *job = NULL;
        if (!l->is_settled && (code = read_job(&t->remote, l, &job)) < 0)
            l->is_settled = reply_text(job, "ended_at").n > 0 &&
                            !(job_has(job, "succeeded") && awaits_event(&e, l));
        json_free(job);
        if (!l->is_settled && code < 0 && (code = read_postponement(&t->remote, l)) < 0)
            l->is_settled = l->is_postponed;
        settled += l->is_settled;
    }
    *ret_settled = settled;
    return code;
}

/* -- follow-ups ------------------------------------------------------------------------------ */

struct follow_up_search {
    const struct try_server *server;
    struct try_sample *sample;
    struct follow_ups *found;
};

/* A job does not see a retry that is published after the acknowledgement. */
static void note_retry(struct try_sample *s, const struct json *message) {
    const bool may_return = reply_text(message, "expires_at").n > 0; /* from a delay queue */
    for (size_t i = 0; i < s->count; i++) {
        struct try_letter *l = &s->letters[i];
        l->has_copy |=
            (may_return || span_equal_str(reply_text(message, "queue"), l->queue_name)) &&
            has_same(message, l->exported, "payload") &&
            has_same(message, l->exported, "payload_base64");
    }
}

static void add_line(struct buf *lines, const struct json *message, bool has_failed) {
    buf_printf(lines, "%" PRId64 " in ", reply_number(message, "id", 0));
    text_escape(reply_text(message, "queue"), TEXT_ONE_LINE, lines);
    buf_add_str(lines, ": ");
    buf_add_span(lines, search_is_dead(message) ? span_str("dead") : reply_text(message, "status"));
    if (has_failed && reply_text(message, "last_error").n > 0) {
        buf_add_str(lines, ", after the error ");
        text_escape(span_cut_utf8(reply_text(message, "last_error"), ERROR_BYTES_MAX),
                    TEXT_ONE_LINE, lines);
    }
    buf_add_byte(lines, '\0');
}

/* Celery's events and control messages, which come with any worker. */
static bool is_from_framework(const struct try_server *t, const struct json *message) {
    const struct span queue = reply_text(message, "queue");
    return span_equal_str(queue, t->events_queue) || text_contains(queue, "celeryev.") ||
           text_contains(queue, ".pidbox");
}

/* A message of a job is a letter or its framework's retry, and counts for that letter. */
static bool note_follow_up(void *ctx, const struct json *message) {
    const struct follow_up_search *search = ctx;
    struct try_sample *s = search->sample;
    struct follow_ups *f = search->found;
    if (reply_number(message, "id", 0) <=
            reply_number(s->letters[s->count - 1].exported, "id", 0) ||
        is_from_framework(search->server, message))
        return true;
    note_retry(s, message);
    const struct span status = reply_text(message, "status");
    const bool has_succeeded = span_equal_str(status, "succeeded");
    const bool has_failed =
        !has_succeeded && (search_is_dead(message) || reply_text(message, "last_error").n > 0);
    if (f->count++ < FOLLOW_UP_LINES_MAX)
        add_line(&f->lines, message, has_failed);
    if (reply_number(message, "job", 0) == 0) {
        f->succeeded += has_succeeded;
        f->running += span_equal_str(status, "processing");
        f->failed += has_failed;
    }
    return true;
}

int follow_ups_read(struct try_server *t, struct try_sample *s, struct follow_ups *f) {
    buf_release(&f->lines);
    *f = (struct follow_ups){.lines.max = SIZE_MAX};
    return visit_messages(t, NULL, SEARCH_ALL_STATES, note_follow_up,
                          &(struct follow_up_search){t, s, f});
}

/* -- results --------------------------------------------------------------------------------- */

static bool counter_is_positive(struct span metrics, const char *line_start) {
    const size_t n = strlen(line_start);
    const uint8_t *line = memmem(metrics.p, metrics.n, line_start, n);
    return line != NULL && line + n < metrics.p + metrics.n && line[n] != '0';
}

static int read_counters(struct remote *r, struct evidence *e) {
    remote_begin(r);
    buf_add_str(&r->path, "/metrics");
    remote_run(r, "GET", 0);
    if (!remote_is_success(r))
        return remote_check(r, TRY_SERVER_NAME);
    e->has_auto_acks =
        counter_is_positive(buf_span(&r->received), "\nnixie_auto_acknowledged_total ");
    e->has_lost_message =
        counter_is_positive(buf_span(&r->received), "\nnixie_amqp_unroutable_total ");
    return -1;
}

/* The key of a cause is too strict: it changes with the reason of the death, and with every caller's frame. */
static bool fails_as_before(const struct try_letter *l, const struct json *letter,
                            const struct json *cause) {
    return has_same(cause, l->cause, "error_class") && has_same(cause, l->cause, "culprit") &&
           (has_same(cause, l->cause, "title") || has_same(letter, l->exported, "last_error") ||
            span_equal_str(reply_text(l->exported, "last_error"), MASK_PLACEHOLDER));
}

/* Sets the result if the letter, or the retry that replaced it, is a dead letter again. */
static int judge_failure(struct try_server *t, struct try_letter *l) {
    struct remote *r = &t->remote;
    struct json *page = NULL, *cause = NULL;
    remote_begin(r);
    buf_printf(&r->path, "/dead?payload=no&q=job:%" PRId64, l->job);
    int code = remote_take(r, "GET", TRY_SERVER_NAME, &page);
    const struct json *letters = member_array(page, "letters");
    if (json_count(letters) > 0 &&
        (code = try_server_read_cause(t, json_at(letters, 0), &cause)) < 0) {
        const struct span culprit = reply_text(cause, "culprit");
        l->result = fails_as_before(l, json_at(letters, 0), cause) ? TRY_FAILING_AS_BEFORE
                                                                   : TRY_FAILING_DIFFERENTLY;
        buf_add_span(&l->detail, reply_text(cause, "title"));
        if (culprit.n > 0)
            buf_printf(&l->detail, ", in %.*s", (int)culprit.n, (const char *)culprit.p);
    }
    json_free(cause);
    json_free(page);
    return code;
}

/* A job cannot verify a letter whose copy is in a queue without consumers. Here, no queue has its usual consumers. */
static bool is_completed(const struct json *job) {
    return job_has(job, "succeeded") ||
           (job_has(job, "unverified") && reply_text(job, "suspected_failure").n == 0);
}

/* Returns NULL if nothing contradicts the acknowledgement. */
static const char *doubt_about(const struct evidence *e, const struct try_letter *l,
                               const struct json *job) {
    if (l->celery_state == TASK_FAILED)
        return "the task failed, but Celery acknowledged it";
    if (!is_completed(job) || (l->has_copy && l->celery_state == TASK_UNKNOWN))
        return "the worker published it again";
    if (awaits_event(e, l))
        return "Celery acknowledged the task, but sent no task-succeeded event";
    if (laravel_is_job(reply_text(l->exported, "payload")))
        return "Laravel also acknowledges a job that has failed";
    if (e->follow_ups->failed > 0)
        return "a message that the worker created has failed";
    if (e->follow_ups->running > 0)
        return "the worker did not finish a message that it created";
    if (l->celery_state == TASK_SUCCEEDED)
        return NULL;
    if (e->has_auto_acks)
        return "the worker acknowledges messages automatically, before it processes them";
    if (e->has_lost_message)
        return "the worker published a message, perhaps this one, to a queue that it has not declared";
    return e->has_crashed ? "the worker acknowledged it, but then exited with an error" : NULL;
}

static void judge_message(const struct evidence *e, struct try_letter *l, const struct json *job,
                          const struct json *message) {
    const struct span status = reply_text(message, "status");
    const char *detail;
    if (span_equal_str(status, "succeeded")) {
        detail = doubt_about(e, l, job);
        l->result = detail == NULL ? TRY_FIXED : TRY_UNVERIFIED;
    } else {
        detail = !l->was_delivered                      ? "no worker took it"
                 : span_equal_str(status, "processing") ? "the worker did not finish it"
                                                        : "the worker returned it";
    }
    buf_add_str(&l->detail, detail != NULL ? detail : "");
}

static int judge_letter(struct try_server *t, const struct evidence *e, struct try_letter *l) {
    struct json *job = NULL;
    l->result = TRY_NO_OUTCOME;
    l->was_delivered = true;
    int code = read_postponement(&t->remote, l);
    if (code < 0 && l->is_postponed) {
        l->result = TRY_POSTPONED;
        return code;
    }
    if (code < 0)
        code = read_job(&t->remote, l, &job);
    if (code < 0 && job_has(job, "died_again"))
        code = judge_failure(t, l);
    if (code < 0 && l->result == TRY_NO_OUTCOME && (code = try_server_read_letter(t, l)) < 0) {
        l->was_delivered = reply_number(t->remote.reply, "deliveries", 0) >
                           reply_number(l->exported, "deliveries", 0);
        judge_message(e, l, job, t->remote.reply);
    }
    json_free(job);
    return code;
}

int outcomes_judge(struct try_server *t, struct try_sample *s, const struct follow_ups *f,
                   bool has_worker_crashed) {
    struct evidence e = {.sample = s, .follow_ups = f, .has_crashed = has_worker_crashed};
    int code = read_events(t, &e);
    if (code < 0)
        code = read_counters(&t->remote, &e);
    for (size_t i = 0; code < 0 && i < s->count; i++)
        code = judge_letter(t, &e, &s->letters[i]);
    return code;
}
