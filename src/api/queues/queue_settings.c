/* PUT and PATCH /queues/{queue}. A patch is merged into the current settings and then handled as a PUT. */
#include "api/access.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/queues/queue_document.h"
#include "api/queues/queue_push.h"
#include "api/view.h"

#include "alerts/alerts.h"
#include "api/queues/dry_run.h"
#include "api/queues/schedules.h"
#include "base/json_member.h"
#include "engine/topology_checks.h"
#include "model/policy/alert.h"
#include "model/policy/defaults.h"
#include "model/policy/policy_extensions.h"
#include "model/policy/protocol_settings.h"
#include "model/policy/push_policy.h"
#include "model/policy/servicebus_settings.h"
#include "model/policy/sqs_settings.h"
#include "model/policy/sticky_members.h"
#include "model/rabbitmq/rabbitmq_policy.h"
#include "model/schedule/hiding.h"
#include "model/scope.h"
#include "push/push.h"

#include <string.h>

/* The queue before the change. */
struct current {
    bool exists, is_in_use;
    struct queue_view view;
    struct queue_amqp_view amqp;
};

struct update {
    struct policy policy;
    struct policy_texts texts;
    struct buf alerts, extensions, schedules, protocols, arguments;
    bool declares;
    struct queue_declare declaration;
    struct act act;
    struct span dead_letter_topic, forward_to;
    bool decides_mask; /* so a deleted queue does not pass its own on */
    bool is_dry_run, lists_removals, expires_moved, sets_retention;
};

static struct current current_of(struct call *c) {
    struct current q = {0};
    q.exists = engine_queue_brief(call_engine(c), c->queue, &q.view) == OK;
    q.is_in_use = engine_queue_amqp(call_engine(c), c->queue, &q.amqp) == OK;
    return q;
}

/* Also accepts the weak form of the tag, because proxies that compress a response weaken its ETag. */
static bool precondition_holds(struct call *c, const struct current *q) {
    struct span wanted = request_header(c->request, "If-Match");
    if (wanted.p == NULL)
        return true;
    if (q->exists) {
        char etag[ETAG_BYTES];
        queue_etag(&q->view, q->is_in_use ? &q->amqp : NULL, etag);
        if (span_equal_str(wanted, "*") || memmem(wanted.p, wanted.n, etag, strlen(etag)) != NULL)
            return true;
    }
    reply_problem(&c->reply, 412, "the settings have changed",
                  "the queue was changed or deleted after it was read; read it again and retry");
    return false;
}

/* Replaces masked secrets with the queue's current ones. */
static void read_alerts(struct call *c, const struct current *q, struct update *u) {
    struct field_errors *errors = &c->api->errors;
    alerts_check_urls(c->service->alerts, u->texts.alerts, errors);
    alerts_unmask(u->texts.alerts, q->exists ? q->view.texts->alerts : span_of(NULL, 0), &u->alerts,
                  errors);
    u->texts.alerts = buf_span(&u->alerts);
    if (u->alerts.n > LIMIT_POLICY_TEXT)
        field_error_add(errors, "", "alerts", "too_long", "must be at most %d bytes as JSON",
                        LIMIT_POLICY_TEXT);
}

static bool is_sqs_fifo(struct span name, struct span protocols) {
    const struct span suffix = span_str(".fifo");
    return name.n > suffix.n && span_equal(span_of(name.p + name.n - suffix.n, suffix.n), suffix) &&
           protocol_settings_has(protocols, &sqs_schema);
}

/* The clients of session queues and FIFO queues fail with any other order than `batch`. */
static void check_order(struct call *c, const struct current *q, const struct update *u) {
    if (!q->is_in_use || q->view.policy->order != ORDER_BATCH || u->policy.order == ORDER_BATCH)
        return;
    struct span protocols = buf_span(&u->protocols);
    const char *reason = servicebus_asks_for_sessions(protocols) ? "requires Service Bus sessions"
                         : is_sqs_fifo(c->queue, protocols)      ? "is an SQS FIFO queue"
                                                                 : NULL;
    if (reason != NULL)
        field_error_add(&c->api->errors, "", "order", "conflict",
                        "must be batch, because the queue %s", reason);
}

static void refuse_redeclaration(struct call *c, const char *difference) {
    reply_problem(&c->reply, 409, "the queue is already declared",
                  "an AMQP declaration cannot be changed (%s); use a pattern policy, or delete the "
                  "queue first",
                  difference);
}

/* Returns false if the reply is set. */
static bool read_update(struct call *c, const struct current *q, const struct json *document,
                        struct update *u) {
    struct field_errors *errors = &c->api->errors;
    u->policy = policy_from_json(document, errors, &c->api->policy, &u->texts);
    if (errors->count == 0)
        read_alerts(c, q, u);
    struct span extensions = q->exists ? q->view.texts->extensions : span_of(NULL, 0);
    u->texts.extensions =
        push_policy_unmask(u->texts.extensions, extensions, &u->extensions, errors);
    u->texts.extensions = schedules_restore(u->texts.extensions, extensions, &u->schedules, errors);
    const struct json *protocols = json_get(document, "protocols");
    if (protocols != NULL)
        protocol_settings_import(protocols, q->view.protocols, &u->protocols, errors);
    else
        buf_add_span(&u->protocols, q->view.protocols);
    if (errors->count == 0)
        check_order(c, q, u);
    bool has_amqp = rabbitmq_declaration_read(protocols, errors, &u->arguments, &u->declaration);
    u->declaration.name = c->queue;
    u->declares = has_amqp && !q->amqp.is_declared;

    static const char *const names[] = {"reason", "dry_run", "removals", NULL};
    struct span values[3];
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    u->act.reason = parameter_text(values[0], "reason", LIMIT_AUDIT_REASON, errors);
    u->expires_moved = policy_expires_moved(document);
    u->dead_letter_topic = policy_dead_letter_topic(document);
    u->forward_to = policy_forward_to(document);
    u->is_dry_run = parameter_flag(values[1], "dry_run", errors);
    u->lists_removals = parameter_flag(values[2], "removals", errors);
    if (u->lists_removals && !u->is_dry_run)
        field_error_add(errors, "", "removals", "conflict", "requires dry_run");
    if (!call_actor(c, &u->act.actor) || !call_is_valid(c) ||
        !queue_push_is_permitted(c, u->texts.extensions, extensions) ||
        !queue_schedules_are_permitted(c, u->texts.extensions, extensions))
        return false;
    char argument[64];
    if (has_amqp && q->amqp.is_declared &&
        arguments_difference(q->amqp.arguments, u->declaration.arguments, argument)) {
        refuse_redeclaration(c, argument);
        return false;
    }
    return true;
}

/* A dead-letter exchange can route to any queue, and a vhost belongs to the whole server. */
static bool is_permitted(struct call *c, const struct current *q, const struct update *u) {
    struct span vhost, name;
    scope_split(c->queue, &vhost, &name);
    if (u->declares &&
        (u->declaration.settings.has_dlx || !engine_vhost_is_there(call_engine(c), vhost)) &&
        !call_require(c, ACTION_ADMINISTER, WHOLE_SERVER))
        return false;
    const struct effective_policy *before = q->exists ? q->view.effective : NULL;
    bool keeps_topic = before != NULL && before->dead_topic.is_own &&
                       span_equal(before->dead_topic.name, u->dead_letter_topic);
    if (!keeps_topic && !call_require_if_named(c, ACTION_DIVERT_TO, u->dead_letter_topic))
        return false;
    bool keeps_forwarding = before != NULL && span_equal(before->forward_to, u->forward_to);
    if (!keeps_forwarding && !call_require_if_named(c, ACTION_DIVERT_TO, u->forward_to))
        return false;
    bool keeps_target = q->exists && span_equal(u->texts.target, q->view.texts->target);
    return keeps_target || call_require_if_named(c, ACTION_ROUTE_TO, u->texts.target);
}

/* Creates the queue's vhost if necessary, so that a dump applies to an empty server. */
static enum err declare(struct call *c, const struct update *u) {
    struct engine *e = call_engine(c);
    struct span vhost, name;
    scope_split(c->queue, &vhost, &name);
    enum err err = engine_vhost_is_there(e, vhost)
                       ? OK
                       : engine_vhost_put(e, c->now, vhost, &(struct vhost_settings){0}, &u->act);
    bool is_created;
    return err == OK ? engine_queue_declare(e, c->now, &u->declaration, &is_created) : err;
}

static enum err write_update(struct call *c, const struct update *u,
                             const struct queue_config *config) {
    bool is_created = false;
    enum err e =
        engine_queue_configure(call_engine(c), c->now, c->queue, config, &u->act, &is_created);
    if (e == OK)
        alerts_note(c->service->alerts, c->queue, c->now);
    if (e == OK && c->service->push != NULL)
        push_refresh(c->service->push, c->queue);
    if (e == OK && u->declares)
        e = declare(c, u);
    if (e == OK)
        reply_queue(c, is_created ? 201 : 200);
    return e;
}

static void refuse_order_change(struct call *c) {
    struct queue_view q;
    const bool has_discarded =
        engine_queue_brief(call_engine(c), c->queue, &q) == OK && q.count[STATE_DISCARDED] > 0;
    reply_problem(&c->reply, 409, "the queue is not empty",
                  "its order can be changed only while it holds no message%s",
                  has_discarded ? ", and it keeps cancelled and discarded messages for 24 hours; "
                                  "to change it sooner, delete the queue and create it again"
                                : "");
}

static void apply_update(struct call *c, const struct update *u) {
    const struct span protocols = buf_span(&u->protocols);
    const struct queue_config config = {.policy = &u->policy,
                                        .texts = &u->texts,
                                        .protocols = &protocols,
                                        .is_always_audited = u->declares,
                                        .is_patch = u->decides_mask,
                                        .may_postpone = true,
                                        .sets_retention = u->sets_retention,
                                        .declaration = u->declares ? &u->declaration : NULL};
    struct span vhost, name;
    scope_split(c->queue, &vhost, &name);
    struct queue_plan plan;
    enum err e = engine_queue_plan(call_engine(c), c->now, c->queue, &config, &plan);
    if (e == OK && u->declares && !engine_vhost_is_there(call_engine(c), vhost))
        e = engine_vhost_check(call_engine(c), vhost);
    if (e == OK && u->is_dry_run)
        dry_run_reply(c, &plan, u->policy.keep_dead_ms, u->expires_moved, u->lists_removals);
    else if (e == OK)
        e = write_update(c, u, &config);
    if (e == ERR_UNCACHED)
        c->comes_again = true;
    else if (e == ERR_NOT_EMPTY)
        refuse_order_change(c);
    else if (e != OK)
        reply_error(&c->reply, e);
}

/* `patch` is NULL for a PUT. */
static void put_document(struct call *c, const struct current *q, const struct json *document,
                         const struct json *patch) {
    struct update u = {.decides_mask = patch != NULL || json_get(document, "mask") != NULL,
                       .sets_retention =
                           json_get(json_get(patch, "retention"), "dead_seconds") != NULL};
    buf_init(&u.alerts, ALERTS_MAX * LIMIT_POLICY_TEXT);
    buf_init(&u.extensions, SIZE_MAX);
    buf_init(&u.schedules, SIZE_MAX);
    buf_init(&u.protocols, SIZE_MAX);
    buf_init(&u.arguments, SIZE_MAX);
    if (precondition_holds(c, q) && read_update(c, q, document, &u) && is_permitted(c, q, &u)) {
        /* The document of a patch has every member. */
        if (patch != NULL && !json_is(json_get(document, "push"), JSON_OBJECT))
            u.policy.declared =
                (uint8_t)policy_members_after_patch(q->view.policy->declared, patch);
        apply_update(c, &u);
    }
    buf_release(&u.alerts);
    buf_release(&u.extensions);
    buf_release(&u.schedules);
    buf_release(&u.protocols);
    buf_release(&u.arguments);
}

void handle_queue_put(struct call *c) {
    const struct json *document;
    if (!call_body(c, false, &document))
        return;
    const struct current q = current_of(c);
    struct json *stored = q.exists ? json_parse_stored(q.view.texts->extensions) : NULL;
    struct json *kept = sticky_members_keep(document, stored);
    put_document(c, &q, kept != NULL ? kept : document, NULL);
    json_free(kept);
    json_free(stored);
}

void handle_queue_patch(struct call *c) {
    const struct json *patch;
    if (!call_body(c, true, &patch))
        return;
    const struct current q = current_of(c);
    if (!q.exists) {
        reply_error(&c->reply, ERR_NO_QUEUE);
    } else if (!json_is(patch, JSON_OBJECT)) {
        field_error_add(&c->api->errors, "", "body", "wrong_type", "must be an object");
        (void)call_is_valid(c);
    } else if (q.amqp.is_declared && json_get(json_get(patch, "protocols"), "amqp") != NULL) {
        refuse_redeclaration(c, "protocols.amqp");
    } else {
        struct json *document = queue_document_patch(&q.view, patch);
        put_document(c, &q, document, patch);
        json_free(document);
    }
}
