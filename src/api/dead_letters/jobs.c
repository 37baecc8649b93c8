/* Jobs over many dead letters: redrives, discards and purges. */
#include "api/access.h"
#include "api/dead_letters/job_plan.h"
#include "api/dead_letters/job_view.h"
#include "api/dead_letters/redrive_access.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/sources/sources.h"
#include "api/view.h"
#include "engine/prefetch.h"
#include "engine/sources.h"

#include <assert.h>
#include <inttypes.h>

/* -- making one ------------------------------------------------------------------------------ */

static bool is_redrive(enum job_kind kind) {
    return kind == JOB_REDRIVE;
}

/* Filters and patches quote payload values, so they require ACTION_READ. */
static void put_job(const struct call *c, struct job_view j, enum job_shown shown,
                    struct json_writer *w) {
    if (!call_permits(c, ACTION_READ, j.queue))
        j.filter = j.patch = (struct span){0};
    json_begin(w, '{');
    view_job(&j, shown, w);
    json_end(w, '}');
}

static bool skip_rest(void *ctx, const struct job_view *job) {
    (void)ctx, (void)job;
    return false;
}

/* True if the call has to wait for the masks of the job's filter. */
static bool awaits_prefetch(struct call *c, uint32_t number) {
    const uint64_t misses = engine_prefetch_misses(call_engine(c));
    engine_jobs(call_engine(c), c->now, 0, number + 1, skip_rest, NULL);
    c->comes_again = engine_prefetch_misses(call_engine(c)) != misses;
    return c->comes_again;
}

static void reply_job(struct call *c, uint32_t number) {
    struct job_view j;
    enum err e = engine_job(call_engine(c), c->now, number, &j);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    assert(job_counts_hold(&j.counts));
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    put_job(c, j, SHOWN_WHOLE, &w);
}

/* True when there is a queue of that name, or none is named; false when the reply is set. */
static bool check_queue(struct call *c, struct span name) {
    struct queue_view q;
    if (name.n == 0 || engine_queue(call_engine(c), name, &q) == OK)
        return true;
    struct problem p = problem_of(ERR_NO_QUEUE);
    reply_problem(&c->reply, p.status, p.title, "there is no queue named %.*s", (int)name.n,
                  (const char *)name.p);
    return false;
}

static void start(struct call *c, const struct job_new *job) {
    c->comes_again = !engine_prefetch_masks(call_engine(c), job->queue);
    if (c->comes_again)
        return;
    uint32_t number;
    enum err e = job->is_return ? source_return_start(c, job, &number)
                                : engine_job_start(call_engine(c), c->now, job, &number);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    reply_job(c, number);
    c->reply.status = 202;
    reply_header(&c->reply, "Location", "/%s/%" PRIu32,
                 is_redrive(job->kind) ? "redrives" : "discards", number);
}

/* -- the requests that make one -------------------------------------------------------------- */

/* A repeated request answers with the job that the first one made, whatever its body holds. */
static bool reply_known(struct call *c, struct job_new *job) {
    struct span key = c->request->headers[HEADER_IDEMPOTENCY_KEY];
    uint32_t number;
    job->idempotency_key = key;
    if (engine_job_find(call_engine(c), c->now, job->kind, key, &number) != OK)
        return false;
    if (awaits_prefetch(c, number))
        return true;
    if (call_sees_job(c, number))
        reply_job(c, number);
    else
        reply_problem(&c->reply, 409, "idempotency key in use",
                      "a job on another queue has this key");
    return true;
}

static bool has_good_key(struct call *c) {
    struct span key = c->request->headers[HEADER_IDEMPOTENCY_KEY];
    if (key.p != NULL && (key.n == 0 || key.n > LIMIT_IDEMPOTENCY_KEY))
        field_error_add(&c->api->errors, "", "Idempotency-Key",
                        key.n == 0 ? "out_of_range" : "too_long", "must be 1 to %d bytes",
                        LIMIT_IDEMPOTENCY_KEY);
    return call_is_valid(c);
}

/* Letters that were sent to such a queue would stop being dead letters without ever being delivered. */
static bool check_delivers(struct call *c, struct span queue) {
    struct queue_view q;
    if (queue.n == 0 || engine_queue_brief(call_engine(c), queue, &q) != OK ||
        !(q.effective->archive.is_set || q.effective->pubsub.is_detached))
        return true;
    reply_problem(&c->reply, 409, "cannot be sent", "%.*s is %s, which delivers no messages",
                  (int)queue.n, (const char *)queue.p,
                  q.effective->archive.is_set ? "an archive" : "a detached subscription");
    return false;
}

static void plan_or_start(struct call *c, struct job_body *b) {
    if (!has_good_key(c) || !call_require_job(c, &b->job) || !call_actor(c, &b->job.act.actor) ||
        (b->job.is_return && !source_require_return(c, b->job.queue)) ||
        !check_queue(c, b->job.queue) || !check_queue(c, b->job.to) ||
        !check_delivers(c, b->job.to))
        return;
    if (b->is_dry_run)
        job_plan_reply(c, b);
    else if (!reply_known(c, &b->job))
        start(c, &b->job);
}

static void finish_new(struct call *c, struct job_body *b) {
    plan_or_start(c, b);
    job_body_release(b);
}

/* By the queue that gets the letters. */
static bool is_adaptive_by_default(struct call *c, const struct job_new *job) {
    struct queue_view q;
    const struct span queue = job->to.n > 0 ? job->to : job->queue;
    return !job->is_return && engine_queue_brief(c->service->engine, queue, &q) == OK &&
           q.effective->protects;
}

static void check_observation(struct call *c, const struct job_new *job) {
    struct source_view source;
    if (job->observe_seconds > 0 &&
        (job->to.n > 0 || !engine_source(c->service->engine, job->queue, &source)))
        field_error_add(&c->api->errors, "", "observe_seconds", "conflict",
                        "applies only to letters that a source sends back to its broker");
}

static void handle_new(struct call *c, enum job_kind kind) {
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct job_body b;
    job_body_init(&b);
    switch (kind) {
    case JOB_REDRIVE:
        redrive_body_read(&b, json, c->now, &c->api->errors);
        if (c->api->errors.count == 0 && !json_is(json_get(json, "adaptive"), JSON_BOOL))
            b.job.is_adaptive = is_adaptive_by_default(c, &b.job);
        if (c->api->errors.count == 0 && call_permits(c, ACTION_MONITOR, b.job.queue))
            check_observation(c, &b.job);
        break;
    case JOB_DISCARD:
        discards_body_read(&b, json, c->now, &c->api->errors);
        break;
    case JOB_PURGE:
        purge_body_read(&b, c->queue, json, &c->api->errors);
        break;
    case JOB_CANCEL:
        cancels_body_read(&b, c->queue, json, c->now, &c->api->errors);
        break;
    }
    finish_new(c, &b);
}

void handle_source_return(struct call *c) {
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct job_body b;
    job_body_init(&b);
    return_body_read(&b, c->queue, json, c->now, &c->api->errors);
    finish_new(c, &b);
}

void handle_redrive(struct call *c) {
    handle_new(c, JOB_REDRIVE);
}

void handle_discards_post(struct call *c) {
    handle_new(c, JOB_DISCARD);
}

void handle_purge(struct call *c) {
    handle_new(c, JOB_PURGE);
}

void handle_cancels(struct call *c) {
    handle_new(c, JOB_CANCEL);
}

/* -- reading --------------------------------------------------------------------------------- */

struct job_page {
    const struct call *call;
    struct json_writer w;
    bool is_redrives; /* else what is no redrive: discards, purges, cancels */
    int state;        /* enum job_state; 0 = any */
    uint64_t count, limit;
};

static bool put_listed(void *ctx, const struct job_view *j) {
    struct job_page *page = ctx;
    if (is_redrive(j->kind) != page->is_redrives || (page->state && (int)j->state != page->state) ||
        !call_permits(page->call, ACTION_MONITOR, j->queue))
        return true;
    put_job(page->call, *j, SHOWN_LISTED, &page->w);
    return ++page->count < page->limit && page->w.out->n < LIMIT_REPLY;
}

static int read_state(struct span value, struct field_errors *errors) {
    const char *names[JOB_WAITING + 1] = {NULL};
    for (int state = 1; state <= JOB_WAITING; state++)
        names[state - 1] = job_state_name((enum job_state)state);
    return value.p != NULL ? parameter_choice(value, "state", names, errors) + 1 : 0;
}

static void list(struct call *c, bool is_redrives) {
    static const char *const names[] = {"limit", "before", "state", NULL};
    struct span values[3];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct job_page page = {.call = c,
                            .is_redrives = is_redrives,
                            .limit =
                                parameter_number(values[0], "limit", 1, LIMIT_BATCH, 100, errors)};
    page.state = read_state(values[2], errors);
    uint32_t before = (uint32_t)parameter_number(values[1], "before", 1, UINT32_MAX, 0, errors);
    if (!call_is_valid(c))
        return;

    struct json_writer *w = &page.w;
    json_writer_init(w, c->reply.body);
    json_begin(w, '{');
    json_name(w, is_redrives ? "redrives" : "discards");
    json_begin(w, '[');
    const uint64_t misses = engine_prefetch_misses(call_engine(c));
    engine_jobs(call_engine(c), c->now, is_redrives ? JOB_REDRIVE : 0, before, put_listed, &page);
    c->comes_again = engine_prefetch_misses(call_engine(c)) != misses;
    json_end(w, ']');
    view_number(w, "count", page.count);
    json_end(w, '}');
}

void handle_redrives(struct call *c) {
    list(c, true);
}

void handle_discards(struct call *c) {
    list(c, false);
}

struct sought {
    uint32_t number;
    bool is_redrive, is_found;
    enum job_state state;
};

static bool is_sought(void *ctx, const struct job_view *j) {
    struct sought *s = ctx;
    s->is_found = j->number == s->number && is_redrive(j->kind) == s->is_redrive;
    s->state = j->state;
    return false;
}

/* The job of the path, when it is of the kind that the path says; else the reply is set. */
static bool find(struct call *c, bool is_redrive_wanted, struct sought *ret) {
    *ret = (struct sought){.number = (uint32_t)c->id, .is_redrive = is_redrive_wanted};
    /* Not engine_job, which would count what is new since. */
    if (awaits_prefetch(c, ret->number))
        return false;
    engine_jobs(call_engine(c), c->now, 0, ret->number + 1, is_sought, ret);
    ret->is_found = ret->is_found && call_sees_job(c, ret->number);
    if (!ret->is_found)
        reply_error(&c->reply, ERR_NO_JOB);
    return ret->is_found;
}

static void read_one(struct call *c, bool is_redrive_wanted) {
    struct sought s;
    if (!find(c, is_redrive_wanted, &s))
        return;
    const uint64_t misses = engine_prefetch_misses(call_engine(c));
    reply_job(c, s.number); /* its count of new letters may have to read them */
    c->comes_again = engine_prefetch_misses(call_engine(c)) != misses;
}

void handle_redrive_read(struct call *c) {
    read_one(c, true);
}

void handle_discards_read(struct call *c) {
    read_one(c, false);
}

/* -- changing -------------------------------------------------------------------------------- */

static void change(struct call *c, const struct sought *s, const struct job_change *change,
                   const struct act *act) {
    struct job_view j;
    if (change->has_state && change->state == JOB_RUNNING && call_queues(c).n > 0 &&
        engine_job(call_engine(c), c->now, s->number, &j) == OK &&
        !call_require_if_named(c, ACTION_ROUTE_TO, j.to))
        return;
    c->comes_again = change->has_state && change->state == JOB_CANCELLED &&
                     engine_job(call_engine(c), c->now, s->number, &j) == OK &&
                     !engine_prefetch_unsent(call_engine(c), j.queue);
    if (c->comes_again)
        return;
    enum err e = engine_job_change(call_engine(c), c->now, s->number, change, act);
    if (e == OK)
        reply_job(c, s->number);
    else if (e == ERR_WRONG_STATE)
        reply_problem(&c->reply, problem_of(e).status, "job ended",
                      "job %" PRIu32 " is %s: a finished job cannot be changed; create a new one",
                      s->number, job_state_name(s->state));
    else
        reply_error(&c->reply, e);
}

static void handle_change(struct call *c, bool is_redrive_wanted) {
    struct sought s;
    const struct json *json;
    if (!find(c, is_redrive_wanted, &s) || !call_body(c, true, &json))
        return;
    struct job_change wanted;
    struct act act = {.actor = {NULL, 0}};
    job_change_read(&wanted, &act.reason, s.is_redrive, json, &c->api->errors);
    if (call_is_valid(c) && call_actor(c, &act.actor))
        change(c, &s, &wanted, &act);
}

void handle_redrive_change(struct call *c) {
    handle_change(c, true);
}

void handle_discards_change(struct call *c) {
    handle_change(c, false);
}
