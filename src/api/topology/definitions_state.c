#include "api/topology/definitions_state.h"

#include "api/queues/dry_run.h"
#include "base/hash.h"
#include "engine/topics.h"
#include "engine/topology_checks.h"

enum { KIND_VHOST = 'v', KIND_EXCHANGE = 'x', KIND_QUEUE = 'q', KIND_SUBSCRIPTION = 's' };

static void plan(struct import *im, char kind, struct span name, const void *value, size_t bytes) {
    names_put(&im->planned, kind, name, arena_copy(&im->planned_values, value, bytes));
}

static struct span copy_text(struct import *im, struct span text) {
    return text.n > 0 ? span_of(arena_copy(&im->planned_values, text.p, text.n), text.n) : text;
}

static bool find_planned(const struct import *im, char kind, struct span name, void *ret,
                         size_t bytes) {
    const void *value = names_get(&im->planned, kind, name);
    if (value != NULL)
        memcpy(ret, value, bytes);
    return value != NULL;
}

static uint64_t hash_of_ends(const struct binding_new *b) {
    return hash64(b->destination, hash64(b->source, 0));
}

/* -- reading ----------------------------------------------------------------------------------- */

bool import_find_vhost(const struct import *im, struct span vhost, struct vhost_settings *ret) {
    return find_planned(im, KIND_VHOST, vhost, ret, sizeof *ret) ||
           engine_vhost(im->engine, vhost, ret) == OK;
}

bool import_find_exchange(const struct import *im, struct span name, struct exchange_view *ret) {
    return find_planned(im, KIND_EXCHANGE, name, ret, sizeof *ret) ||
           engine_exchange(im->engine, name, ret) == OK;
}

bool import_find_queue(const struct import *im, struct span name, struct queue_amqp_view *ret) {
    return find_planned(im, KIND_QUEUE, name, ret, sizeof *ret) ||
           engine_queue_amqp(im->engine, name, ret) == OK;
}

bool import_find_subscription(const struct import *im, const struct binding_new *b,
                              struct span *ret_arguments) {
    struct binding_new old;
    if (engine_subscription_binding(im->engine, b->source, b->destination, &old)) {
        *ret_arguments = old.arguments;
        return true;
    }
    const uint64_t ends = hash_of_ends(b);
    return find_planned(im, KIND_SUBSCRIPTION, span_of(&ends, sizeof ends), ret_arguments,
                        sizeof *ret_arguments);
}

/* -- changing ---------------------------------------------------------------------------------- */

enum err import_put_vhost(struct import *im, struct span vhost, const struct vhost_settings *s) {
    if (!im->is_dry)
        return engine_vhost_put(im->engine, im->now, vhost, s, &im->act);
    plan(im, KIND_VHOST, vhost, s, sizeof *s);
    return engine_vhost_check(im->engine, vhost);
}

enum err import_put_exchange(struct import *im, const struct exchange_new *x) {
    if (!im->is_dry)
        return engine_exchange_declare(im->engine, im->now, x);
    const struct exchange_view view = {.type = x->type,
                                       .durable = x->durable,
                                       .auto_delete = x->auto_delete,
                                       .internal = x->internal,
                                       .is_delayed = x->is_delayed,
                                       .arguments = copy_text(im, x->arguments)};
    plan(im, KIND_EXCHANGE, x->name, &view, sizeof view);
    return engine_exchange_check(im->engine, x);
}

/* The first declaration of an existing queue can give it a limit. */
static void count_removals(struct import *im, const struct queue_declare *q) {
    const struct queue_config config = {.declaration = q, .is_always_audited = true};
    struct queue_plan change;
    if (engine_queue_plan(im->engine, im->now, q->name, &config, &change) == OK)
        dry_run_put_removals(&im->removals_writer, q->name, &change.removals);
}

enum err import_put_queue(struct import *im, const struct queue_declare *q) {
    bool is_created;
    if (!im->is_dry)
        return engine_queue_declare(im->engine, im->now, q, &is_created);
    const struct queue_amqp_view view = {.is_declared = true,
                                         .durable = q->durable,
                                         .auto_delete = q->auto_delete,
                                         .arguments = copy_text(im, q->arguments)};
    plan(im, KIND_QUEUE, q->name, &view, sizeof view);
    count_removals(im, q);
    return engine_queue_declare_check(im->engine, im->now, q);
}

enum err import_put_binding(struct import *im, const struct binding_new *b) {
    if (!im->is_dry)
        return engine_bind(im->engine, im->now, b);
    struct span arguments;
    if (!b->to_exchange && !import_find_subscription(im, b, &arguments)) {
        const uint64_t ends = hash_of_ends(b);
        arguments = copy_text(im, b->arguments);
        plan(im, KIND_SUBSCRIPTION, span_of(&ends, sizeof ends), &arguments, sizeof arguments);
    }
    return engine_binding_check(im->engine, b);
}

enum err import_put_policy(struct import *im, const struct pattern_policy *p) {
    if (!im->is_dry)
        return engine_pattern_policy_put(im->engine, im->now, p, &im->act);
    const enum err err = engine_pattern_policy_check(im->engine, p);
    if (err == OK)
        pattern_draft_put(&im->draft, p);
    return err;
}
