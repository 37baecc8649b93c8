#include "api/sources/sources.h"

#include "alerts/alerts.h"
#include "api/access.h"
#include "api/parameters.h"
#include "api/sources/previews.h"
#include "api/view.h"
#include "api/work.h"
#include "base/mem.h"
#include "engine/prefetch.h"
#include "engine/sources.h"
#include "sources/auth.h"
#include "sources/dialects.h"
#include "sources/runner/request.h"
#include "sources/runner/session.h"
#include "sources/runner/sources.h"
#include "sources/skip_request.h"

#include <stdio.h>
#include <stdlib.h>

/* -- reading --------------------------------------------------------------------------------- */

struct source_definition *source_definition_load(const struct engine *e, struct span name) {
    struct source_view v;
    struct field_errors errors = {0};
    return engine_source(e, name, &v) ? source_definition_new(name, v.definition, &errors) : NULL;
}

static void put_definition(struct json_writer *w, const struct source_view *v) {
    const struct json *url = json_get(v->definition, "url");
    const struct connector *connector =
        json_is(url, JSON_STRING) ? connector_find((const char *)json_string(url).p) : NULL;
    view_text(w, "name", v->name);
    view_str(w, "kind", connector ? connector->name : "unknown");
    json_put_raw(w, span_of(v->text.p + 1, v->text.n - 2)); /* the members, without the braces */
    const struct json *copy = json_get(v->definition, "copy");
    bool copies = json_is(copy, JSON_BOOL) && json_bool(copy);
    view_flag(w, "removes_records", connector && connector->removes_records && !copies);
}

static void put_credentials(struct json_writer *w, const char *name,
                            struct credential_provider *provider) {
    if (provider == NULL)
        return;
    struct credential_state s;
    credential_provider_state(provider, &s);
    json_name(w, name);
    json_begin(w, '{');
    view_str(w, "method", s.method);
    view_text_or_null(w, "origin", span_str(s.origin));
    view_flag(w, "valid", s.is_valid);
    view_time_or_null(w, "expires_at", s.expires_at != TIME_NEVER ? s.expires_at : 0);
    view_time_or_null(w, "renewed_at", s.renewed_at);
    view_text_or_null(w, "error", span_str(s.error));
    view_time_or_null(w, "failing_since", s.failing_since);
    view_number(w, "renewals", s.renewals);
    view_number(w, "failures", s.failures);
    json_end(w, '}');
}

static void put_source(struct json_writer *w, struct service *service,
                       const struct source_view *v) {
    struct source_status s = {.state = SOURCE_FAILING,
                              .lag = -1,
                              .error = "this server cannot run the source; see its log",
                              .stalls = span_str("[]")};
    (void)sources_status(service->sources, v->name, &s);
    put_definition(w, v);
    view_flag(w, "paused", v->is_paused);
    json_name(w, "status");
    json_begin(w, '{');
    view_str(w, "state", source_state_name(s.state));
    json_name(w, "lag");
    if (s.lag >= 0)
        json_put_i64(w, s.lag);
    else
        json_put_null(w);
    if (s.is_outbox) {
        json_name(w, "oldest_seconds");
        if (s.lag >= 0)
            json_put_i64(w, source_oldest_seconds(&s, service_now(service)));
        else
            json_put_null(w);
        view_number(w, "repeated", s.totals.repeated);
    }
    view_text_or_null(w, "error", span_str(s.error));
    view_text_or_null(w, "warning", span_str(s.warning));
    view_time_or_null(w, "failing_since", s.failing_since);
    view_number(w, "collected", s.totals.collected);
    view_number(w, "consumed", s.totals.consumed);
    view_number(w, "sent", s.totals.sent);
    view_number(w, "unsent", s.unsent);
    view_number(w, "lost", s.totals.lost);
    view_number(w, "errors", s.totals.errors);
    put_credentials(w, "credentials", s.credentials);
    put_credentials(w, "registry_credentials", s.registry_credentials);
    json_name(w, "stalls");
    previews_write(w, service->engine, v->name, s.stalls);
    json_end(w, '}');
}

void reply_no_source(struct reply *reply) {
    reply_problem(reply, 404, "no such source", "there is no source of that name");
}

/* False when the reply is set. */
static bool find_source(struct call *c, struct span name, struct source_view *ret) {
    if (engine_source(call_engine(c), name, ret))
        return true;
    reply_no_source(&c->reply);
    return false;
}

void handle_source(struct call *c) {
    struct source_view v;
    if (!find_source(c, c->queue, &v))
        return;
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    put_source(&w, c->service, &v);
    json_end(&w, '}');
}

void handle_sources(struct call *c) {
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    json_name(&w, "sources");
    json_begin(&w, '[');
    size_t count = 0;
    for (struct source_view v; engine_source_at(call_engine(c), count, &v); count++) {
        json_begin(&w, '{');
        put_source(&w, c->service, &v);
        json_end(&w, '}');
    }
    json_end(&w, ']');
    view_number(&w, "count", count);
    json_end(&w, '}');
}

/* -- pausing and removing ---------------------------------------------------------------------- */

/* For a change to an existing source. False when the reply is set. */
static bool begin_change(struct call *c, struct act *ret) {
    static const char *const names[] = {"reason", NULL};
    struct span reason;
    query_read(c->request->query, names, &reason, &c->api->scratch, &c->api->errors);
    ret->reason = parameter_text(reason, "reason", LIMIT_AUDIT_REASON, &c->api->errors);
    struct source_view v;
    return call_actor(c, &ret->actor) && call_is_valid(c) && find_source(c, c->queue, &v);
}

static void set_paused(struct call *c, bool is_paused) {
    struct act act;
    if (!begin_change(c, &act))
        return;
    enum err e = engine_source_pause(call_engine(c), c->now, c->queue, is_paused, &act);
    sources_refresh(c->service->sources);
    if (e == OK)
        handle_source(c);
    else
        reply_error(&c->reply, e);
}

void handle_source_pause(struct call *c) {
    set_paused(c, true);
}

void handle_source_resume(struct call *c) {
    set_paused(c, false);
}

void handle_source_withdraw(struct call *c) {
    struct act act;
    uint64_t count;
    if (!begin_change(c, &act))
        return;
    c->comes_again = !engine_prefetch_unsent(call_engine(c), c->queue);
    if (c->comes_again)
        return;
    enum err e = engine_source_withdraw(call_engine(c), c->now, c->queue, &act, &count);
    if (e != OK) {
        reply_error(&c->reply, e);
        return;
    }
    struct json_writer w;
    json_writer_init(&w, c->reply.body);
    json_begin(&w, '{');
    view_number(&w, "withdrawn", count);
    json_end(&w, '}');
}

void handle_source_delete(struct call *c) {
    struct act act;
    if (!begin_change(c, &act))
        return;
    c->comes_again = !engine_prefetch_unsent(call_engine(c), c->queue);
    if (c->comes_again)
        return;
    enum err e = engine_source_remove(call_engine(c), c->now, c->queue, &act);
    sources_refresh(c->service->sources);
    if (e == OK)
        c->reply.status = 204;
    else
        reply_error(&c->reply, e);
}

/* -- returning letters ------------------------------------------------------------------------- */

static const char *return_refusal(const struct source_definition *d) {
    if (d == NULL)
        return "this server cannot run the source; see its log";
    if (d->config.copies)
        return "the source only copies, so the broker still has the letters";
    return d->connector->return_refusal;
}

bool source_require_return(struct call *c, struct span name) {
    struct source_view v;
    if (!call_require(c, ACTION_ADMINISTER, WHOLE_SERVER) || !find_source(c, name, &v))
        return false;
    struct source_definition *d = source_definition_load(call_engine(c), name);
    const char *refusal = return_refusal(d);
    if (refusal)
        reply_problem(&c->reply, 409, "cannot return", "%s", refusal);
    source_definition_free(d);
    return refusal == NULL;
}

enum err source_return_start(struct call *c, const struct job_new *job, uint32_t *ret_number) {
    struct engine *engine = call_engine(c);
    struct source_view v;
    bool was_paused = engine_source(engine, job->queue, &v) && v.is_paused;
    enum err e = engine_source_pause(engine, c->now, job->queue, true, &job->act);
    if (e != OK)
        return e;
    e = engine_job_start(engine, c->now, job, ret_number);
    if (e != OK && engine_source_pause(engine, c->now, job->queue, was_paused, &job->act) != OK)
        e = ERR_DISK_FULL;
    sources_refresh(c->service->sources);
    return e;
}

/* -- requests that wait for the broker --------------------------------------------------------- */

struct broker_work {
    struct work work; /* first */
    struct source_request *request;
    struct source_definition *definition; /* to be stored */
    bool is_dry_run, is_probed, replaces;
    struct act act;
    struct span queue; /* of a skip */
    char *texts;
};

static void release(struct work *work) {
    struct broker_work *b = (struct broker_work *)work;
    source_request_release(b->request);
    source_definition_free(b->definition);
    free(b->texts);
    free(b);
}

static void put_list(struct json_writer *w, const char *name, struct span items) {
    json_name(w, name);
    json_begin(w, '[');
    json_put_raw(w, items);
    json_end(w, ']');
}

static void put_warning(struct json_writer *w, const char *message) {
    json_begin(w, '{');
    view_str(w, "message", message);
    view_str(w, "code", "broker");
    json_end(w, '}');
}

/* Recognizes equal URLs with patterns of which one covers the other. */
static bool shares_dead_topics(const struct source_config *config, const struct json *other) {
    const struct json *url = json_get(other, "url"), *dead = json_get(other, "dead");
    if (!json_is(url, JSON_STRING) || !span_equal_str(json_string(url), config->url) ||
        !json_is(dead, JSON_ARRAY))
        return false;
    for (size_t i = 0; i < json_count(dead); i++) {
        for (size_t k = 0; json_is(json_at(dead, i), JSON_STRING) && k < config->dead.count; k++) {
            const struct span a = json_string(json_at(dead, i)),
                              b = span_str(config->dead.items[k]);
            if (source_pattern_matches(a, b) || source_pattern_matches(b, a))
                return true;
        }
    }
    return false;
}

/* Every source of a log reads all of its records. */
static void warn_of_overlaps(struct json_writer *w, const struct engine *e,
                             const struct source_definition *d) {
    struct source_view other;
    for (size_t i = 0; d->connector->is_log && engine_source_at(e, i, &other); i++) {
        if (span_equal_str(other.name, d->name) ||
            !shares_dead_topics(&d->config, other.definition))
            continue;
        char text[2 * SOURCE_TEXT_MAX];
        snprintf(text, sizeof text,
                 "The source %.*s also collects some of these topics. A letter that is redriven "
                 "from both queues is sent twice.",
                 (int)other.name.n, other.name.p);
        put_warning(w, text);
    }
}

/* Writes the connector's notes, and the warnings that depend on the server's state. */
static void put_notes(struct json_writer *w, struct engine *e, const struct source_definition *d,
                      struct span notes) {
    json_name(w, "notes");
    json_begin(w, '[');
    if (notes.n > 0)
        json_put_raw(w, notes);
    struct queue_view q;
    if (d->config.live.count > 0 && engine_queue_brief(e, span_str(d->name), &q) == OK &&
        q.policy->order == ORDER_NONE)
        put_warning(
            w,
            "The existing queue does not keep the order per key. Set its `order` to block or park.");
    warn_of_overlaps(w, e, d);
    json_end(w, ']');
}

static bool member_equals(const struct json *object, const char *name, const char *text) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) && span_equal_str(json_string(v), text);
}

/* Two sources would both store each row. False when the reply is set. */
static bool check_outbox_is_free(const struct engine *e, const struct source_definition *d,
                                 struct reply *reply) {
    struct source_view other;
    for (size_t i = 0; d->config.outbox != NULL && engine_source_at(e, i, &other); i++) {
        if (!span_equal_str(other.name, d->name) &&
            member_equals(other.definition, "url", d->config.url) &&
            member_equals(other.definition, "outbox", d->config.outbox)) {
            reply_problem(reply, 409, "source exists", "the source %.*s already reads this table",
                          (int)other.name.n, other.name.p);
            return false;
        }
    }
    return true;
}

/* False when the reply is set. */
static bool store(struct broker_work *b) {
    struct service *s = b->work.api->service;
    const struct source_definition *d = b->definition;
    struct source_put put = {.name = span_str(d->name),
                             .definition = buf_span(&d->text),
                             .is_live = d->config.live.count > 0,
                             .writes_back = d->config.dlt != NULL,
                             .is_dry_run = b->is_dry_run};
    struct source_definition *old = source_definition_load(s->engine, put.name);
    bool is_other_kind = old && old->connector != d->connector;
    bool is_unchanged = old && span_equal(buf_span(&old->text), put.definition);
    bool is_kept = old && !b->replaces && !is_unchanged;
    if (old)
        put.backlog =
            source_backlog_after_change(old, d, engine_source_collected(s->engine, put.name));
    char shortage[SOURCE_TEXT_MAX];
    bool has_room = old || s->draining || sources_have_room(s->sources, d->connector, shortage);
    b->work.reply.status = old || b->is_dry_run ? 200 : 201;
    source_definition_free(old);
    if (is_other_kind || is_kept) {
        reply_problem(&b->work.reply, 409, "source exists", "%s",
                      is_other_kind ? "a source of that name reads another kind of broker"
                                    : "it has a different definition; use replace to change it");
        return false;
    }
    if (!check_outbox_is_free(s->engine, d, &b->work.reply))
        return false;
    if (s->draining) {
        reply_problem(&b->work.reply, 503, "draining", "the server is shutting down");
        return false;
    }
    if (!has_room) {
        reply_problem(&b->work.reply, 409, "too many sources", "%s", shortage);
        return false;
    }
    enum err e = engine_source_put(s->engine, service_now(s), &put, &b->act);
    /* `nixie apply` repeats a definition without a connection test, and must not end a failure. */
    if (e == OK && is_unchanged && b->replaces && b->is_probed && !b->is_dry_run)
        sources_forget_missing_queues(s->sources, put.name);
    sources_refresh(s->sources);
    if (e == ERR_TOO_LARGE)
        reply_problem(&b->work.reply, 409, "too many sources", "the limit is %d", SOURCES_MAX);
    else if (e != OK)
        reply_error(&b->work.reply, e);
    return e == OK;
}

static void name_experimental_parts(struct reply *reply, const struct connector *connector,
                                    const char *dialect) {
    const char *const header = "Nixie-Experimental";
    if (!connector->is_stable && dialect != NULL)
        reply_header(reply, header, "%s, %s", connector->name, dialect);
    else if (!connector->is_stable || dialect != NULL)
        reply_header_text(reply, header, dialect != NULL ? dialect : connector->name);
}

static bool put_step(struct work *work) {
    struct broker_work *b = (struct broker_work *)work;
    struct source_reply found = {0};
    if (b->request && !source_request_poll(b->request, &found))
        return false;
    if (found.error) {
        reply_problem(&work->reply, found.is_refused ? 409 : 424, "connection test failed", "%s",
                      found.error);
        return true;
    }
    if (!store(b))
        return true;
    const struct source_definition *d = b->definition;
    name_experimental_parts(&work->reply, d->connector, found.experimental_dialect);
    struct source_view v = {
        .name = span_str(d->name), .text = buf_span(&d->text), .definition = d->json};
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    json_begin(&w, '{');
    if (!b->is_dry_run && engine_source(work->api->service->engine, v.name, &v))
        put_source(&w, work->api->service, &v);
    else
        put_definition(&w, &v);
    view_flag(&w, "dry_run", b->is_dry_run);
    if (b->request) {
        put_list(&w, "topics", found.topics);
        put_notes(&w, work->api->service->engine, d, found.notes);
    }
    json_end(&w, '}');
    return true;
}

/* NULL when the reply is set. */
static struct source_definition *read_definition(struct call *c) {
    const struct json *json;
    if (!call_body(c, true, &json))
        return NULL;
    struct source_definition *d = source_definition_new(c->queue, json, &c->api->errors);
    if (d == NULL) {
        reply_fields(&c->reply, &c->api->errors);
        return NULL;
    }
    struct source_session session;
    source_session_init(&session, c->service, d);
    if (source_auth_check(&session.context, d->connector) &&
        d->connector->check(&session.context) && source_dialect_check(&session.context))
        return d;
    source_text_copy(session.context.error, session.error);
    field_error_add(&c->api->errors, "", "source", "out_of_range", "cannot be used: %s",
                    session.error);
    reply_fields(&c->reply, &c->api->errors);
    source_definition_free(d);
    return NULL;
}

void handle_source_put(struct call *c) {
    static const char *const names[] = {"dry_run", "probe", "reason", "replace", NULL};
    struct field_errors *errors = &c->api->errors;
    struct span values[4], texts[2];
    query_read(c->request->query, names, values, &c->api->scratch, errors);
    bool is_dry_run = parameter_flag(values[0], "dry_run", errors);
    bool probes = values[1].p == NULL || parameter_flag(values[1], "probe", errors);
    bool replaces = values[3].p == NULL || parameter_flag(values[3], "replace", errors);
    texts[1] = parameter_text(values[2], "reason", LIMIT_AUDIT_REASON, errors);
    if (span_equal_str(c->queue, ALERTS_QUEUE))
        field_error_add(errors, "", "name", "not_allowed", "is reserved for the queue of alerts");
    struct source_definition *d =
        call_actor(c, &texts[0]) && call_is_valid(c) ? read_definition(c) : NULL;
    if (d == NULL)
        return;
    struct broker_work *b = mem_alloc(sizeof *b);
    *b = (struct broker_work){.work = {.step = put_step, .release = release},
                              .definition = d,
                              .is_dry_run = is_dry_run,
                              .is_probed = probes,
                              .replaces = replaces,
                              .texts = spans_keep(texts, 2)};
    b->act = (struct act){texts[0], texts[1]};
    if (probes)
        b->request =
            source_request_probe(c->service, source_definition_new(c->queue, d->json, errors));
    c->is_stateful = true;
    work_begin(c, &b->work);
}

static bool skip_step(struct work *work) {
    const struct broker_work *b = (struct broker_work *)work;
    struct source_reply reply;
    if (!source_request_poll(b->request, &reply))
        return false;
    struct json_writer w;
    json_writer_init(&w, work->reply.body);
    if (reply.error)
        reply_problem(&work->reply, 409, "cannot skip", "%s", reply.error);
    else
        previews_write(&w, work->api->service->engine, b->queue, reply.object);
    return true;
}

void handle_source_skip(struct call *c) {
    struct act act;
    const struct json *body;
    if (!begin_change(c, &act) || !call_body(c, true, &body))
        return;
    const struct skip_request skip = skip_request_read(body, &c->api->errors);
    if (!call_is_valid(c))
        return;
    struct source_definition *d = source_definition_load(call_engine(c), c->queue);
    if (d == NULL || d->connector->skip == NULL) {
        reply_problem(&c->reply, 409, "cannot skip", "this kind of source has no consumer offsets");
        source_definition_free(d);
        return;
    }
    struct broker_work *b = mem_alloc(sizeof *b);
    b->work = (struct work){.step = skip_step, .release = release};
    b->queue = c->queue;
    b->texts = spans_keep(&b->queue, 1);
    b->request = source_request_skip(c->service, d, call_take_body(c), &skip, &act);
    work_begin(c, &b->work);
}
