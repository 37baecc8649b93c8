#include "api/admin/status.h"

#include "api/access.h"
#include "api/admin/cluster_metrics.h"
#include "api/admin/credential_metrics.h"
#include "api/admin/view_cluster.h"
#include "api/admin/view_findings.h"
#include "api/front.h"
#include "api/view.h"
#include "base/mem.h"
#include "http/origin.h"

#include <stdlib.h>

enum { CONNECTIONS_MAX = 256, TIMEOUT_MS = 10000 };

struct status {
    struct service *service;
    const char *names;
    status_unavailable *reply_unavailable;
    struct http_server endpoints, without_leader;
};

/* -- endpoints ------------------------------------------------------------------------------- */

static void put_state(const struct cluster_view *v, const char *state, struct reply *reply) {
    struct json_writer w;
    json_writer_init(&w, reply->body);
    json_begin(&w, '{');
    view_str(&w, "status", state);
    view_str(&w, "node", v->name);
    view_str(&w, "role", v->leads ? "leader" : "standby");
    json_end(&w, '}');
}

static void get_health(const struct cluster_view *v, struct reply *reply) {
    put_state(v, "ok", reply);
}

static void get_readiness(const struct cluster_view *v, struct reply *reply) {
    if (v->not_ready != NULL)
        reply_problem(reply, 503, "not ready", "node %s %s", v->name, v->not_ready);
    else
        put_state(v, "ready", reply);
}

static void get_metrics(const struct cluster_view *v, struct reply *reply) {
    reply->content_type = METRICS_TYPE;
    cluster_metrics_put_node(v, reply->body);
    cluster_credential_metrics_put(reply->body);
}

static void get_cluster(const struct cluster_view *v, struct reply *reply) {
    struct json_writer w;
    json_writer_init(&w, reply->body);
    view_cluster(v, &w);
}

static const struct endpoint {
    const char *path;
    void (*get)(const struct cluster_view *v, struct reply *reply);
    bool needs_token;
} endpoints[] = {
    {"/healthz", get_health, false},           {"/readyz", get_readiness, false},
    {"/metrics", get_metrics, true},           {"/cluster", get_cluster, true},
    {"/doctor", cluster_findings_reply, true},
};

/* -- requests -------------------------------------------------------------------------------- */

static const struct endpoint *find_endpoint(struct span path) {
    for (size_t i = 0; i < sizeof endpoints / sizeof endpoints[0]; i++) {
        if (span_equal_str(path, endpoints[i].path))
            return &endpoints[i];
    }
    return NULL;
}

static enum outcome handle(void *user, const struct request *r, struct reply *reply) {
    const struct status *s = user;
    const struct identities *identities = s->service->identities;
    const struct origin_rules rules = {.asks_for_token = identities->token != NULL,
                                       .names = s->names};
    const struct endpoint *e = find_endpoint(r->path);
    const struct principal p = authenticate_token(s->service, bearer_token(r), clock_now_ms());
    struct request_failure failure;
    if (!origin_is_good(&rules, r, &failure)) {
        reply_problem(reply, failure.status,
                      failure.status == 400 ? "malformed request" : "forbidden", "%s",
                      failure.detail);
    } else if (e == NULL) {
        reply_problem(reply, 404, "not found",
                      "the status port serves /healthz, /readyz, /metrics, /cluster and /doctor");
    } else if (r->method != METHOD_GET && r->method != METHOD_HEAD) {
        reply_problem(reply, 405, "method not allowed", "this route is read-only");
        reply->allowed = 1U << METHOD_GET | 1U << METHOD_HEAD;
    } else if (e->needs_token && p.kind == PRINCIPAL_NONE) {
        reply_problem(reply, 401, "unauthorized", "this route requires the node's token");
        reply->is_challenge = true;
    } else if (e->needs_token && !authorize(s->service, &p, ACTION_MONITOR, WHOLE_SERVER)) {
        reply_problem(reply, 403, "forbidden",
                      "this route requires the role monitor on all queues");
    } else {
        struct cluster_view view;
        s->service->cluster->look(s->service, &view);
        e->get(&view, reply);
    }
    return OUTCOME_REPLY;
}

static enum outcome handle_without_leader(void *user, const struct request *r,
                                          struct reply *reply) {
    const struct status *s = user;
    if (span_equal_str(r->path, "/doctor")) {
        handle(user, r, reply);
    } else if (!s->reply_unavailable(r, reply)) {
        reply_problem(reply, 503, "no leader",
                      "this node cannot reach a leader; nixie doctor shows the reason");
        reply->retry_after_s = 1;
    }
    reply->closes = true; /* a new connection may reach a leader */
    return OUTCOME_REPLY;
}

/* No reply depends on the request body, so none is waited for. */
static bool admits(void *user, const struct request *r, struct reply *reply) {
    handle(user, r, reply);
    return false;
}

static bool admits_without_leader(void *user, const struct request *r, struct reply *reply) {
    handle_without_leader(user, r, reply);
    return false;
}

static void *opened(void *self, struct connection *k) {
    (void)k;
    return self;
}

static void closed(void *user) {
    (void)user;
}

static bool is_ready(void *user) {
    (void)user;
    return true;
}

static void refuse(void *self, const struct connection *k, struct reply *reply, unsigned status,
                   const char *title, const char *detail) {
    (void)self;
    (void)k;
    reply_problem(reply, status, title, "%s", detail);
}

static int64_t now(void *self) {
    (void)self;
    return clock_now_ms();
}

static const struct http_handler endpoints_handler = {
    .opened = opened,
    .closed = closed,
    .is_ready = is_ready,
    .admits = admits,
    .handle = handle,
    .refuse = refuse,
    .now = now,
};

static const struct http_handler without_leader_handler = {
    .opened = opened,
    .closed = closed,
    .is_ready = is_ready,
    .admits = admits_without_leader,
    .handle = handle_without_leader,
    .refuse = refuse,
    .now = now,
};

/* -- setup ----------------------------------------------------------------------------------- */

struct status *status_new(struct service *service, status_unavailable *reply_unavailable) {
    struct status *s = mem_alloc(sizeof *s);
    /* Bodies are never read. The API's limit applies so that a valid request gets 503 rather than 413. */
    const struct http_limits limits = {.body_bytes_max = service->limits.body_bytes_max,
                                       .connections_max = CONNECTIONS_MAX,
                                       .request_timeout_ms = TIMEOUT_MS,
                                       .idle_timeout_ms = TIMEOUT_MS};
    s->service = service;
    s->reply_unavailable = reply_unavailable;
    http_server_init(&s->endpoints, &endpoints_handler, s, &limits);
    http_server_init(&s->without_leader, &without_leader_handler, s, &limits);
    return s;
}

void status_free(struct status *s) {
    if (s == NULL)
        return;
    http_server_release(&s->endpoints);
    http_server_release(&s->without_leader);
    free(s);
}

void status_set_names(struct status *s, const char *names) {
    s->names = names;
}

static struct listener_config config_for(struct http_server *h, struct tls_context *tls) {
    return (struct listener_config){
        .protocol = &http_protocol, .ctx = h, .tls = tls, .in_bytes_max = 2 * LIMIT_HEAD};
}

struct listener_config status_endpoints(struct status *s, struct tls_context *tls) {
    return config_for(&s->endpoints, tls);
}

struct listener_config status_without_leader(struct status *s, struct tls_context *tls) {
    return config_for(&s->without_leader, tls);
}
