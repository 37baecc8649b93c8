#include "api/access.h"
#include "api/front.h"
#include "api/parameters.h"
#include "api/queues/incidents.h"
#include "api/queues/queue_document.h"
#include "api/queues/ranking.h"
#include "api/view.h"

#include "alerts/alerts.h"
#include "api/queues/attention.h"
#include "engine/alert_state.h"
#include "engine/topics.h"
#include "engine/unseen_failures.h"
#include "http/query.h"
#include "model/policy/alert.h"
#include "model/policy/policy_report.h"
#include "model/policy/pubsub_settings.h"
#include "model/policy/push_policy.h"
#include "model/policy/servicebus_settings.h"
#include "model/predicate/binding_filter.h"
#include "model/schedule/hiding.h"
#include "service/consumers/consumer.h"
#include "wire/pubsub/resource.h"

#include <inttypes.h>

/* The texts of the queue's policy as the principal may see them. The caller releases `ret_storage`. */
static struct policy_texts visible_texts(const struct service *s, const struct principal *p,
                                         const struct queue_view *q, struct buf *ret_storage) {
    struct policy_texts texts = *q->texts;
    buf_init(ret_storage, SIZE_MAX);
    if (texts.alerts.n + texts.extensions.n == 0 || authorize(s, p, ACTION_CONFIGURE, q->name))
        return texts;
    struct buf push = {.max = SIZE_MAX}, schedules = {.max = SIZE_MAX};
    if (q->effective->is_push)
        texts.extensions = push_policy_mask(texts.extensions, true, &push);
    if (!authorize(s, p, ACTION_READ, q->name))
        texts.extensions = schedules_hide(texts.extensions, HIDE_ALL_CONTENT, &schedules);
    buf_add_span(ret_storage, texts.extensions);
    buf_release(&push);
    buf_release(&schedules);
    size_t n = ret_storage->n;
    alerts_mask_urls(texts.alerts, ret_storage);
    texts.extensions = span_of(ret_storage->p, n);
    texts.alerts = span_of(ret_storage->p + n, ret_storage->n - n);
    return texts;
}

void view_whole_queue(struct service *s, const struct principal *p, int64_t now,
                      const struct queue_view *q, struct queue_options options,
                      struct json_writer *w) {
    struct queue_amqp_view amqp;
    bool has_amqp = engine_queue_amqp(s->engine, q->name, &amqp) == OK;
    const struct health health = engine_health(s->engine, now, q->name);
    struct buf incidents = {.max = SIZE_MAX};
    view_incidents(s->engine, now, q->name, &incidents);
    struct queue_more more = {
        .health = &health,
        .incidents = buf_span(&incidents),
        .health_error = engine_health_error(s->engine, &health),
        .unseen_failures = engine_unseen_failures(s->engine, q->name),
        .snoozed_until = alerts_snoozed_until(s->alerts, q->name, now),
        .unattended_since = engine_queue_unattended(s->engine, now, q),
        .role = engine_queue_role(s->engine, q->name),
        .attention = queue_attention(s, now, q),
        .failing_causes = options.with_failing ? engine_failing_causes(s->engine, now, q->name) : 0,
        .amqp = has_amqp ? &amqp : NULL,
        .has_no_policy = options.has_no_policy,
    };
    struct objective_view objectives;
    if (options.with_objectives || objectives_are_set(&q->effective->objectives)) {
        objectives = engine_objectives(s->engine, now, q->name);
        more.objectives = &objectives;
    }
    history_deaths(s->history, now, q->name, more.deaths);
    struct buf inherited_alerts = {.max = SIZE_MAX};
    alerts_inherited_by(s->alerts, q, &inherited_alerts);
    more.inherited_alerts = (struct inherited_alerts){
        .text = buf_span(&inherited_alerts), .sends_all_to_chat = alerts_go_to_chat(s->alerts, q)};
    struct buf storage;
    const struct policy_texts texts = visible_texts(s, p, q, &storage);
    struct queue_view visible = *q;
    visible.texts = &texts;
    struct buf protocols = {.max = SIZE_MAX};
    if (!authorize(s, p, ACTION_CONFIGURE, q->name))
        visible.protocols = pubsub_settings_mask(q->protocols, &protocols);
    view_queue(&visible, &more, w);
    buf_release(&protocols);
    buf_release(&storage);
    buf_release(&incidents);
    buf_release(&inherited_alerts);
}

void reply_queue(struct call *c, unsigned status) {
    struct queue_view q;
    enum err e = engine_queue(call_engine(c), c->queue, &q);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    struct queue_amqp_view amqp;
    char etag[ETAG_BYTES];
    struct buf storage;
    const struct policy_texts texts = visible_texts(c->service, &c->principal, &q, &storage);
    q.texts = &texts;
    queue_etag(&q, engine_queue_amqp(call_engine(c), c->queue, &amqp) == OK ? &amqp : NULL, etag);
    reply_header(&c->reply, "ETag", "\"%s\"", etag);
    c->reply.status = status;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    view_whole_queue(c->service, &c->principal, c->now, &q, (struct queue_options){0}, &w);
    buf_release(&storage);
}

void handle_queue(struct call *c) {
    reply_queue(c, 200);
}

static void put_setting(void *ctx, const struct reported_setting *s) {
    struct json_writer *w = ctx;
    json_begin(w, '{');
    view_str(w, "name", s->name);
    json_name(w, "value");
    json_put_raw(w, s->value);
    view_str(w, "origin", policy_origin_name(s->origin));
    view_text_or_null(w, "source", s->source);
    view_flag(w, "overrides", s->overrides);
    json_end(w, '}');
}

static void put_retry_waits(const struct policy *p, struct json_writer *w) {
    struct backoff backoff = p->backoff;
    backoff.jitter = JITTER_NONE;
    json_name(w, "retry_waits_seconds");
    json_begin(w, '[');
    for (unsigned n = 1; n < attempt_limit_of(p).count && n <= LIMIT_POLICY_RETRIES; n++)
        json_put_double(w, (double)backoff_delay_ms(&backoff, n, 0) / 1000);
    json_end(w, ']');
}

static void put_subscription(struct call *c, const struct queue_view *q, struct json_writer *w) {
    struct buf *text = &c->api->scratch;
    if (protocol_settings_has(q->protocols, &pubsub_schema)) {
        buf_clear(text);
        resource_format(q->name, RESOURCE_SUBSCRIPTION, c->service->pubsub_project, text);
        view_text(w, "pubsub_subscription", buf_span(text));
    }
    struct binding_new b;
    if (!engine_oldest_binding(call_engine(c), q->name, &b) ||
        !call_permits(c, ACTION_INSPECT, b.source))
        return;
    view_text(w, "topic", b.source);
    buf_clear(text);
    binding_filter_split(b.arguments, text, NULL);
    view_text_or_null(w, "filter", buf_span(text));
    buf_clear(text);
    if (binding_rules_text(b.arguments, text)) {
        json_name(w, "rules");
        json_put_raw(w, buf_span(text));
    }
}

static void put_servicebus(const struct queue_view *q, struct json_writer *w) {
    if (!protocol_settings_has(q->protocols, &servicebus_schema))
        return;
    struct servicebus_settings s;
    struct json *storage = servicebus_settings_read(q->policy, q->protocols, &s);
    json_name(w, "servicebus");
    json_begin(w, '{');
    view_text(w, "status", s.status.n > 0 ? s.status : span_str("Active"));
    view_number(w, "max_delivery_count", (uint64_t)s.max_delivery_count);
    view_flag(w, "requires_session", s.requires_session);
    view_flag(w, "dead_letter_expired", s.dead_letters_expired);
    if (s.requires_duplicate_detection)
        view_number(w, "duplicate_window_seconds", (uint64_t)s.duplicate_window_ms / 1000);
    json_end(w, '}');
    json_free(storage);
}

void handle_queue_effective(struct call *c) {
    struct queue_view q;
    enum err e = engine_queue_brief(call_engine(c), c->queue, &q);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_text(&w, "queue", q.name);
    put_retry_waits(q.policy, &w);
    if (effective_delivery_limit(q.effective, false) != UNLIMITED)
        view_number(&w, "delivery_limit", effective_delivery_limit(q.effective, false));
    put_subscription(c, &q, &w);
    put_servicebus(&q, &w);
    json_name(&w, "settings");
    json_begin(&w, '[');
    struct buf storage;
    const struct policy_texts texts = visible_texts(c->service, &c->principal, &q, &storage);
    const struct policy_sources sources = {q.policy, &texts, q.effective, q.protocols};
    policy_report(&sources, put_setting, &w);
    json_end(&w, ']');
    json_name(&w, "undeclared");
    json_begin(&w, '[');
    policy_report_undeclared(&sources, put_setting, &w);
    json_end(&w, ']');
    buf_release(&storage);
    json_end(&w, '}');
}

typedef enum err queue_switch(struct engine *e, int64_t now, struct span queue, bool is_on,
                              const struct act *act);

/* The body may give a reason for the audit log. */
static void switch_queue(struct call *c, queue_switch *set, bool is_on) {
    static const char *const names[] = {"reason", NULL};
    const struct json *json;
    if (!call_body(c, false, &json))
        return;
    struct field_errors *errors = &c->api->errors;
    const struct fields f = {.object = json, .prefix = "", .errors = errors};
    struct act act = {.reason = field_string(&f, "reason", LIMIT_AUDIT_REASON)};
    fields_known(&f, names);
    if (json != NULL && !json_is(json, JSON_OBJECT))
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
    if (call_actor(c, &act.actor) && call_is_valid(c)) {
        enum err e = set(call_engine(c), c->now, c->queue, is_on, &act);
        if (e == OK)
            reply_queue(c, 200);
        else
            reply_error(&c->reply, e);
    }
}

void handle_queue_pause(struct call *c) {
    switch_queue(c, engine_queue_pause, true);
}

void handle_queue_resume(struct call *c) {
    switch_queue(c, engine_queue_pause, false);
}

void handle_unseen_dismiss(struct call *c) {
    switch_queue(c, engine_set_unseen_dismissed, true);
}

void handle_unseen_restore(struct call *c) {
    switch_queue(c, engine_set_unseen_dismissed, false);
}

void handle_alerts_snooze(struct call *c) {
    static const char *const names[] = {"seconds", NULL};
    const struct json *json;
    if (!call_body(c, true, &json))
        return;
    struct field_errors *errors = &c->api->errors;
    const struct fields f = {.object = json, .prefix = "", .errors = errors};
    int64_t seconds = field_int(&f, "seconds", 0, ALERTS_SNOOZE_SECONDS, -1);
    fields_known(&f, names);
    if (!json_is(json, JSON_OBJECT))
        field_error_add(errors, "", "body", "wrong_type", "must be an object");
    else if (seconds < 0 && errors->count == 0)
        field_error_add(errors, "", "seconds", "required", "is required");
    struct queue_view q;
    struct act act = {0};
    if (!call_actor(c, &act.actor) || !call_is_valid(c))
        return;
    enum err e = engine_queue_brief(call_engine(c), c->queue, &q);
    if (e != OK) {
        reply_error(&c->reply, e);
    } else if (alerts_snooze(c->service->alerts, c->queue, c->now, c->now + 1000 * seconds)) {
        engine_audit_snooze(call_engine(c), c->now, c->queue, seconds, &act);
        reply_queue(c, 200);
    } else {
        reply_problem(&c->reply, 409, "no alerts", "the queue's policy has no alerts");
    }
}

static void reply_not_empty(struct call *c) {
    struct queue_view q;
    if (engine_queue(call_engine(c), c->queue, &q) != OK) {
        reply_error(&c->reply, ERR_NOT_EMPTY);
        return;
    }
    uint64_t unfinished = q.count[STATE_PENDING] + q.count[STATE_PROCESSING] +
                          q.count[STATE_PARKED] + q.count[STATE_DEAD];
    struct problem p = problem_of(ERR_NOT_EMPTY);
    reply_problem(&c->reply, p.status, p.title,
                  "the queue has %" PRIu64 " unfinished messages; discard=true discards them",
                  unfinished);
}

/* True when it is still what was shown with this fence; else the reply is set. */
static bool is_as_shown(struct call *c, uint64_t fence) {
    struct queue_view q;
    if (engine_queue_brief(call_engine(c), c->queue, &q) != OK || queue_view_fence(&q) == fence)
        return true; /* that there is none is said by the verb */
    reply_problem(
        &c->reply, 409, "the queue has changed",
        "messages have arrived since the fence; nothing was deleted: check the queue again");
    return false;
}

void handle_queue_delete(struct call *c) {
    static const char *const names[] = {"reason", "discard", "fence", NULL};
    struct span values[3];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct act act = {.reason = parameter_text(values[0], "reason", LIMIT_AUDIT_REASON, errors)};
    bool discard = parameter_flag(values[1], "discard", errors);
    uint64_t fence = parameter_number(values[2], "fence", 0, INT64_MAX, 0, errors);
    if (!call_actor(c, &act.actor) || !call_is_valid(c) ||
        (values[2].p != NULL && !is_as_shown(c, fence)))
        return;
    enum err e = engine_queue_delete(call_engine(c), c->now, c->queue, discard, &act);
    if (e == ERR_NOT_EMPTY) {
        reply_not_empty(c);
    } else if (e == ERR_IN_USE) {
        reply_problem(&c->reply, 409, "queue in use",
                      "the queue has a source: remove the source first");
    } else if (e != OK) {
        reply_error(&c->reply, e);
    } else {
        consumers_refresh(c->service->consumers, c->queue);
        c->reply.status = 204;
    }
}

/* -- all of them ----------------------------------------------------------------------------- */

struct queue_page {
    struct call *call;
    struct json_writer w;
    uint64_t count, limit;
    struct queue_options options;
};

static bool add_queue(void *ctx, const struct queue_view *q) {
    struct queue_page *page = ctx;
    if (!call_permits(page->call, ACTION_INSPECT, q->name))
        return true;
    view_whole_queue(page->call->service, &page->call->principal, page->call->now, q, page->options,
                     &page->w);
    return ++page->count < page->limit;
}

/* False: the queues come in the order of their creation. A part of their names asks for that of names. */
static bool read_ranking(struct call *c, const struct span *sort, const struct span *part,
                         const struct span *after, struct ranking_query *ret) {
    struct field_errors *errors = &c->api->errors;
    if (sort->p == NULL && part->n == 0)
        return false;
    ret->by = sort->p != NULL
                  ? (enum ranked_by)parameter_choice(*sort, "sort", ranked_by_names, errors)
                  : RANKED_BY_NAME;
    ret->part = parameter_text(*part, "name", LIMIT_QUEUE_NAME, errors);
    ret->after = parameter_text(*after, "after", LIMIT_QUEUE_NAME, errors);
    if (after->n > 0 && ret->by != RANKED_BY_NAME)
        field_error_add(errors, "", "after", "conflict",
                        "must not be given together with sort, except sort=name");
    return true;
}

void handle_queues(struct call *c) {
    static const char *const names[] = {"limit", "policy",     "sort", "name",
                                        "after", "objectives", NULL};
    struct span values[6];
    struct field_errors *errors = &c->api->errors;
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    struct queue_page page = {
        .call = c,
        .limit = parameter_number(values[0], "limit", 1, LIMIT_BATCH, 100, errors),
        .options.with_objectives = parameter_flag(values[5], "objectives", errors),
        .options.has_no_policy =
            values[1].p != NULL && !parameter_flag(values[1], "policy", errors),
    };
    struct ranking_query ranking = {.limit = page.limit, .options = page.options};
    bool is_ranked = read_ranking(c, &values[2], &values[3], &values[4], &ranking);
    if (!call_is_valid(c))
        return;
    if (is_ranked) {
        ranking_begin(c, &ranking);
        return;
    }

    if (!call_require_if_named(c, ACTION_INSPECT, values[4]))
        return;
    struct json_writer *w = &page.w;
    json_writer_init(w, c->reply.body);
    json_begin(w, '{');
    json_name(w, "queues");
    json_begin(w, '[');
    enum err e = engine_queues(call_engine(c), values[4], add_queue, &page);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    json_end(w, ']');
    view_number(w, "count", page.count);
    json_end(w, '}');
}
