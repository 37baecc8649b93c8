#include "protocols/sqs/handler.h"

#include "http/origin.h"
#include "net/loop.h"
#include "protocols/sqs/access.h"
#include "protocols/sqs/bindings.h"
#include "protocols/sqs/form.h"
#include "protocols/sqs/operations.h"
#include "protocols/sqs/settings.h"
#include "service/failures.h"
#include "service/identity.h"

#include "base/limits.h"
#include "base/mem.h"
#include "engine/prefetch.h"
#include "net/refusals.h"
#include "service/http_call.h"

#include <stdlib.h>
#include <strings.h>

#define KEEP_BYTES (1024 * 1024) /* a buffer that grew larger is freed after its request */

/* Who is at the other end of a connection. */
struct caller {
    struct http_call http;
    struct sqs *sqs;
    struct progress progress;
    struct { /* the waiting request, for is_still_authorized */
        struct credential credential;
        const struct operation *operation;
        bool is_xml;
        struct buf queue;
    } poll;
};

static void *opened(void *self, struct connection *k) {
    struct caller *caller = mem_alloc(sizeof *caller);
    caller->sqs = self;
    http_call_init(&caller->http, caller->sqs->service, k);
    buf_init(&caller->poll.queue, SIZE_MAX);
    return caller;
}

static void closed(void *user) {
    struct caller *caller = user;
    http_call_release(&caller->http);
    buf_release(&caller->poll.queue);
    free(caller);
}

/* -- who may ----------------------------------------------------------------------------------- */

/* Behind the next slash, which a presigned URL has encoded. */
static struct span behind_slash(struct span s) {
    for (size_t i = 0; i < s.n; i++) {
        if (s.p[i] == '/')
            return span_of(s.p + i + 1, s.n - i - 1);
        if (s.p[i] == '%' && s.n - i >= 3 && strncasecmp((const char *)s.p + i, "%2f", 3) == 0)
            return span_of(s.p + i + 3, s.n - i - 3);
    }
    return span_of(NULL, 0);
}

/* What stands between two marks in the header Authorization, or in the query: "Credential=KEY/DATE/REGION/sqs/...". */
static struct span region_of(const struct sqs_settings *t, const struct request *r) {
    if (t->region.n > 0)
        return t->region;
    static const char mark[] = "Credential=";
    struct span s = r->authorization.n > 0 ? r->authorization : r->query;
    const uint8_t *at = s.n > 0 ? memmem(s.p, s.n, mark, sizeof mark - 1) : NULL;
    s = at != NULL ? span_of(at, s.n - (size_t)(at - s.p)) : span_of(NULL, 0);
    s = behind_slash(behind_slash(s));
    size_t n = 0;
    while (n < s.n && n < SQS_REGION_MAX &&
           ((s.p[n] >= 'a' && s.p[n] <= 'z') || (s.p[n] >= '0' && s.p[n] <= '9') || s.p[n] == '-'))
        n++;
    return n > 0 ? span_of(s.p, n) : span_str("us-east-1");
}

/* A token, which an SDK sends as that of its session: AWS_SESSION_TOKEN. */
static struct span token_of(const struct request *r) {
    struct span token = request_header(r, "X-Amz-Security-Token");
    return token.p != NULL ? token : form_find(r->query, "X-Amz-Security-Token");
}

static bool is_allowed(struct call *c) {
    const struct service *s = c->service;
    bool has_keys = access_has_keys(c->sqs);
    const struct origin_rules rules = {.asks_for_token = s->identities->token != NULL || has_keys,
                                       .names = s->names};
    struct request_failure failure;
    if (!origin_is_good(&rules, c->request, &failure))
        return call_fail(c, FAULT_ACCESS_DENIED, "%s", failure.detail);
    const struct principal p =
        authenticate_token(c->service, token_of(c->request), service_system_time(c->service));
    if (has_keys && p.kind != PRINCIPAL_NAMED_TOKEN)
        return access_is_signed(c);
    c->principal = p;
    return p.kind != PRINCIPAL_NONE || call_fail(c, FAULT_INVALID_TOKEN, NULL);
}

static bool is_at_work(struct call *c) {
    const struct service *s = c->service;
    if (!s->draining && c->sqs->http->inflight < s->limits.inflight_max)
        return true;
    if (!s->draining)
        refusal_note(s->loop, SERVER_LIMIT_REQUESTS, connection_peer(c->connection));
    return call_fail(c, FAULT_UNAVAILABLE, NULL);
}

/* It is read at once, on the loop's thread. */
static bool is_short(struct call *c) {
    return c->request->body.n <= LIMIT_SQS_BODY ||
           call_fail(c, FAULT_BATCH_REQUEST_TOO_LONG, "A request cannot be longer than %d bytes.",
                     LIMIT_SQS_BODY);
}

/* -- requests ---------------------------------------------------------------------------------- */

static void begin(struct call *c, struct caller *caller, const struct request *r) {
    *c = (struct call){.sqs = caller->sqs,
                       .service = caller->sqs->service,
                       .connection = caller->http.connection,
                       .request = r,
                       .progress = &caller->progress,
                       .now = service_now(caller->sqs->service),
                       .region = region_of(caller->sqs->settings, r)};
    buf_clear(&caller->sqs->message);
    wire_choose(c);
}

/* The queue that QueueUrl names, or the path that was asked. */
static bool find_queue(struct call *c) {
    struct span url;
    if (!member_string(c, c->in, "QueueUrl", &url))
        return false;
    if (url.p == NULL && c->request->path.n > 1)
        url = c->request->path;
    if (url.n == 0)
        return call_fail(c, FAULT_MISSING_PARAMETER, "The request must contain the parameter %s.",
                         "QueueUrl");
    if (!queue_of_url(url, &c->sqs->name))
        return call_fail(c, FAULT_QUEUE_DOES_NOT_EXIST, NULL);
    c->queue_name = buf_span(&c->sqs->name);
    if (!access_require(c, c->operation->action, c->queue_name))
        return false;
    c->comes_again = !engine_queue_is_free(c->service->engine, c->queue_name);
    enum err e = engine_queue_brief(c->service->engine, c->queue_name, &c->queue);
    c->is_fifo = e == OK && queue_is_fifo(&c->queue);
    return (e == OK && c->queue.deleted_at == 0) || c->comes_again ||
           call_fail(c, FAULT_QUEUE_DOES_NOT_EXIST, NULL);
}

static void run(struct call *c, struct buf *body) {
    if (is_short(c) && is_allowed(c) && is_at_work(c) && wire_read(c, &c->tree)) {
        c->in = c->tree;
        wire_begin(c, body);
        if ((!c->operation->has_queue || find_queue(c)) && !c->comes_again)
            c->operation->run(c);
    }
    json_free(c->tree);
}

static struct span first_line(struct span text) {
    const uint8_t *end = text.n > 0 ? memchr(text.p, '\n', text.n) : NULL;
    return end != NULL ? span_of(text.p, (size_t)(end - text.p)) : text;
}

/* A line of the server's log. */
static void tell_failed(const struct call *c) {
    const struct fault_form *form = fault_form(c->fault);
    const struct buf *message = &c->sqs->message;
    const struct failed_request f = {
        .protocol = "sqs",
        .peer = connection_peer(c->connection),
        .what = span_str(c->operation != NULL ? c->operation->name : "a request"),
        .user = call_user(c),
        .why = message->n > 0 ? first_line(buf_span(message)) : span_str(form->text),
        .code = form->status,
        .is_warning = fault_is_ours(c->fault) || fault_is_refusal(c->fault),
    };
    failures_tell(c->service->failures, loop_now(c->service->loop), &f);
}

void call_complete(struct call *c, struct reply *r) {
    if (c->fault != FAULT_NONE)
        tell_failed(c);
    struct caller *caller = connection_user(c->connection);
    wire_end(c, r);
    http_call_hold(&caller->http, r);
}

static void save_poll(struct caller *caller, const struct call *c) {
    access_save(c, &caller->poll.credential);
    caller->poll.operation = c->operation;
    caller->poll.is_xml = c->is_xml;
    buf_clear(&caller->poll.queue);
    buf_add_span(&caller->poll.queue, c->queue_name);
}

static bool is_still_authorized(void *user, struct reply *reply) {
    const struct caller *caller = user;
    struct call c = {.sqs = caller->sqs,
                     .service = caller->sqs->service,
                     .now = service_now(caller->sqs->service),
                     .operation = caller->poll.operation,
                     .is_xml = caller->poll.is_xml,
                     .queue_name = buf_span(&caller->poll.queue)};
    buf_clear(&c.sqs->message);
    if (access_recheck(&c, &caller->poll.credential))
        return true;
    wire_end(&c, reply);
    return false;
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    struct caller *caller = user;
    struct call c;
    begin(&c, caller, r);
    const uint64_t misses = engine_prefetch_misses(c.service->engine);
    run(&c, reply->body);
    if (c.comes_again && engine_prefetch_misses(c.service->engine) != misses)
        http_call_retry_later(&caller->http);
    if (c.comes_again)
        return OUTCOME_AGAIN;
    caller->progress = (struct progress){0};
    caller->sqs->requests++;
    if (c.waits)
        save_poll(caller, &c);
    else
        call_complete(&c, reply);
    buf_trim(&caller->sqs->form, KEEP_BYTES);
    buf_trim(&caller->sqs->texts, KEEP_BYTES);
    return c.waits ? OUTCOME_LATER : OUTCOME_REPLY;
}

static bool admits(void *user, const struct request *r, struct reply *reply) {
    struct call c;
    begin(&c, user, r);
    if (is_allowed(&c))
        return true;
    tell_failed(&c);
    wire_end(&c, reply);
    return false;
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self;
    (void)k;
    (void)title;
    reply->status = status;
    reply->content_type = "text/plain";
    buf_printf(reply->body, "%s\n", detail);
}

static int64_t now(void *self) {
    return service_now(((struct sqs *)self)->service);
}

const struct http_handler sqs_handler = {
    .opened = opened,
    .closed = closed,
    .admits = admits,
    .is_still_authorized = is_still_authorized,
    .handle = handle,
    .refuse = refuse,
    .now = now,
};
