#include "engine/state/declaration.h"

#include "base/mem.h"
#include "engine/state/state.h"
#include "model/policy/alert.h"
#include "model/policy/inherited_attempts.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/push_policy.h"
#include "model/policy/resolve.h"
#include "model/policy/servicebus_settings.h"
#include "model/policy/sqs_settings.h"
#include "model/rabbitmq/rabbitmq_policy.h"

#include <stdlib.h>

/* Allocated only for queues that need it. */
struct queue_amqp {
    struct record_queue_amqp image;
    struct queue_settings merged;
    uint32_t pattern; /* its number, 0 = none */
};

static struct queue_amqp *need_amqp(struct queue *q) {
    if (!q->amqp) {
        q->amqp = mem_alloc(sizeof *q->amqp);
        q->amqp->image.settings = q->amqp->merged = queue_settings_none();
    }
    return q->amqp;
}

struct record_queue_amqp queue_declaration(const struct queue *q) {
    return q->amqp ? q->amqp->image : (struct record_queue_amqp){.settings = queue_settings_none()};
}

struct record_queue_amqp queue_undeclared(const struct queue *q) {
    const struct record_queue_amqp d = queue_declaration(q);
    const bool is_temporary =
        d.is_declared ? !d.durable || d.exclusive || d.auto_delete : d.was_temporary;
    return (struct record_queue_amqp){.was_temporary = is_temporary,
                                      .settings = queue_settings_none(),
                                      .expired = d.expired,
                                      .max_length = d.max_length};
}

void queue_image_declare(struct record_queue *r, const struct queue_declare *d) {
    struct record_queue_amqp *a = &r->amqp;
    r->has_amqp = true;
    a->is_declared = true;
    a->was_temporary = false;
    a->durable = d->durable;
    a->exclusive = d->exclusive;
    a->auto_delete = d->auto_delete;
    a->type = d->type;
    a->settings = d->settings;
    a->arguments = d->arguments;
}

enum queue_type queue_image_type(const struct record_queue *r) {
    return r->amqp.type;
}

bool queue_is_exclusive(const struct queue *q) {
    return q->amqp && q->amqp->image.exclusive;
}

bool queue_is_declared(const struct queue *q) {
    return q->amqp && q->amqp->image.is_declared;
}

void queue_set_declaration(struct queue *q, const struct record_queue_amqp *d) {
    if (d->is_declared || d->was_temporary || d->expired || d->max_length)
        need_amqp(q)->image = *d;
    else
        queue_release_declaration(q);
}

void queue_count_evicted(struct queue *q, uint64_t expired, uint64_t over_length) {
    struct record_queue_amqp *d = &need_amqp(q)->image;
    d->expired += expired;
    d->max_length += over_length;
}

struct drop_counts queue_drop_counts(const struct queue *q) {
    if (q->amqp == NULL)
        return (struct drop_counts){0};
    return (struct drop_counts){q->amqp->image.expired, q->amqp->image.max_length};
}

void queue_release_declaration(struct queue *q) {
    free(q->amqp);
    q->amqp = NULL;
}

/* The queue of alerts has the retries and time limits that their delivery needs. */
const struct policy_defaults *queue_policy_defaults(const struct engine_state *st,
                                                    struct span name) {
    static const struct policy_defaults none;
    return span_equal_str(name, ALERTS_QUEUE) ? &none : &st->defaults;
}

static void compile_protection(struct engine_state *st, struct queue *q) {
    /* A length limit drops no retry, so those of `protect` would displace healthy messages. */
    q->effective.ready.omits_retries = q->effective.protects;
    q->effective.ready.counts_delayed &= !q->effective.protects;
    if (q->suspended > 0) { /* the new policy may resume them */
        q->guard->review_at = REVIEW_AT_ONCE;
        queue_plan_upkeep(st, q);
    }
}

static struct queue_settings compile_amqp(const struct record_queue_amqp *a,
                                          const struct pattern *pattern,
                                          struct effective_policy *p) {
    const struct queue_declare d = {.durable = a->durable,
                                    .exclusive = a->exclusive,
                                    .auto_delete = a->auto_delete,
                                    .type = a->type,
                                    .settings = a->settings,
                                    .arguments = a->arguments};
    const struct rabbitmq_sources sources = {.declaration = a->is_declared ? &d : NULL,
                                             .pattern = pattern ? &pattern->settings : NULL,
                                             .definition = pattern ? pattern->definition : NULL};
    return rabbitmq_policy_compile(&sources, p);
}

static void compile_settings(const struct json *extensions, struct span extras,
                             struct effective_policy *p) {
    policy_extensions_compile(extensions, p);
    servicebus_settings_compile(extras, p);
    pubsub_settings_compile(extras, p);
    sqs_settings_compile(extras, p);
    push_policy_compile(p);
}

struct effective_policy queue_preview_policy(const struct record_queue *r,
                                             const struct json *extensions,
                                             const struct pattern *pattern) {
    struct effective_policy p = {.base = r->policy, .texts = r->texts};
    effective_policy_reset(&p);
    if (pattern || r->amqp.is_declared)
        (void)compile_amqp(&r->amqp, pattern, &p);
    compile_settings(extensions, r->extras, &p);
    policy_resolve(extensions, NULL, &p);
    return p;
}

static bool drops_more(const struct ready_limit *before, const struct ready_limit *after) {
    return after->overflow == READY_DROP_OLDEST &&
           (before->overflow != READY_DROP_OLDEST || after->messages < before->messages ||
            after->bytes < before->bytes);
}

static bool is_same_limit(const struct ready_limit *a, const struct ready_limit *b) {
    return a->messages == b->messages && a->bytes == b->bytes && a->overflow == b->overflow &&
           a->drops_returned == b->drops_returned && a->counts_delayed == b->counts_delayed &&
           a->omits_retries == b->omits_retries;
}

void queue_compile_policy(struct engine_state *st, struct queue *q, const struct pattern *pattern) {
    int64_t idle_expiry_ms = q->effective.idle_expiry_ms;
    int64_t keep_sent_ms = q->effective.keep_sent_ms;
    const struct ready_limit limit = q->effective.ready;
    const struct span name = span_of(q->name, q->name_bytes);
    q->effective.defaults = queue_policy_defaults(st, name);
    effective_policy_reset(&q->effective);
    if (pattern || q->amqp) {
        struct queue_amqp *a = need_amqp(q);
        a->pattern = pattern ? pattern->number : 0;
        q->effective.pattern = pattern ? pattern->image.policy.name : (struct span){0};
        a->merged = compile_amqp(&a->image, pattern, &q->effective);
    }
    const struct policy inherited = defaults_for_queue(&q->effective);
    q->effective.base = policy_inherit(&q->effective.base, &inherited);
    compile_settings(q->extensions, q->extras, &q->effective);
    policy_resolve(q->extensions, &st->defaults, &q->effective);
    if (span_equal_str(name, ALERTS_QUEUE))
        policy_use_built_in(&q->effective, &q->effective.attempt_max_ms);
    compile_protection(st, q);
    queue_compile_objectives(st, q);
    st->topology.has_had_archives |= q->effective.archive.is_set;
    st->topology.has_had_error_queues |= q->effective.is_error_queue;
    st->topology.has_had_masks |= policy_extension(q->extensions, "mask") != NULL;
    if (q->effective.idle_expiry_ms != idle_expiry_ms || q->watchers > 0)
        queue_note_expires(st, q);
    if (q->effective.keep_sent_ms != keep_sent_ms)
        queue_plan_kept_copies(st, q);
    const int64_t lease_total_ms = effective_lease_total_ms(&q->effective, false);
    if (lease_total_ms != q->planned_lease_total_ms)
        queue_plan_deliveries(st, q);
    q->planned_lease_total_ms = lease_total_ms;
    queue_note_length(st, q);
    if (!is_same_limit(&limit, &q->effective.ready))
        queue_keep_surplus(q);
    if (drops_more(&limit, &q->effective.ready) && queue_undead(q) > 0)
        q->limit_cut_id = st->next_id;
    queue_note_forwarding(st, q);
    queue_memory_update(q);
    st->letters_version++;
}

uint32_t queue_pattern_number(const struct queue *q) {
    return q->amqp ? q->amqp->pattern : 0;
}

const struct pattern *queue_pattern(const struct engine_state *st, const struct queue *q) {
    return q->amqp && q->amqp->pattern ? pattern_by_number(st, q->amqp->pattern) : NULL;
}

struct queue_settings queue_merged_settings(const struct queue *q) {
    return q->amqp ? q->amqp->merged : queue_settings_none();
}
