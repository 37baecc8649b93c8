#include "engine/letters.h"
#include "protocols/sqs/access.h"
#include "protocols/sqs/fifo.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/profile.h"
#include "protocols/sqs/tags.h"

/* -- CreateQueue, SetQueueAttributes ----------------------------------------------------------- */

static bool set_all(struct call *c, struct profile *p, const struct json *attributes) {
    for (size_t i = 0; i < json_count(attributes); i++) {
        const struct json *v = json_member_at(attributes, i);
        if (!profile_set(c, p, json_name_at(attributes, i), json_is(v, JSON_NULL) ? NULL : v))
            return false;
    }
    return fifo_check(c, p);
}

/* A queue that is there already is as good as made when it has the attributes that were asked for. */
static bool compare(struct call *c, const struct json *attributes,
                    const struct profile *planned_target) {
    struct buf was, is;
    buf_init(&was, SIZE_MAX);
    buf_init(&is, SIZE_MAX);
    bool is_same = true;
    for (size_t i = 0; i < json_count(attributes) && is_same; i++) {
        struct profile p;
        struct span name = json_name_at(attributes, i);
        profile_of(c, &p);
        p.planned_target = planned_target;
        buf_clear(&was);
        buf_clear(&is);
        profile_get_canonical(c, &p, name, &was);
        is_same = profile_set(c, &p, name, json_member_at(attributes, i));
        if (is_same) {
            profile_get_canonical(c, &p, name, &is);
            is_same = span_equal(buf_span(&was), buf_span(&is)) ||
                      call_fail(c, FAULT_QUEUE_NAME_EXISTS,
                                "A queue already exists with the same name and a different value "
                                "for attribute %.*s",
                                SPAN_ARGS(name));
        }
        profile_release(&p);
    }
    buf_release(&was);
    buf_release(&is);
    return is_same;
}

static bool note_newest_job(void *ctx, const struct job_view *j) {
    ((struct profile *)ctx)->earlier_job = j->number;
    return false;
}

/* DryRun is Nixie's own, for `nixie import-sqs`: everything is checked, and nothing made. */
static bool is_dry_run(const struct call *c) {
    const struct json *dry = member(c->in, "DryRun");
    return json_is(dry, JSON_BOOL) && json_bool(dry);
}

static bool make(struct call *c, struct span name, bool is_fifo, const struct json *attributes,
                 const struct json *tags, const struct profile *planned_target) {
    struct profile p;
    profile_begin(&p);
    p.planned_target = planned_target;
    if (is_fifo)
        fifo_begin(&p);
    p.modified_at = c->now;
    engine_jobs(c->service->engine, c->now, 0, 0, note_newest_job, &p);
    bool is_good = set_all(c, &p, attributes) && tags_add(c, &p, tags) &&
                   (is_dry_run(c) ? profile_check(c, name, &p) : profile_put(c, name, &p));
    profile_release(&p);
    return is_good;
}

/* A dry run has not created the dead-letter queue. The member DryRunTarget describes that queue with `Fifo` and RedriveAllowPolicy.
 * Its `Attributes` replace those of the request, which omit RedrivePolicy for older servers. */
static bool read_planned_target(struct call *c, const struct json *given, struct profile *target,
                                const struct json **ret_attributes) {
    const struct json *is_fifo = member(given, "Fifo"),
                      *allowed = member(given, "RedriveAllowPolicy");
    if (json_is(is_fifo, JSON_BOOL) && json_bool(is_fifo))
        fifo_begin(target);
    return member_map(c, given, "Attributes", ret_attributes) &&
           profile_set(c, target, span_str("RedriveAllowPolicy"), allowed);
}

static void answer_url(struct call *c, struct span name) {
    buf_clear(&c->sqs->texts);
    put_queue_url(c, name, &c->sqs->texts);
    answer_text(&c->out, "QueueUrl", buf_span(&c->sqs->texts));
}

void create_queue(struct call *c) {
    struct span name;
    const struct json *attributes, *tags;
    bool is_fifo;
    if (!member_string(c, c->in, "QueueName", &name) ||
        !member_map(c, c->in, "Attributes", &attributes) ||
        !member_map(c, c->in, member(c->in, "tags") != NULL ? "tags" : "Tags", &tags) ||
        !fifo_check_name(c, name, attributes, &is_fifo) ||
        !access_require(c, c->operation->action, name))
        return;
    c->queue_name = name;
    if (!engine_queue_is_free(c->service->engine, name)) {
        c->comes_again = true;
        return;
    }
    bool is_there =
        engine_queue_brief(c->service->engine, name, &c->queue) == OK && c->queue.deleted_at == 0;
    const struct json *given = is_dry_run(c) ? member(c->in, "DryRunTarget") : NULL;
    struct profile target;
    profile_begin(&target);
    const struct profile *planned = given != NULL ? &target : NULL;
    if ((given == NULL || read_planned_target(c, given, &target, &attributes)) &&
        (is_there ? compare(c, attributes, planned)
                  : make(c, name, is_fifo, attributes, tags, planned)))
        answer_url(c, name);
    profile_release(&target);
}

void set_queue_attributes(struct call *c) {
    const struct json *attributes;
    if (!member_map(c, c->in, "Attributes", &attributes))
        return;
    if (json_count(attributes) == 0) {
        call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.",
                  "Attribute.Name");
        return;
    }
    struct profile p;
    profile_of(c, &p);
    p.modified_at = c->now;
    if (set_all(c, &p, attributes))
        (void)profile_put(c, c->queue_name, &p);
    profile_release(&p);
}

/* -- GetQueueAttributes ------------------------------------------------------------------------ */

static const char *const told[] = {"ApproximateNumberOfMessages",
                                   "ApproximateNumberOfMessagesDelayed",
                                   "ApproximateNumberOfMessagesNotVisible",
                                   "CreatedTimestamp",
                                   "LastModifiedTimestamp",
                                   "QueueArn"};
#define TOLD (sizeof told / sizeof told[0])

/* In a FIFO queue those behind one that was received as well: it is the group that can't be received. */
static uint64_t visible_of(const struct queue_view *q) {
    return q->ready + (queue_is_fifo(q) ? q->held : 0);
}

static void put_told(const struct call *c, const struct profile *p, size_t i, struct buf *out) {
    const struct queue_view *q = &c->queue;
    int64_t modified_at = p->modified_at != 0 ? p->modified_at : q->created_at;
    switch (i) {
    case 0:
        buf_add_u64(out, visible_of(q));
        break;
    case 1:
        buf_add_u64(out, q->count[STATE_PENDING] - visible_of(q));
        break;
    case 2:
        buf_add_u64(out, q->count[STATE_PROCESSING]);
        break;
    case 3:
        buf_add_i64(out, q->created_at / 1000);
        break;
    case 4:
        buf_add_i64(out, modified_at / 1000);
        break;
    default:
        put_arn(c, c->queue_name, out);
    }
}

static bool is_known(struct span name) {
    if (span_equal_str(name, "All"))
        return true;
    for (size_t i = 0; i < TOLD; i++) {
        if (span_equal_str(name, told[i]))
            return true;
    }
    for (size_t i = 0; profile_name(i) != NULL; i++) {
        if (span_equal_str(name, profile_name(i)))
            return true;
    }
    return false;
}

static bool check_names(struct call *c, const struct json *names) {
    for (size_t i = 0; i < json_count(names); i++) {
        const struct json *v = json_at(names, i);
        struct span name = json_is(v, JSON_STRING) ? json_string(v) : span_of(NULL, 0);
        if (!is_known(name))
            return call_fail(c, FAULT_INVALID_ATTRIBUTE_NAME, "Unknown Attribute %.*s.",
                             SPAN_ARGS(name));
    }
    return true;
}

static void answer_attribute(struct call *c, const char *name, bool *has_some) {
    if (!*has_some)
        answer_map(&c->out, "Attributes", "Attribute");
    *has_some = true;
    answer_entry_text(&c->out, span_str(name), buf_span(&c->sqs->texts));
}

void get_queue_attributes(struct call *c) {
    const struct json *names;
    if (!member_list(c, c->in, "AttributeNames", &names) || !check_names(c, names))
        return;
    struct buf *text = &c->sqs->texts;
    struct profile p;
    profile_of(c, &p);
    bool has_some = false;
    for (size_t i = 0; i < TOLD; i++) {
        buf_clear(text);
        put_told(c, &p, i, text);
        if (names_ask_for(names, told[i]))
            answer_attribute(c, told[i], &has_some);
    }
    for (size_t i = 0; profile_name(i) != NULL; i++) {
        buf_clear(text);
        if (names_ask_for(names, profile_name(i)) &&
            profile_get(c, &p, span_str(profile_name(i)), text))
            answer_attribute(c, profile_name(i), &has_some);
    }
    if (has_some)
        answer_close(&c->out);
    profile_release(&p);
}

/* -- GetQueueUrl, ListQueues ------------------------------------------------------------------- */

void get_queue_url(struct call *c) {
    struct span name;
    if (!member_needed(c, c->in, "QueueName", &name) ||
        !access_require(c, c->operation->action, name))
        return;
    if (engine_queue_brief(c->service->engine, name, &c->queue) != OK || c->queue.deleted_at != 0)
        call_fail(c, FAULT_QUEUE_DOES_NOT_EXIST, NULL);
    else
        answer_url(c, name);
}

struct listing {
    struct call *call;
    const char *name; /* of the list */
    struct queue_range range;
    size_t count, most;
    bool has_more;
    struct buf last; /* the name of the last one */
};

static bool list_one(void *ctx, const struct queue_view *q) {
    struct listing *l = ctx;
    struct call *c = l->call;
    if (q->deleted_at != 0 || !access_allows(c, ACTION_INSPECT, q->name))
        return true;
    l->has_more = l->count == l->most;
    if (l->has_more)
        return false;
    if (l->count++ == 0)
        answer_list(&c->out, l->name, "QueueUrl");
    buf_clear(&c->sqs->texts);
    put_queue_url(c, q->name, &c->sqs->texts);
    answer_item_text(&c->out, buf_span(&c->sqs->texts));
    buf_clear(&l->last);
    buf_add_span(&l->last, q->name);
    return true;
}

/* A token for the next page is the last queue's name in base64: it is given only to who asked for pages. */
static void list(struct call *c, struct listing *l) {
    int64_t most;
    struct span token;
    if (!member_number(c, c->in, "MaxResults", 1, 1000, 1000,
                       "MaxResults must be an integer between 1 and 1000.", &most) ||
        !member_string(c, c->in, "NextToken", &token))
        return;
    l->call = c;
    l->most = (size_t)most;
    struct buf after;
    buf_init(&after, SIZE_MAX);
    buf_init(&l->last, SIZE_MAX);
    if (token.p != NULL && (base64_decode(token, &after) != OK || after.n == 0))
        call_fail(c, FAULT_INVALID_PARAMETER, "Invalid or expired next token.");
    l->range.after = buf_span(&after);
    if (c->fault == FAULT_NONE)
        engine_queues_in(c->service->engine, &l->range, list_one, l);
    if (l->count > 0)
        answer_close(&c->out);
    if (l->has_more && member(c->in, "MaxResults") != NULL)
        answer_base64(&c->out, "NextToken", buf_span(&l->last));
    buf_release(&l->last);
    buf_release(&after);
}

void list_queues(struct call *c) {
    struct listing l = {.name = "QueueUrls"};
    if (member_string(c, c->in, "QueueNamePrefix", &l.range.prefix))
        list(c, &l);
}

void list_dead_letter_source_queues(struct call *c) {
    struct listing l = {.name = "queueUrls", .range.target = c->queue_name};
    list(c, &l);
    if (l.count == 0 && c->fault == FAULT_NONE) { /* the only list that is there when it is empty */
        answer_list(&c->out, l.name, "QueueUrl");
        answer_close(&c->out);
    }
}

/* -- their end ------------------------------------------------------------------------------- */

/* False: the call failed, or comes again. */
static bool purge(struct call *c, enum purge_scope scope) {
    const struct act act = call_act(c);
    struct purge *p = &c->progress->purge;
    p->scope = scope;
    if (!call_check(c, engine_queue_purge_some(c->service->engine, c->now, c->queue_name, &act, p)))
        return false;
    c->comes_again = !p->is_over;
    return p->is_over;
}

void delete_queue(struct call *c) {
    const struct act act = call_act(c);
    if (!purge(c, PURGE_EXPIRED))
        return;
    enum err e = engine_queue_vacate(c->service->engine, c->now, c->queue_name, &act);
    if (e == ERR_IN_USE)
        call_fail(c, FAULT_INVALID_PARAMETER, "The queue has a source: remove the source first.");
    else
        (void)call_check(c, e);
}

void purge_queue(struct call *c) {
    (void)purge(c, PURGE_ALL);
}
