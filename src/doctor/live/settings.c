#include "doctor/live/settings.h"

#include "doctor/ignored.h"
#include "engine/topology.h"
#include "model/scope.h"

struct policy_search {
    struct span vhost, name, definition;
};

static bool match_policy(void *ctx, const struct pattern_policy *p) {
    struct policy_search *s = ctx;
    if (span_equal(p->vhost, s->vhost) && span_equal(p->name, s->name))
        s->definition = p->definition;
    return s->definition.n == 0;
}

static void check_ignored(struct doctor_round *d, const struct doctor_queue *q) {
    struct queue_amqp_view amqp;
    if (engine_queue_amqp(d->engine, q->name, &amqp) != OK)
        return;
    struct policy_search search = {.name = amqp.policy};
    struct span local_name;
    scope_split(q->name, &search.vhost, &local_name);
    if (amqp.policy.n > 0)
        engine_pattern_policies(d->engine, match_policy, &search);
    doctor_check_ignored(q, amqp.arguments, search.definition, d->found, d->ctx);
}

struct override_check {
    const struct doctor_queue *queue;
    struct doctor_round *round;
};

static void check_override(void *ctx, const struct reported_setting *s) {
    const struct override_check *c = ctx;
    if (!s->overrides)
        return;
    struct buf fact;
    buf_init(&fact, SIZE_MAX);
    buf_printf(&fact, "%s in the queue's policy is overridden: the effective value is ", s->name);
    buf_add_span(&fact, s->value);
    policy_describe_origin(c->queue->sources, s->name, &fact);
    const struct finding f = {
        .code = "D29",
        .severity = SEVERITY_INFO,
        .queue = c->queue->name,
        .fact = buf_span(&fact),
        .fix = span_str(
            "remove one of the two settings; nixie queues QUEUE --effective lists all origins"),
    };
    c->round->found(c->round->ctx, &f);
    buf_release(&fact);
}

void round_check_settings(struct doctor_round *d, const struct doctor_queue *q) {
    policy_report(q->sources, check_override, &(struct override_check){q, d});
    check_ignored(d, q);
}
