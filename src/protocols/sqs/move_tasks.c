/* Message move tasks: redrives that leave their queue (engine/letters.h), in Amazon's words. Nothing is kept here: the
 * job knows how far it is, and goes on after a restart. */
#include "engine/letters.h"
#include "engine/masking.h"
#include "engine/prefetch.h"
#include "protocols/sqs/access.h"
#include "protocols/sqs/handle.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/profile.h"

#include <stdio.h>

enum { RATE_MOST = 500, RESULTS_MOST = 10 };

/* A letter whose edited copy was sent is nobody's to send again: it stays. */
#define WHAT_MOVES "edited:no"

/* -- queues by their ARN ------------------------------------------------------------------------- */

/* Resolves and authorizes the queue of an ARN. False: the call failed. */
static bool find_queue(struct call *c, const char *name, struct span arn, enum action action,
                       struct queue_view *ret) {
    struct span queue;
    if (!queue_of_arn(arn, &queue)) {
        call_fail(c, FAULT_INVALID_PARAMETER,
                  "You must use this format to specify the %s: arn:<partition>:<service>:"
                  "<region>:<account-id>:<resource-id>",
                  name);
        return false;
    }
    if (!access_require(c, action, queue))
        return false;
    if (engine_queue_brief(c->service->engine, queue, ret) == OK && ret->deleted_at == 0)
        return true;
    call_fail(c, FAULT_RESOURCE_NOT_FOUND,
              "The resource that you specified for the %s parameter doesn't exist.", name);
    return false;
}

static void answer_arn(struct call *c, const char *name, struct span queue) {
    buf_clear(&c->sqs->texts);
    put_arn(c, queue, &c->sqs->texts);
    answer_text(&c->out, name, buf_span(&c->sqs->texts));
}

/* -- a job as a task ------------------------------------------------------------------------------- */

enum status { RUNNING, COMPLETED, CANCELLED, FAILED };

static bool is_task(const struct job_view *j, struct span source) {
    return span_equal(j->queue, source) && (j->home || j->to.n > 0);
}

/* Moved is moved: whether the messages are processed well is not the task's business, though it is the job's. */
static enum status status_of(const struct job_view *j) {
    if (j->stop_reason.n > 0)
        return FAILED;
    if (j->state == JOB_CANCELLED)
        return CANCELLED;
    if (j->is_selecting || j->counts.remaining > 0)
        return RUNNING;
    const uint64_t *skipped = j->counts.skipped;
    return skipped[SKIP_HOMELESS] + skipped[SKIP_NO_ORIGIN] > 0 ? FAILED : COMPLETED;
}

/* A uuid made of its number and time. */
static void task_id(const struct job_view *j, char ret[static UUID_TEXT]) {
    message_id_write(j->created_at, j->number, ret);
}

static void answer_handle(struct call *c, const struct job_view *j) {
    char id[UUID_TEXT];
    struct buf text;
    struct json_writer w;
    task_id(j, id);
    buf_init(&text, SIZE_MAX);
    buf_clear(&c->sqs->texts);
    put_arn(c, j->queue, &c->sqs->texts);
    json_writer_init(&w, &text);
    json_begin(&w, '{');
    json_name(&w, "taskId");
    json_put_str(&w, id);
    json_name(&w, "sourceArn");
    json_put_string(&w, buf_span(&c->sqs->texts));
    json_end(&w, '}');
    answer_base64(&c->out, "TaskHandle", buf_span(&text));
    buf_release(&text);
}

struct search {
    struct call *call;
    struct span source;
    struct span id; /* of the one that is looked for; empty: each is shown */
    bool is_stopped;
    uint32_t number; /* of the one that was found, 0 = none */
    size_t count, most;
    int64_t earlier_job; /* see struct profile */
};

static bool find_by_state(void *ctx, const struct job_view *j) {
    struct search *s = ctx;
    if (is_task(j, s->source) &&
        (s->is_stopped ? j->state == JOB_STOPPED : status_of(j) == RUNNING))
        s->number = j->number;
    return s->number == 0;
}

/* The number of one that has stopped, or is running; 0 = none. */
static uint32_t find_task(struct call *c, struct span source, bool is_stopped) {
    struct search s = {.source = source, .is_stopped = is_stopped};
    engine_jobs(c->service->engine, c->now, JOB_REDRIVE, 0, find_by_state, &s);
    return s.number;
}

/* -- StartMessageMoveTask -------------------------------------------------------------------------- */

/* The queues whose dead letters come to one. */
struct sources {
    const struct call *call;
    bool has_some, has_closed; /* closed: who asks may not write there */
};

static bool add_source(void *ctx, const struct queue_view *q) {
    struct sources *s = ctx;
    s->has_some |= q->deleted_at == 0;
    s->has_closed |= !access_allows(s->call, ACTION_ROUTE_TO, q->name);
    return true;
}

static bool read_rate(struct call *c, int64_t *ret) {
    return member_number(c, c->in, "MaxNumberOfMessagesPerSecond", INT64_MIN, INT64_MAX, 0, "",
                         ret) &&
           ((*ret >= 1 && *ret <= RATE_MOST) ||
            member(c->in, "MaxNumberOfMessagesPerSecond") == NULL ||
            call_fail(c, FAULT_INVALID_PARAMETER,
                      "Value for parameter MaxNumberOfMessagesPerSecond is invalid. Reason: You "
                      "must enter a number that's between 1 and 500."));
}

static bool check_destination(struct call *c, struct span arn, const struct queue_view *source,
                              struct queue_view *ret) {
    if (!find_queue(c, "DestinationArn", arn, ACTION_ROUTE_TO, ret))
        return false;
    if (span_equal(ret->name, source->name))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Source queue arn and destination queue arn cannot be the same.");
    if (queue_is_fifo(ret) != queue_is_fifo(source))
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "The source queue and destination queue must be of the same queue type.");
    return true;
}

static bool check(struct call *c, struct job_new *job) {
    struct span source_arn, arn;
    struct queue_view source, destination;
    int64_t rate;
    if (!member_needed(c, c->in, "SourceArn", &source_arn) ||
        !member_string(c, c->in, "DestinationArn", &arn) || !read_rate(c, &rate) ||
        !find_queue(c, "SourceArn", source_arn, c->operation->action, &source))
        return false;
    struct sources sources = {.call = c};
    const struct queue_range range = {.target = source.name};
    engine_queues_in(c->service->engine, &range, add_source, &sources);
    if (!sources.has_some)
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Source queue must be configured as a Dead Letter Queue.");
    if (arn.n == 0 && sources.has_closed)
        return call_fail(c, FAULT_ACCESS_DENIED, NULL);
    if (arn.n > 0 && !check_destination(c, arn, &source, &destination))
        return false;
    job->queue = source.name;
    job->to = arn.n > 0 ? destination.name : span_of(NULL, 0);
    job->home = arn.n == 0;
    if (!engine_mask_is_kept(c->service->engine, job->queue, job->to) &&
        !access_require(c, ACTION_CONSUME, job->queue))
        return false;
    job->rate_milli = (uint64_t)rate * 1000;
    return find_task(c, source.name, false) == 0 ||
           call_fail(c, FAULT_INVALID_PARAMETER,
                     "There is already a task running. Only one active task is allowed for a "
                     "source queue arn at a given time.");
}

/* Without a destination each letter returns to its first queue, which need not be a current source: it may have had
 * another policy, or have reached this queue through an exchange or another dead-letter queue. Checks a bounded number
 * of messages a step, including those in flight, and limits the job to letters that existed at the first step. False:
 * the call failed, or comes again. */
static bool authorize_origins(struct call *c, struct job_new *job) {
    struct engine *e = c->service->engine;
    struct progress *p = c->progress;
    if (p->origins.passed == 0)
        p->fence = engine_fence(e);
    job->has_fence = true;
    job->fence = p->fence;
    p->origins.state = -1;
    for (struct time_budget budget = engine_budget(e); budget_take(&budget, COST_READ);) {
        struct message_view m;
        uint64_t id;
        size_t n = 0;
        p->origins.limit = 1;
        const struct list before = p->origins;
        if (!engine_list_some(e, job->queue, &p->origins, &id, &n))
            break;
        if (n == 0)
            return true;
        if (!engine_prefetch(e, &id, 1, PREFETCH_VIEW)) {
            p->origins = before;
            break;
        }
        if (!call_check(c, engine_message_in_parts(e, job->queue, id, &m, NULL)))
            return false;
        uint8_t name[LIMIT_QUEUE_NAME];
        if (m.state != STATE_SUCCEEDED && m.origin.n > 0 &&
            !access_require(c, ACTION_ROUTE_TO,
                            engine_default_destination(e, job->queue, id, true, name)))
            return false;
    }
    c->comes_again = true;
    return false;
}

/* What failed keeps its letters for whoever goes on with it: that is the new one. */
static void end_failed(struct call *c, struct span source) {
    const struct job_change change = {.has_state = true, .state = JOB_CANCELLED};
    const struct act act = call_act(c);
    uint32_t number;
    while ((number = find_task(c, source, true)) != 0 &&
           engine_job_change(c->service->engine, c->now, number, &change, &act) == OK) {}
}

void start_message_move_task(struct call *c) {
    struct job_new job = {.kind = JOB_REDRIVE,
                          .filter = span_str(WHAT_MOVES),
                          .stop_if_ppm = STOP_NEVER,
                          .force = true,
                          .with_plain = true,
                          .only_in_use = true,
                          .act = call_act(c)};
    struct job_view view;
    uint32_t number;
    if (!check(c, &job) || (job.home && access_is_restricted(c) && !authorize_origins(c, &job)))
        return;
    end_failed(c, job.queue);
    if (call_check(c, engine_job_start(c->service->engine, c->now, &job, &number)) &&
        call_check(c, engine_job(c->service->engine, c->now, number, &view)))
        answer_handle(c, &view);
}

/* -- ListMessageMoveTasks -------------------------------------------------------------------------- */

static void answer_failure(struct call *c, const struct job_view *j) {
    struct queue_view to;
    bool is_gone = j->counts.skipped[SKIP_HOMELESS] > 0 ||
                   (j->to.n > 0 && (engine_queue_brief(c->service->engine, j->to, &to) != OK ||
                                    to.deleted_at != 0));
    answer_text(&c->out, "FailureReason",
                is_gone ? span_str("AWS.SimpleQueueService.NonExistentQueue")
                : j->counts.skipped[SKIP_NO_ORIGIN] > 0 ? span_str("CouldNotDetermineMessageSource")
                                                        : j->stop_reason);
}

static bool answer_task(void *ctx, const struct job_view *j) {
    static const char *const names[] = {[RUNNING] = "RUNNING",
                                        [COMPLETED] = "COMPLETED",
                                        [CANCELLED] = "CANCELLED",
                                        [FAILED] = "FAILED"};
    struct search *s = ctx;
    struct call *c = s->call;
    enum status status = status_of(j);
    if (j->number <= s->earlier_job || j->created_at < c->queue.created_at)
        return false; /* the rest belongs to deleted queues of this name */
    if (!is_task(j, s->source))
        return true;
    answer_item(&c->out);
    if (status == RUNNING)
        answer_handle(c, j);
    answer_str(&c->out, "Status", names[status]);
    answer_arn(c, "SourceArn", j->queue);
    if (j->to.n > 0)
        answer_arn(c, "DestinationArn", j->to);
    if (j->rate_milli > 0)
        answer_number(&c->out, "MaxNumberOfMessagesPerSecond",
                      (int64_t)(j->rate_milli < 1000 ? 1 : j->rate_milli / 1000));
    answer_number(&c->out, "ApproximateNumberOfMessagesMoved", (int64_t)j->sent);
    answer_number(&c->out, "ApproximateNumberOfMessagesToMove", (int64_t)j->counts.selected);
    if (status == FAILED)
        answer_failure(c, j);
    answer_number(&c->out, "StartedTimestamp", j->created_at);
    answer_close(&c->out);
    return ++s->count < s->most;
}

void list_message_move_tasks(struct call *c) {
    struct span arn;
    int64_t most;
    if (!member_needed(c, c->in, "SourceArn", &arn) ||
        !member_number(c, c->in, "MaxResults", 1, RESULTS_MOST, 1,
                       "MaxResults must be an integer between 1 and 10.", &most) ||
        !find_queue(c, "SourceArn", arn, c->operation->action, &c->queue))
        return;
    struct profile p;
    c->queue_name = c->queue.name;
    profile_of(c, &p);
    struct search s = {
        .call = c, .source = c->queue_name, .most = (size_t)most, .earlier_job = p.earlier_job};
    profile_release(&p);
    answer_list(&c->out, "Results", "ListMessageMoveTasksResultEntry");
    engine_jobs(c->service->engine, c->now, JOB_REDRIVE, 0, answer_task, &s);
    answer_close(&c->out);
}

/* -- CancelMessageMoveTask ------------------------------------------------------------------------- */

static bool find_by_id(void *ctx, const struct job_view *j) {
    struct search *s = ctx;
    char id[UUID_TEXT];
    task_id(j, id);
    if (is_task(j, s->source) && span_equal_str(s->id, id))
        s->number = j->number;
    return s->number == 0;
}

static bool cancel(struct call *c, struct span id, struct span arn) {
    struct engine *e = c->service->engine;
    struct queue_view source;
    struct job_view view;
    if (!find_queue(c, "SourceArn", arn, c->operation->action, &source))
        return false;
    struct search s = {.source = source.name, .id = id};
    engine_jobs(e, c->now, JOB_REDRIVE, 0, find_by_id, &s);
    if (s.number == 0 || engine_job(e, c->now, s.number, &view) != OK)
        return call_fail(c, FAULT_RESOURCE_NOT_FOUND, "Task does not exist.");
    if (status_of(&view) != RUNNING)
        return call_fail(c, FAULT_INVALID_PARAMETER, "Only active tasks can be cancelled.");
    const struct job_change change = {.has_state = true, .state = JOB_CANCELLED};
    const struct act act = call_act(c);
    if (!call_check(c, engine_job_change(e, c->now, s.number, &change, &act)))
        return false;
    answer_number(&c->out, "ApproximateNumberOfMessagesMoved", (int64_t)view.sent);
    return true;
}

void cancel_message_move_task(struct call *c) {
    struct span handle;
    if (!member_needed(c, c->in, "TaskHandle", &handle))
        return;
    struct buf text;
    struct json_error error;
    buf_init(&text, SIZE_MAX);
    struct json *json =
        base64_decode(handle, &text) == OK ? json_parse(buf_span(&text), &error) : NULL;
    const struct json *id = member(json, "taskId"), *arn = member(json, "sourceArn");
    if (json_is(id, JSON_STRING) && json_is(arn, JSON_STRING))
        (void)cancel(c, json_string(id), json_string(arn));
    else
        call_fail(c, FAULT_INVALID_PARAMETER, "Value for parameter TaskHandle is invalid.");
    json_free(json);
    buf_release(&text);
}
