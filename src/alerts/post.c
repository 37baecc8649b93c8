#include "alerts/post.h"

#include "alerts/backlog.h"
#include "alerts/call.h"
#include "alerts/digest.h"
#include "alerts/formats.h"
#include "alerts/triggers.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "base/mem.h"
#include "engine/alert_state.h"
#include "engine/messages.h"
#include "engine/prefetch.h"
#include "engine/queues.h"
#include "net/loop.h"
#include "outbound/answer.h"
#include "outbound/webhook_client.h"
#include "service/dispatcher.h"
#include "service/service.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#define BACKOFF_BASE_MS 5000
#define BACKOFF_CAP_MS 900000
#define RETRIES 10 /* together some 80 minutes */
#define HEADERS_BYTES_MAX (16 * 1024)
#define WINDOW 32768
#define DIGEST_BYTES_MAX (2 * 1024 * 1024) /* of the combined documents */
#define DEFER_MS 30000
/* From the claim of an alert, or the end of its wave. It is then sent with the triggers that are known. */
#define DIAGNOSIS_WAIT_MS 3000
#define DIAGNOSIS_POLL_MS 10
#define DIAGNOSED_PER_DIGEST 5
#define WAVE_POLL_MS 50
#define RING_SIZE 64
#define TEST_KIND "test"

/* A trigger for PagerDuty. `queue` is a hash of the name. */
struct trigger {
    uint64_t key, queue;
    int64_t raised_at;
};

/* A destination that has claimed alerts, or that has asked for a pause. */
struct receiver {
    struct webhook_call call; /* first */
    LIST_ENTRY(receiver) link;
    struct alerts_post *post;
    char *name; /* see need_receiver */
    struct alert_backlog backlog;
    unsigned eligible;     /* alerts that the next call may combine; 0: not decided yet */
    int64_t waiting_since; /* for their diagnoses; by loop_now */
    unsigned sending;      /* alerts in the current call, from the first */
    bool is_resolving;     /* that call resolves an incident, and outlives its alert */
    int64_t retry_ms;      /* if that call fails; 0 leaves the delay to the policy */
    int64_t paused_at, pause_ms;
    struct failing_receiver identity; /* of the current call */
    struct trigger trigger;           /* likewise; its key is 0 for any other call */
};

struct alerts_post {
    struct loop_timer retry; /* first; after a prefetch, a wave or a diagnosis */
    struct service *service;
    struct webhook_client *client;
    struct dispatch_target *target;
    LIST_HEAD(receiver_list, receiver) receivers;
    struct alerts_lookup lookup;
    struct alert_order order;
    struct reachability reachability;
    struct trusted_origins trusted;
    /* Rings, which keep their newest entries: */
    struct alert *retired;                   /* NULL before the first */
    struct url_origin distrusted[RING_SIZE]; /* those that reloads have removed */
    struct trigger accepted[RING_SIZE];      /* the latest of each open key */
    size_t retired_count, distrusted_count, accepted_count;
};

/* -- in -------------------------------------------------------------------------------------- */

const struct alert *alerts_post_find_retired(const struct alerts_post *p, uint64_t receiver) {
    for (size_t i = 0; i < p->retired_count && i < RING_SIZE; i++) {
        if (alert_receiver_id(&p->retired[i]) == receiver)
            return &p->retired[i];
    }
    return NULL;
}

enum err alerts_queue_create(struct engine *e, int64_t now) {
    struct policy policy = policy_default();
    policy.max_retries = RETRIES;
    policy.backoff.base_ms = BACKOFF_BASE_MS;
    policy.backoff.cap_ms = BACKOFF_CAP_MS;
    policy.backoff.jitter = JITTER_EQUAL;
    const struct act act = {.actor = span_str("nixie"), .reason = span_str("the first alert")};
    return engine_create_alert_queue(e, now, span_str(ALERTS_QUEUE), &policy, &act);
}

enum err alerts_post_put(struct alerts_post *p, int64_t now, struct span queue,
                         const struct alert *alert, const struct alert_route *route,
                         struct span body, uint64_t *ret_id) {
    struct engine *e = p->service->engine;
    enum err err = alerts_queue_create(e, now);
    if (err != OK)
        return err;
    struct buf headers;
    struct json_writer w;
    buf_init(&headers, HEADERS_BYTES_MAX);
    json_writer_init(&w, &headers);
    json_begin(&w, '{');
    alert_id_put(&w, "receiver", alert_receiver_id(alert));
    if (route->incident != 0)
        alert_id_put(&w, "incident", route->incident);
    if (route->incident != 0 || route->outlives_alert)
        member_put_text(&w, "action", span_str(route->resolves ? "resolve" : "trigger"));
    if (route->problem != 0)
        alert_id_put(&w, "problem", route->problem);
    if (route->is_notice)
        member_put_text(&w, "notice", span_str("true"));
    member_put_text(&w, "kind",
                    span_str(route->is_test ? TEST_KIND : alert_kind_name(alert->kind)));
    member_put_text(&w, "queue", queue);
    json_end(&w, '}');
    const struct message_new item = {.payload = body,
                                     .headers = buf_span(&headers),
                                     .delay_ms = route->delay_ms > 0 ? route->delay_ms : -1,
                                     .ttl_ms = -1,
                                     .ignores_memory_max = true};
    const struct publish publish = {
        .queue = span_str(ALERTS_QUEUE), .messages = &item, .count = 1, .is_alert = true};
    struct enqueued stored;
    err = engine_publish(e, now, &publish, &stored);
    if (err == OK) {
        alert_order_add(&p->order, alert_position_of(stored.id, item.headers, body));
        dispatch_wake(p->target);
        if (ret_id != NULL)
            *ret_id = stored.id;
    }
    buf_release(&headers);
    return err;
}

bool alerts_post_is_lost(struct engine *e, uint64_t message_id, int64_t raised_at, int64_t now) {
    enum state state;
    return message_id != 0 && now - raised_at >= ALERT_RAISE_AGAIN_MS &&
           engine_message_state(e, span_str(ALERTS_QUEUE), message_id, &state) == OK &&
           state == STATE_DEAD;
}

void alerts_post_retire(struct alerts_post *p, const struct alert *alert) {
    const struct alert *known = alerts_post_find_retired(p, alert_receiver_id(alert));
    if (p->retired == NULL)
        p->retired = mem_alloc(RING_SIZE * sizeof *p->retired);
    /* A known receiver may have a new secret. */
    const size_t i = known != NULL ? (size_t)(known - p->retired) : p->retired_count++ % RING_SIZE;
    p->retired[i] = *alert;
}

/* -- out ------------------------------------------------------------------------------------- */

/* The rest of the pause that the receiver has asked for. It ends if the server's time moves back. */
static int64_t pause_left_ms(const struct receiver *r) {
    const int64_t elapsed_ms = service_now(r->post->service) - r->paused_at;
    return elapsed_ms >= 0 && elapsed_ms < r->pause_ms ? r->pause_ms - elapsed_ms : 0;
}

static void fail(struct dispatch *d, enum dispatch_result result, const char *error_class,
                 const char *error, int64_t delay_ms) {
    log_warn("alert %" PRIu64 " was not delivered: %s: %s", dispatch_message_id(d), error_class,
             error);
    const struct dispatch_outcome outcome = {.result = result,
                                             .delay_ms = delay_ms,
                                             .error_class = span_str(error_class),
                                             .error = span_str(error)};
    dispatch_complete(d, &outcome);
}

static void succeed(struct dispatch *d, const char *detail) {
    dispatch_complete(
        d, &(struct dispatch_outcome){.result = DISPATCH_SUCCEEDED, .detail = span_str(detail)});
}

static void defer(struct dispatch *d, int64_t delay_ms) {
    dispatch_complete(
        d, &(struct dispatch_outcome){.result = DISPATCH_RELEASED, .delay_ms = delay_ms});
}

static bool is_resolution(const struct json *headers) {
    return span_equal_str(member_text(headers, "action"), "resolve");
}

static bool is_test(const struct json *headers) {
    return span_equal_str(member_text(headers, "kind"), TEST_KIND);
}

static bool is_addressed(const struct watch *w, size_t i, const struct json *headers) {
    const struct alert *a = &w->alerts->items[i];
    if (!span_equal_str(member_text(headers, "kind"), alert_kind_name(a->kind)))
        return false;
    if (json_get(headers, "url") == NULL) /* which releases up to 0.11 stored */
        return w->alerts->receivers[i] == alert_id_get(headers, "receiver");
    return a->format == ALERT_JSON && span_equal_str(member_text(headers, "url"), a->url);
}

/* The alert of a message, as the queue has it now; NULL if it is withdrawn. */
static const struct alert *find_alert(const struct alerts_post *p, const struct watch *w,
                                      const struct json *headers, bool resolves) {
    for (size_t i = 0; w != NULL && i < w->alerts->count; i++) {
        if (is_addressed(w, i, headers))
            return &w->alerts->items[i];
    }
    return resolves ? alerts_post_find_retired(p, alert_id_get(headers, "receiver")) : NULL;
}

bool alerts_post_has_receiver(const struct alerts_post *p, const struct json *headers) {
    return find_alert(p, p->lookup.find(p->lookup.ctx, member_text(headers, "queue")), headers,
                      is_resolution(headers)) != NULL;
}

struct reachability *alerts_post_reachability(struct alerts_post *p) {
    return &p->reachability;
}

/* A pager that a reload has replaced still gets the resolutions of its incidents. */
static bool is_trusted(const struct alerts_post *p, const struct url_origin *origin,
                       bool resolves) {
    for (size_t i = 0; resolves && i < MIN(p->distrusted_count, RING_SIZE); i++) {
        if (url_origin_equal(&p->distrusted[i], origin))
            return true;
    }
    return trusted_origins_contain(&p->trusted, origin);
}

struct webhook_client *alerts_post_client(const struct alerts_post *p) {
    return p->client;
}

bool alerts_post_add_call(struct alerts_post *p, struct webhook_call *call,
                          void (*done)(struct webhook_call *), const struct alert_event *event,
                          uint64_t message_id) {
    if (!alert_call_init(call, event->alert, done))
        return false;
    call->is_trusted = is_trusted(p, &call->origin, event->resolves);
    alert_event_write(event, p->service->desk_url, &call->body);
    alert_call_add_headers(p->service, call, event->alert, message_id);
    webhook_client_add(p->client, call);
    return true;
}

static void on_call_done(struct webhook_call *call);

static struct dispatch *backlog_at(const struct receiver *r, unsigned i) {
    return r->backlog.items[i].dispatch;
}

/* Valid until the next call of the engine. */
struct queued_alert {
    struct alert_event event; /* its `alert` is NULL if it is withdrawn */
    struct watch *watch;      /* NULL for the resolution of a removed alert */
    struct span queue;        /* of the watch, or empty */
    uint64_t failures;
    bool is_redriven;
    const struct incident *open; /* that its subject has with this alert, or NULL */
};

static const struct incident *find_incident(const struct watch *w, const struct json *headers) {
    const uint64_t problem = alert_id_get(headers, "problem");
    for (size_t k = 0; w != NULL && k < w->state.count; k++) {
        const struct incident *part = &w->state.incidents[k];
        const int i = alert_list_find(w->alerts, part->kind, part->receiver);
        if (i >= 0 && part->until != 0 &&
            (problem == 0 || part->cause == problem || part->id == problem) &&
            is_addressed(w, (size_t)i, headers))
            return part;
    }
    return NULL;
}

static struct queued_alert read_alert(const struct alerts_post *p, const struct dispatch *d) {
    struct message_view m;
    if (engine_message(p->service->engine, span_str(ALERTS_QUEUE), dispatch_message_id(d), &m) !=
            OK ||
        m.payload.n > ALERT_BODY_MAX)
        m = (struct message_view){0};
    struct json *headers = json_parse_stored(m.headers);
    struct watch *w = p->lookup.find(p->lookup.ctx, member_text(headers, "queue"));
    struct alert_event event = {.document = m.payload,
                                .incident = alert_id_get(headers, "incident"),
                                .resolves = is_resolution(headers)};
    event.alert = is_test(headers)
                      ? p->lookup.find_test(p->lookup.ctx, dispatch_message_id(d),
                                            alert_id_get(headers, "receiver"), event.resolves)
                      : find_alert(p, w, headers, event.resolves);
    const struct incident *open = find_incident(w, headers);
    json_free(headers);
    const struct span queue = w != NULL ? watch_name(w) : span_of(NULL, 0);
    return (struct queued_alert){event, w, queue, m.retry_count, m.redrive_count > 0, open};
}

static bool forms_digest(const struct receiver *r, const struct alert *alert) {
    return r->backlog.items[0].wave != WAVE_NONE || digest_applies(alert);
}

/* True while the next call waits for the triggers of its causes. */
static bool awaits_diagnosis(const struct receiver *r) {
    struct service *s = r->post->service;
    bool is_ready = true;
    if (s->draining || s->is_outbound_off || pause_left_ms(r) > 0 ||
        loop_now(s->loop) - r->waiting_since >= DIAGNOSIS_WAIT_MS)
        return false;
    for (unsigned i = 0; i < r->eligible && i < DIAGNOSED_PER_DIGEST; i++) {
        const struct queued_alert queued = read_alert(r->post, backlog_at(r, i));
        if (queued.event.alert == NULL)
            break;
        is_ready &= triggers_prepare(s, queued.queue, queued.event.document);
        if (!forms_digest(r, queued.event.alert))
            break;
    }
    return !is_ready;
}

/* Appends the document for the next call, and returns the number of alerts in it: those of a digest, or else one. */
static unsigned write_document(const struct receiver *r, const struct alert *alert,
                               struct buf *out) {
    struct json *documents[ALERT_BACKLOG_MAX];
    const unsigned count_max = forms_digest(r, alert) ? r->eligible : 1;
    unsigned count = 0;
    struct buf text = {.max = SIZE_MAX};
    for (size_t bytes = 0; count < count_max && bytes < DIGEST_BYTES_MAX; count++) {
        const struct queued_alert queued = read_alert(r->post, backlog_at(r, count));
        if (queued.event.alert == NULL || queued.event.alert->kind != alert->kind)
            break;
        buf_clear(&text);
        triggers_add(r->post->service, queued.queue, queued.event.document,
                     queued.event.alert->quotes_values, &text);
        if (count == 0)
            buf_add_span(out, buf_span(&text));
        documents[count] = json_parse_container(buf_span(&text));
        bytes += text.n;
    }
    if (count > 1) {
        buf_clear(out);
        digest_write(alert->kind, documents, count, out);
    }
    for (unsigned i = 0; i < count; i++)
        json_free(documents[i]);
    buf_release(&text);
    return count;
}

/* Returns false if the URL is invalid. */
static bool send_first(struct receiver *r, struct queued_alert first) {
    struct buf document = {.max = SIZE_MAX};
    const unsigned count = write_document(r, first.event.alert, &document);
    first.event.document = buf_span(&document);
    const bool is_added = alerts_post_add_call(r->post, &r->call, on_call_done, &first.event,
                                               dispatch_message_id(backlog_at(r, 0)));
    r->sending = is_added ? count : 0;
    r->is_resolving = first.event.resolves;
    r->identity = failing_receiver_of(first.event.alert, first.queue);
    /* The longest backoff, because jitter would scatter a digest into single messages. */
    r->retry_ms =
        count > 1 ? MIN(BACKOFF_BASE_MS << MIN(first.failures + 1, RETRIES), BACKOFF_CAP_MS) : 0;
    buf_release(&document);
    return is_added;
}

/* A test message never becomes a dead letter, which a redrive could turn into a page. */
static void end_test_message(struct alerts_post *p, struct dispatch *d, const char *detail) {
    const uint64_t id = dispatch_message_id(d);
    succeed(d, detail);
    p->lookup.record_test(p->lookup.ctx, id, NULL, NULL);
}

static struct trigger *find_accepted(struct alerts_post *p, uint64_t key) {
    for (struct trigger *t = p->accepted; key != 0 && t < p->accepted + RING_SIZE; t++) {
        if (t->key == key)
            return t;
    }
    return NULL;
}

/* Returns false if it completed the dispatch instead. */
static bool start_call(struct receiver *r, struct dispatch *d) {
    struct alerts_post *p = r->post;
    struct service *s = p->service;
    const int64_t pause_ms = pause_left_ms(r);
    const bool is_test_message = r->backlog.items[0].is_test;
    if (is_test_message && read_alert(p, d).event.alert == NULL) {
        end_test_message(p, d, "not sent: the test no longer needs it");
        return false;
    }
    if (s->draining || s->is_outbound_off || pause_ms > 0) {
        defer(d, pause_ms);
        return false;
    }
    const struct queued_alert first = read_alert(p, d);
    const struct alert_event event = first.event;
    struct trigger *open = find_accepted(p, event.incident);
    if (open != NULL && event.resolves) /* even a call that fails may take effect */
        open->key = 0;
    const bool is_trigger = event.incident != 0 && !event.resolves && !is_test_message;
    r->trigger = (struct trigger){is_trigger ? event.incident : 0, hash64(first.queue, 0),
                                  r->backlog.items[0].raised_at};
    if (event.alert == NULL)
        fail(d, DISPATCH_REJECTED, "Withdrawn", "the queue's policy has no such alert any more", 0);
    else if (is_trigger && alert_state_find(&first.watch->state, event.incident) == NULL)
        /* A retry that followed the resolution would open an incident that nothing resolves. */
        succeed(d, "not sent: the incident is already resolved");
    else if (is_trigger && open != NULL && open->queue != r->trigger.queue &&
             r->trigger.raised_at - open->raised_at < event.alert->repeat_ms)
        succeed(d, "not sent: another queue has opened the incident");
    else if (!send_first(r, first))
        fail(d, DISPATCH_REJECTED, "Transfer", "the URL is invalid", 0);
    else
        return true;
    return false;
}

/* The receiver does not get this key's recovery, so the key ends with the incident that has replaced it. */
static void keep_key_open(const struct queued_alert *recovery, uint64_t key) {
    struct incident part = *recovery->open;
    part.id = key;
    (void)alert_state_add(&recovery->watch->state, part);
}

/* Completes the dispatch and returns true if the alert must not be sent now. */
static bool withhold(struct alerts_post *p, const struct claimed_alert *a) {
    if (a->position.subject == 0)
        return false;
    const struct queued_alert queued = read_alert(p, a->dispatch);
    const bool is_recovery = a->position.is_recovery;
    const bool is_outdated =
        is_recovery ? queued.open != NULL : queued.is_redriven && queued.open == NULL;
    if (queued.event.alert == NULL)
        return false;
    const struct alert_opposites opposites =
        alert_order_opposites(&p->order, a->position, service_now(p->service));
    if (is_outdated && !opposites.has_later) {
        if (is_recovery && a->position.resolved_key != 0 &&
            queued.event.alert->format == ALERT_JSON)
            keep_key_open(&queued, a->position.resolved_key);
        alert_order_remove(&p->order, a->position);
        succeed(a->dispatch, "not sent: the state has changed since");
        return true;
    }
    if (!is_recovery || opposites.wait_ms == 0)
        return false;
    defer(a->dispatch, opposites.wait_ms);
    return true;
}

/* Sets `eligible`. Returns false if all alerts wait for their waves. */
static bool select_alerts(struct receiver *r) {
    r->eligible = alert_backlog_select(&r->backlog, r->post->service);
    if (r->eligible == 0)
        return false;
    /* Outside a wave, a recovery may follow its alert in this backlog, so it is examined only at the front. */
    const bool is_wave = r->backlog.items[0].wave != WAVE_NONE;
    r->waiting_since = is_wave ? loop_now(r->post->service->loop) : r->backlog.items[0].claimed_at;
    for (unsigned i = is_wave ? r->eligible : 1; i-- > 0;) {
        if (withhold(r->post, &r->backlog.items[i])) {
            alert_backlog_remove(&r->backlog, i, 1);
            r->eligible = is_wave ? r->eligible - 1 : 0;
        }
    }
    return true;
}

static void receiver_free(struct receiver *r) {
    LIST_REMOVE(r, link);
    free(r->name);
    free(r);
}

static bool prefetch_backlog(const struct receiver *r) {
    uint64_t ids[ALERT_BACKLOG_MAX];
    for (unsigned i = 0; i < r->backlog.count; i++)
        ids[i] = dispatch_message_id(backlog_at(r, i));
    return engine_prefetch(r->post->service->engine, ids, r->backlog.count, PREFETCH_VIEW);
}

/* Starts the receiver's next call, or frees the receiver unless it is paused. */
static void advance(struct receiver *r) {
    if (!alert_order_load(&r->post->order) || !prefetch_backlog(r)) {
        loop_timer_start(&r->post->retry, PREFETCH_RETRY_MS);
        return;
    }
    while (r->backlog.count > 0) {
        if (r->eligible == 0) { /* alerts that arrive during a diagnosis do not join the call */
            if (select_alerts(r))
                continue;
            loop_timer_start(&r->post->retry, WAVE_POLL_MS);
            return;
        }
        if (awaits_diagnosis(r)) {
            loop_timer_start(&r->post->retry, DIAGNOSIS_POLL_MS);
            return;
        }
        if (start_call(r, backlog_at(r, 0)))
            return;
        alert_backlog_remove(&r->backlog, 0, 1);
        r->eligible = 0;
    }
    if (pause_left_ms(r) == 0)
        receiver_free(r);
}

static void fail_call(struct receiver *r) {
    const struct webhook_result *result = &r->call.result;
    r->paused_at = service_now(r->post->service);
    r->pause_ms = 1000 * result->retry_after_seconds;
    if (r->pause_ms == 0 && answer_is_throttling(result->status, false))
        r->pause_ms = BACKOFF_BASE_MS;
    char error[ALERT_ERROR_SIZE];
    alert_call_describe_failure(&r->call, error);
    const bool is_final = result->refusal != ADDRESS_ALLOWED;
    if (!r->backlog.items[0].is_test)
        reachability_note_failure(&r->post->reachability, &r->identity, result->error_class,
                                  is_final, r->paused_at);
    for (unsigned i = 0; i < r->sending; i++)
        fail(backlog_at(r, i), is_final ? DISPATCH_REJECTED : DISPATCH_FAILED, result->error_class,
             error, r->retry_ms);
}

static void accept_call(struct receiver *r) {
    struct alerts_post *p = r->post;
    struct trigger *open = find_accepted(p, r->trigger.key);
    if (r->trigger.key != 0)
        *(open != NULL ? open : &p->accepted[p->accepted_count++ % RING_SIZE]) = r->trigger;
    reachability_note_success(&p->reachability, r->identity.id);
    for (unsigned i = 0; i < r->sending; i++) {
        alert_order_remove(&p->order, r->backlog.items[i].position);
        succeed(backlog_at(r, i), "");
    }
}

/* Returns true if it has completed the message. After a failure, only the resolution of an incident is tried again. */
static bool finish_test_call(struct receiver *r) {
    struct alerts_post *p = r->post;
    struct dispatch *d = backlog_at(r, 0);
    const char *error_class = alert_call_error_class(&r->call);
    char error[ALERT_ERROR_SIZE];
    alert_call_describe_failure(&r->call, error);
    p->lookup.record_test(p->lookup.ctx, dispatch_message_id(d), error_class, error);
    if (error_class[0] == '\0' || r->is_resolving)
        return false;
    end_test_message(p, d, "not delivered: a test is not repeated");
    return true;
}

static void on_call_done(struct webhook_call *call) {
    struct receiver *r = (struct receiver *)call;
    const bool is_completed = r->backlog.items[0].is_test && finish_test_call(r);
    if (alert_call_error_class(call)[0] == '\0') {
        accept_call(r);
    } else if (!is_completed && !call->result.is_cancelled) {
        fail_call(r);
    } else {
        for (unsigned i = 0; !is_completed && i < r->sending; i++)
            defer(backlog_at(r, i), 0);
    }
    alert_backlog_remove(&r->backlog, 0, r->sending);
    r->sending = r->eligible = 0;
    webhook_call_release(call);
    advance(r);
}

static struct receiver *need_receiver(struct alerts_post *p, const struct json *headers) {
    const struct span name =
        member_text(headers, json_get(headers, "url") != NULL ? "url" : "receiver");
    for (struct receiver *r = LIST_FIRST(&p->receivers); r != NULL; r = LIST_NEXT(r, link)) {
        if (span_equal_str(name, r->name))
            return r;
    }
    struct receiver *r = mem_alloc(sizeof *r);
    r->post = p;
    r->name = mem_alloc(name.n + 1);
    if (name.n > 0)
        memcpy(r->name, name.p, name.n);
    LIST_INSERT_HEAD(&p->receivers, r, link);
    return r;
}

static enum alert_wave wave_of(const struct alerts_post *p, const struct json *headers,
                               struct alert_position position) {
    const struct span queue = member_text(headers, "queue");
    const struct alert *alert = find_alert(p, p->lookup.find(p->lookup.ctx, queue), headers, false);
    if (position.subject == 0 || queue.n == 0 || alert == NULL || !alert_is_for_chat(alert))
        return WAVE_NONE;
    return position.is_recovery ? WAVE_RECOVERED : WAVE_UNHEALTHY;
}

static void send_alert(void *ctx, int64_t now, struct dispatch *d, const struct message_view *m) {
    (void)now;
    struct alerts_post *p = ctx;
    struct json *headers = json_parse_stored(m->headers);
    struct receiver *r = need_receiver(p, headers);
    const struct alert_position position = alert_position_of(m->id, m->headers, m->payload);
    alert_order_add(&p->order, position); /* it may have been redriven */
    if (r->backlog.count == ALERT_BACKLOG_MAX)
        defer(d, DEFER_MS);
    else
        r->backlog.items[r->backlog.count++] =
            (struct claimed_alert){.dispatch = d,
                                   .position = position,
                                   .wave = wave_of(p, headers, position),
                                   .is_test = is_test(headers),
                                   .raised_at = m->created_at,
                                   .claimed_at = loop_now(p->service->loop)};
    json_free(headers);
}

/* Calls start only here, after the whole batch has arrived, so that its alerts can form a digest. */
static void flush_alerts(void *ctx) {
    struct alerts_post *p = ctx;
    for (struct receiver *r = LIST_FIRST(&p->receivers), *next; r != NULL; r = next) {
        next = LIST_NEXT(r, link);
        if (r->sending == 0)
            advance(r);
    }
    webhook_client_flush(p->client);
}

static void on_retry(struct loop_timer *t) {
    flush_alerts(t);
}

/* -- life cycle ------------------------------------------------------------------------------ */

struct alerts_post *alerts_post_new(struct service *service, const struct alert_routing *routing,
                                    struct alerts_lookup lookup) {
    struct alerts_post *p = mem_alloc(sizeof *p);
    const struct dispatch_config config = {.queue = span_str(ALERTS_QUEUE),
                                           .protocol = "push",
                                           .send = send_alert,
                                           .flush = flush_alerts,
                                           .ctx = p};
    p->service = service;
    loop_timer_init(service->loop, &p->retry, on_retry);
    p->lookup = lookup;
    alert_order_init(&p->order, service->engine);
    p->client = webhook_client_new(service->loop);
    p->target = dispatch_open(service->dispatcher, &config);
    alerts_post_configure(p, routing);
    return p;
}

void alerts_post_start(struct alerts_post *p) {
    dispatch_set_window(p->target, (struct dispatch_window){WINDOW, SIZE_MAX});
}

void alerts_post_configure(struct alerts_post *p, const struct alert_routing *routing) {
    for (size_t i = 0; i < p->trusted.count; i++) {
        if (!trusted_origins_contain(&routing->trusted, &p->trusted.items[i]))
            p->distrusted[p->distrusted_count++ % RING_SIZE] = p->trusted.items[i];
    }
    p->trusted = routing->trusted;
    const struct address_rules rules = {.level = routing->allows_private ? ADDRESSES_ANY
                                                                         : ADDRESSES_NOT_PRIVATE};
    webhook_client_configure(p->client, &rules, NULL);
}

void alerts_post_free(struct alerts_post *p) {
    webhook_client_free(p->client);
    loop_timer_close(&p->retry);
    dispatch_close(p->target);
    for (struct receiver *r = LIST_FIRST(&p->receivers), *next; r != NULL; r = next) {
        next = LIST_NEXT(r, link);
        receiver_free(r);
    }
    alert_order_release(&p->order);
    free(p->retired);
    free(p);
}

void alerts_post_turn(struct alerts_post *p) {
    webhook_client_poll(p->client);
}

void alerts_post_cancel(struct alerts_post *p) {
    webhook_client_stop(p->client);
}
