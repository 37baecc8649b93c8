#include "protocols/sqs/redrive.h"

#include "base/json_member.h"
#include "model/policy/defaults.h"
#include "protocols/sqs/access.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

enum { RECEIVES_MOST = 1000, SOURCES_MOST = 10 };

/* Every death but those that no receive led to: messages that grew too old stay where they are. */
#define REASONS_MOVED                                                                              \
    (1U << REASON_MAX_RETRIES | 1U << REASON_PERMANENT | 1U << REASON_REJECTED |                   \
     1U << REASON_DELIVERY_LIMIT | 1U << REASON_LEASE_EXPIRED | 1U << REASON_MANUAL)

/* Keeps what a text holds as long as the profile; NULL: it is no JSON object. */
static const struct json *read_object(struct profile *p, struct span text) {
    struct json_error error;
    struct json *json = json_parse_foreign(text, &error);
    if (json != NULL) {
        assert(p->memory_count < sizeof p->memory / sizeof p->memory[0]);
        p->memory[p->memory_count++] = json;
    }
    return json_is(json, JSON_OBJECT) ? json : NULL;
}

static bool arn_names(struct span arn, struct span queue) {
    struct span name;
    return queue_of_arn(arn, &name) && span_equal(name, queue);
}

/* -- RedrivePolicy --------------------------------------------------------------------------- */

static bool refuse(struct call *c, struct span text, const char *reason) {
    return call_fail(c, FAULT_INVALID_PARAMETER,
                     "Value %.*s for parameter RedrivePolicy is invalid. Reason: %s",
                     SPAN_ARGS(text), reason);
}

static bool refuse_count(struct call *c, struct span text, const struct json *count) {
    char number[24] = "";
    if (json_is(count, JSON_INTEGER))
        snprintf(number, sizeof number, "%lld", (long long)json_integer(count));
    struct span said = json_is(count, JSON_STRING) ? json_string(count) : span_str(number);
    return call_fail(c, FAULT_INVALID_PARAMETER,
                     "Value %.*s for parameter RedrivePolicy is invalid. Reason: Invalid value for "
                     "maxReceiveCount: %.*s, valid values are from 1 to 1000 both inclusive.",
                     SPAN_ARGS(text), SPAN_ARGS(said));
}

/* Its members; false: the call failed. */
static bool read_policy(struct call *c, struct profile *p, struct span text, int64_t *ret_receives,
                        struct span *ret_target) {
    const struct json *json = read_object(p, text);
    if (json == NULL)
        return call_fail(c, FAULT_INVALID_PARAMETER,
                         "Invalid value for the parameter RedrivePolicy. Reason: Redrive policy is "
                         "not a valid JSON map.");
    const struct json *receives = member(json, "maxReceiveCount");
    const struct json *arn = member(json, "deadLetterTargetArn");
    if (receives == NULL)
        return refuse(c, text,
                      "Redrive policy does not contain mandatory attribute: maxReceiveCount.");
    if (arn == NULL)
        return refuse(c, text,
                      "Redrive policy does not contain mandatory attribute: deadLetterTargetArn.");
    if (json_count(json) > 2)
        return refuse(c, text,
                      "Only following attributes are supported: [maxReceiveCount, "
                      "deadLetterTargetArn].");
    if (!value_whole(receives, ret_receives) || *ret_receives < 1 || *ret_receives > RECEIVES_MOST)
        return refuse_count(c, text, receives);
    *ret_target = span_str("");
    if (!json_is(arn, JSON_STRING) || !queue_of_arn(json_string(arn), ret_target) ||
        ret_target->n > LIMIT_QUEUE_NAME)
        return refuse(c, text,
                      ret_target->n > 0 /* somebody else's */
                          ? "Only SQS queues are valid resources for deadLetterTargetArn."
                          : "Dead-letter target ARN should be fully qualified ARN.");
    struct buf *local = &c->sqs->texts;
    buf_clear(local);
    put_arn(c, *ret_target, local);
    p->target_arn =
        span_equal(json_string(arn), buf_span(local)) ? span_of(NULL, 0) : json_string(arn);
    return true;
}

/* True when the chain of dead-letter queues from `q` reaches the call's queue. Existing chains have no cycles. */
static bool leads_back(const struct call *c, struct queue_view q) {
    while (!span_equal(q.texts->target, c->queue_name)) {
        if (q.texts->target.n == 0 ||
            engine_queue_brief(c->service->engine, q.texts->target, &q) != OK)
            return false;
    }
    return true;
}

bool redrive_policy_set(struct call *c, struct profile *p, struct span text) {
    if (text.n == 0) {
        p->policy.deliveries_max = 0;
        p->texts.target = p->target_arn = span_of(NULL, 0);
        p->policy.target_reasons = policy_default().target_reasons;
        return true;
    }
    int64_t receives = 0;
    struct span target = span_str("");
    if (!read_policy(c, p, text, &receives, &target))
        return false;
    /* A new target takes messages out of this queue, which the configure right alone does not allow. */
    if (!access_require(c, ACTION_DIVERT_TO, target) ||
        (!span_equal(target, p->texts.target) && !access_require(c, ACTION_DIVERT, c->queue_name)))
        return false;
    struct queue_view q;
    if (p->planned_target != NULL)
        q = (struct queue_view){.policy = &p->planned_target->policy,
                                .texts = &p->planned_target->texts};
    else if (engine_queue_brief(c->service->engine, target, &q) != OK || q.deleted_at != 0)
        return refuse(c, text, "Dead letter target does not exist.");
    if (queue_is_fifo(&q) != profile_is_fifo(p))
        return refuse(c, text, "Dead-letter queue must be same type of queue as the source..");
    if (!policy_admits(q.texts, c->queue_name))
        return refuse(c, text,
                      "The dead-letter queue's RedriveAllowPolicy does not allow this "
                      "source queue.");
    if (span_equal(target, c->queue_name))
        return refuse(c, text, "A queue can not be its own dead-letter queue.");
    if (leads_back(c, q))
        return refuse(c, text, "Dead-letter queues can not form a cycle.");
    memcpy(p->target, target.p, target.n);
    p->texts.target = span_of(p->target, target.n);
    p->policy.deliveries_max = (uint32_t)receives;
    if (p->policy.max_retries < receives) /* a queue created through another protocol */
        p->policy.max_retries = LIMIT_POLICY_RETRIES;
    policy_declare(&p->policy, MEMBER_MAX_RETRIES);
    p->policy.target_reasons = REASONS_MOVED;
    return true;
}

bool redrive_policy_get(const struct call *c, const struct profile *p, struct buf *out) {
    if (p->texts.target.n == 0)
        return false;
    struct buf arn;
    buf_init(&arn, SIZE_MAX);
    if (arn_names(p->target_arn, p->texts.target))
        buf_add_span(&arn, p->target_arn);
    else
        put_arn(c, p->texts.target, &arn);
    buf_add_str(out, "{\"deadLetterTargetArn\":");
    struct json_writer w;
    json_writer_init(&w, out);
    json_put_string(&w, buf_span(&arn));
    buf_release(&arn);
    /* A queue whose settings come from elsewhere may count failures alone. */
    uint32_t receives =
        p->policy.deliveries_max > 0 ? p->policy.deliveries_max : p->policy.max_retries;
    buf_printf(out, ",\"maxReceiveCount\":%u}", receives);
    return true;
}

/* -- RedriveAllowPolicy ---------------------------------------------------------------------- */

static bool refuse_allow(struct call *c, const char *reason) {
    return call_fail(c, FAULT_INVALID_PARAMETER,
                     "Invalid value for the parameter RedriveAllowPolicy. Reason: %s", reason);
}

/* The names of the queues as a JSON array, which is how a policy has them. */
static bool read_sources(struct call *c, struct profile *p, const struct json *arns) {
    struct json_writer w;
    buf_clear(&p->allowed);
    json_writer_init(&w, &p->allowed);
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(arns); i++) {
        const struct json *arn = json_at(arns, i);
        struct span name;
        if (!json_is(arn, JSON_STRING) || !queue_of_arn(json_string(arn), &name))
            return refuse_allow(c, "Amazon SQS can't create the redrive allow policy, as it's in "
                                   "an unsupported format.");
        json_put_string(&w, name);
    }
    json_end(&w, ']');
    p->texts.allow_from = buf_span(&p->allowed);
    return true;
}

bool redrive_allow_set(struct call *c, struct profile *p, struct span text) {
    p->texts.allow_from = span_of(NULL, 0);
    p->allow_policy = text;
    if (text.n == 0)
        return true;
    const struct json *json = read_object(p, text);
    const struct json *permission = member(json, "redrivePermission");
    const struct json *sources = member(json, "sourceQueueArns");
    struct span word = json_is(permission, JSON_STRING) ? json_string(permission) : span_str("");
    bool is_by_queue = span_equal_str(word, "byQueue"), is_none = span_equal_str(word, "denyAll");
    if ((!is_by_queue && !is_none && !span_equal_str(word, "allowAll")) ||
        (sources != NULL && !json_is(sources, JSON_ARRAY)))
        return refuse_allow(c, "Amazon SQS can't create the redrive allow policy, as it's in an "
                               "unsupported format.");
    if (!is_by_queue && sources != NULL)
        return refuse_allow(c, "To specify one or more source queue ARNs, you must set "
                               "redrivePermission to byQueue.");
    if (is_by_queue && json_count(sources) == 0)
        return refuse_allow(c, "When you specify the byQueue permission type, you must also "
                               "specify one or more sourceQueueArns values.");
    if (json_count(sources) > SOURCES_MOST)
        return refuse_allow(c, "The maximum number of source queue ARNs you can specify is 10.");
    if (is_none)
        p->texts.allow_from = span_str("[]");
    return !is_by_queue || read_sources(c, p, sources);
}

/* True when the stored text still describes allow_from, which other protocols can change. */
static bool allow_policy_is_current(const struct profile *p) {
    struct json_error error;
    struct json *given = json_parse_foreign(p->allow_policy, &error);
    struct json *names = json_parse_stored(p->texts.allow_from);
    const struct json *arns = member(given, "sourceQueueArns");
    bool allows_all = span_equal_str(json_string(member(given, "redrivePermission")), "allowAll");
    bool is_current = allows_all == (names == NULL) && json_count(arns) == json_count(names);
    for (size_t i = 0; is_current && i < json_count(arns); i++)
        is_current = arn_names(json_string(json_at(arns, i)), json_string(json_at(names, i)));
    json_free(given);
    json_free(names);
    return is_current;
}

bool redrive_allow_get(const struct call *c, const struct profile *p, struct buf *out) {
    if (p->allow_policy.n > 0 && allow_policy_is_current(p)) {
        buf_add_span(out, p->allow_policy);
        return true;
    }
    if (p->texts.allow_from.n == 0)
        return false;
    struct json_error error;
    struct json *names = json_parse(p->texts.allow_from, &error);
    if (json_count(names) == 0) {
        buf_add_str(out, "{\"redrivePermission\":\"denyAll\"}");
        json_free(names);
        return true;
    }
    struct json_writer w;
    struct buf arn;
    buf_init(&arn, SIZE_MAX);
    json_writer_init(&w, out);
    json_begin(&w, '{');
    json_name(&w, "redrivePermission");
    json_put_str(&w, "byQueue");
    json_name(&w, "sourceQueueArns");
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(names); i++) {
        buf_clear(&arn);
        put_arn(c, json_string(json_at(names, i)), &arn);
        json_put_string(&w, buf_span(&arn));
    }
    json_end(&w, ']');
    json_end(&w, '}');
    buf_release(&arn);
    json_free(names);
    return true;
}
