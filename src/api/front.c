/* The API as the server sees it (service/front.h): what it is told, its start and its end. */
#include "api/front.h"

#include "alerts/alerts.h"
#include "api/admin/backup_pins.h"
#include "api/admin/backup_status.h"
#include "api/admin/events.h"
#include "api/parts.h"
#include "api/work.h"
#include "doctor/live/server.h"

#include "base/mem.h"
#include "service/sso.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { KEEP_BYTES = 1024 * 1024 }; /* a buffer that grew larger is freed after its request */

/* A claim is bounded by its payloads, and their number. */
static_assert(6 * LIMIT_REPLY + LIMIT_BATCH * (LIMIT_HEADERS_OF_AMQP + 16 * 1024) < HTTP_REPLY_MAX,
              "a reply has room for many messages with the largest headers");
/* A page may end with a letter before and after a patch, each as long as view_payload makes it. */
static_assert(LIMIT_REPLY + 2 * (LIMIT_PAYLOAD_MOST / 3 * 4) + 3 * LIMIT_REPLY < HTTP_REPLY_MAX &&
                  LIMIT_REPLY + 12 * LIMIT_PAYLOAD_ESCAPED + 3 * LIMIT_REPLY < HTTP_REPLY_MAX,
              "a reply has room for the largest messages, and their headers and stories");

void api_trim(struct api *api) {
    buf_trim(&api->later_body, KEEP_BYTES);
    buf_trim(&api->enqueue.bytes, KEEP_BYTES);
}

static struct http_limits limits_of(struct service *s) {
    return (struct http_limits){.body_bytes_max = s->limits.body_bytes_max,
                                .bodies = &s->bodies,
                                .connections_max = s->limits.connections_max,
                                .request_timeout_ms = s->limits.request_timeout_ms,
                                .idle_timeout_ms = s->limits.idle_timeout_ms};
}

static void run_server_checks(void *ctx, unsigned margin_percent, doctor_found *found,
                              void *found_ctx) {
    struct api *api = ctx;
    const struct log_identity identity = backup_current_followers(api, service_now(api->service));
    server_alert_findings(api->service, &identity, alerts_describe(api->service->alerts),
                          margin_percent, found, found_ctx);
}

struct api *api_new(struct service *s) {
    struct api *api = mem_alloc(sizeof *api);
    const struct http_limits limits = limits_of(s);
    http_server_init(&api->http, &api_handler, api, &limits);
    api->service = s;
    s->http = &api->http;
    api->started_at = service_now(s);
    buf_init(&api->later_body, HTTP_REPLY_MAX);
    buf_init(&api->scratch, LIMIT_HEAD);
    buf_init(&api->name, LIMIT_HEAD);
    buf_init(&api->key, LIMIT_HEAD);
    buf_init(&api->policy, SIZE_MAX);
    alerts_set_server_checks(s->alerts, (struct server_checks){run_server_checks, api});
    api->events = events_new(api);
    api->backup_pins = backup_pins_new(s);
    enqueue_body_init(&api->enqueue, s->limits.body_bytes_max);
    return api;
}

void api_free(struct api *api) {
    if (api == NULL)
        return;
    definitions_release(api);
    work_release_scans(api);
    events_free(api->events);
    backup_pins_free(api->backup_pins);
    http_server_release(&api->http);
    parts_forget(api);
    hash_table_release(&api->waiters);
    buf_release(&api->later_body);
    buf_release(&api->scratch);
    buf_release(&api->name);
    buf_release(&api->key);
    buf_release(&api->policy);
    enqueue_body_release(&api->enqueue);
    free(api);
}

/* -- what `nixie serve` is told of it --------------------------------------------------------- */

enum { SET_HTTP, SET_HTTP_NAMES, SET_TRUST_LOOPBACK, SET_SSO /* plus an enum sso_setting */ };

static const struct setting rows[] = {
    {.name = "http",
     .value = "ADDR:PORT",
     .id = SET_HTTP,
     .otherwise = "127.0.0.1:8072",
     .help = "HTTP, SQS and Pub/Sub listen address; port 0 picks a free port"},
    {.name = "http-names",
     .value = "NAME,...",
     .id = SET_HTTP_NAMES,
     .traits = SETTING_LIVE,
     .otherwise = "any with --token or --insecure, otherwise none",
     .help = "host names accepted in requests, in addition to localhost"},
    {.name = "trust-loopback", .value = "off", .id = SET_TRUST_LOOPBACK, .traits = SETTING_LIVE},
    {.name = "sso-proxy",
     .value = "CIDR",
     .id = SET_SSO + SSO_SET_PROXY,
     .traits = SETTING_LIVE | SETTING_REPEATED,
     .help = "address of an authenticating proxy for single sign-on; repeatable"},
    {.name = "sso-secret-file",
     .value = "FILE",
     .id = SET_SSO + SSO_SET_SECRET_FILE,
     .traits = SETTING_LIVE,
     .help = "file with the secret that the proxy sends in Nixie-Proxy-Secret"},
    {.name = "sso-grant",
     .value = "GRANT",
     .id = SET_SSO + SSO_SET_GRANT,
     .traits = SETTING_LIVE | SETTING_REPEATED | SETTING_GRANT,
     .help = "ROLES QUEUES GROUP: gives a group roles on queue patterns; repeatable"},
    {.name = "sso-user-grant",
     .value = "GRANT",
     .id = SET_SSO + SSO_SET_USER_GRANT,
     .traits = SETTING_LIVE | SETTING_REPEATED | SETTING_GRANT,
     .help = "ROLES QUEUES USER: gives roles to the users that match a pattern; repeatable"},
    {.name = "sso-user-header",
     .value = "NAME",
     .id = SET_SSO + SSO_SET_USER_HEADER,
     .traits = SETTING_LIVE,
     .otherwise = "X-Forwarded-Email",
     .help = "header in which the proxy names the user"},
    {.name = "sso-groups-header",
     .value = "NAME",
     .id = SET_SSO + SSO_SET_GROUPS_HEADER,
     .traits = SETTING_LIVE,
     .otherwise = "X-Forwarded-Groups",
     .help = "header in which the proxy lists the user's groups"},
    {.name = "sso-groups-separator",
     .value = "CHAR",
     .id = SET_SSO + SSO_SET_GROUPS_SEPARATOR,
     .traits = SETTING_LIVE,
     .otherwise = ",",
     .help = "character between the groups in sso-groups-header"},
    {.name = "sso-sign-out-url",
     .value = "URL",
     .id = SET_SSO + SSO_SET_SIGN_OUT_URL,
     .traits = SETTING_LIVE,
     .help = "target of the web console's link for signing out"},
    {0},
};

struct api_settings {
    struct identities *who;
    char *host, *port;
    const char *names; /* as in struct service */
    bool is_open, needs_token;
};

static void *settings_new(struct identities *who) {
    struct api_settings *t = mem_alloc(sizeof *t);
    t->who = who;
    t->host = mem_strdup("127.0.0.1");
    t->port = mem_strdup("8072");
    return t;
}

static void settings_free(void *settings) {
    struct api_settings *t = settings;
    free(t->host);
    free(t->port);
    free(t);
}

static bool set_names(struct api_settings *t, const char *text, struct trouble *trouble) {
    t->names = text;
    bool is_good = *text != '\0' && *text != ',' && text[strlen(text) - 1] != ',';
    return is_good && strstr(text, ",,") == NULL && strpbrk(text, " :/") == NULL
               ? true
               : trouble_say(trouble, "must be names separated by commas, without a port");
}

/* Release 0.11 wrote `off` into its configurations. */
static bool set_trust_loopback(struct api_settings *t, const char *text, struct trouble *trouble) {
    bool is_on;
    if (!value_switch(text, &is_on, trouble))
        return false;
    t->needs_token = true;
    return !is_on ||
           trouble_say(trouble, "can only be off, because a token closes every protocol. "
                                "Remove it, and give local clients a token or an amqp-user");
}

static bool set(void *settings, int id, const char *text, struct trouble *trouble) {
    struct api_settings *t = settings;
    if (id >= SET_SSO) {
        if (t->who->sso == NULL)
            t->who->sso = sso_new();
        return sso_set(t->who->sso, (enum sso_setting)(id - SET_SSO), text, trouble);
    }
    if (id == SET_TRUST_LOOPBACK)
        return set_trust_loopback(t, text, trouble);
    return id == SET_HTTP ? value_address(text, &t->host, &t->port, trouble)
                          : set_names(t, text, trouble);
}

static bool is_loopback(const char *host) {
    return strcmp(host, "localhost") == 0 || strcmp(host, "::1") == 0 ||
           strncmp(host, "127.", 4) == 0;
}

static bool check(void *settings, const struct common_settings *common, struct trouble *trouble) {
    struct api_settings *t = settings;
    if (t->who->sso != NULL && !sso_check(t->who->sso, t->who->token, trouble))
        return false;
    if (t->needs_token && t->who->token == NULL)
        return setting_error(trouble, "trust-loopback",
                             "--trust-loopback off requires --token-file or --token");
    t->is_open = !is_loopback(t->host) && t->who->token == NULL;
    if (t->names == NULL && t->who->token == NULL && !common->is_insecure)
        t->names = ""; /* no page of the web gets here by a name of its own */
    if (!t->is_open || common->is_insecure)
        return true;
    return setting_error(
        trouble, "http",
        "--http %s is reachable from other machines: set --token or --token-file, or use --insecure",
        t->host);
}

static unsigned doors(const void *settings, struct door doors[FRONT_DOORS]) {
    const struct api_settings *t = settings;
    doors[0] = (struct door){.name = "http", .host = t->host, .port = t->port, .is_tls = true};
    return 1;
}

/* -- as the server sees it ------------------------------------------------------------------- */

static void take_over(struct service *s, const struct api_settings *t) {
    s->is_open = t->is_open;
    s->names = t->names;
}

static void *start(struct service *s, const void *settings) {
    take_over(s, settings);
    return api_new(s);
}

static void reload(void *self, const void *settings) {
    struct api *api = self;
    take_over(api->service, settings);
    api->http.limits = limits_of(api->service);
}

/* Includes the requests of the APIs that share the port. */
static void reauthorize(void *self) {
    http_server_reauthorize(&((struct api *)self)->http);
}

static int64_t turn(void *self, int64_t now) {
    return backup_pins_turn(((struct api *)self)->backup_pins, now);
}

static void drain(void *self) {
    http_server_drain(&((struct api *)self)->http);
}

static unsigned inflight(const void *self) {
    return ((const struct api *)self)->http.inflight;
}

static void release(void *self) {
    api_free(self);
}

const struct front api_front = {
    .name = "http",
    .rows = rows,
    .settings_new = settings_new,
    .set = set,
    .check = check,
    .doors = doors,
    .settings_free = settings_free,
    .start = start,
    .reload = reload,
    .reauthorize = reauthorize,
    .protocol = &http_protocol,
    .turn = turn,
    .drain = drain,
    .inflight = inflight,
    .free = release,
};
