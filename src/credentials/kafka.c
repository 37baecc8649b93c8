/* librdkafka asks for a token at 80% of the last one's lifetime, and only ten seconds after a failure. Each result of the
 * provider is therefore also passed on at once. Neither path waits for the provider. */
#include "credentials/kafka.h"

#include "base/base64.h"
#include "base/clock.h"
#include "base/crash.h"
#include "base/json_member.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/redact.h"
#include "base/secrets.h"
#include "credentials/aws.h"
#include "credentials/aws_signature.h"
#include "credentials/kafka_properties.h"

#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/socket.h>

#define TOKEN_LIFETIME_MAX_MS 86400000

/* The opaque of a client. */
struct kafka_auth {
    struct credential_listener listener; /* first */
    struct credential_provider *provider;
    void *owner;
    rd_kafka_t *client;
    pthread_mutex_t supply_mutex; /* so that an older token cannot replace a newer one */

    pthread_mutex_t mutex; /* for the rest; never held during a call of librdkafka, which may log */
    char *token;
    uint64_t generation;
    char forbidden[CREDENTIAL_ERROR_MAX]; /* why a broker was not contacted */
};

static bool has_method(const struct credential_provider *provider, const char *name) {
    return strcmp(credential_provider_method(provider)->name, name) == 0;
}

bool kafka_auth_check(const struct credential_provider *provider,
                      char error[static CREDENTIAL_ERROR_MAX]) {
    const struct credential_config *config = credential_provider_config(provider);
    char region[AWS_REGION_SIZE];
    struct kafka_extensions extensions;
    const char *problem = NULL;
    if (!kafka_extensions_read(credential_option(config, KAFKA_EXTENSIONS_OPTION), &extensions))
        problem = "the option " KAFKA_EXTENSIONS_OPTION " must be up to 8 NAME=VALUE pairs, "
                  "separated by commas; a name has only letters and is not auth";
    else if (has_method(provider, "aws") && !aws_region(config, region))
        problem = "set the option region to a name such as eu-west-1";
    else if (has_method(provider, "google") !=
             (credential_option(config, KAFKA_PRINCIPAL_OPTION) != NULL))
        problem = "auth=google and the option " KAFKA_PRINCIPAL_OPTION
                  ", the identity's email address, must be set together";
    if (problem != NULL)
        snprintf(error, CREDENTIAL_ERROR_MAX, "%s", problem);
    return problem == NULL;
}

/* -- tokens ---------------------------------------------------------------------------------- */

/* A presigned URL, which is signed anew each time. Returns when it expires. */
static int64_t write_msk_token(const struct credential_config *config, const struct credential *c,
                               struct buf *out) {
    char region[AWS_REGION_SIZE] = "";
    (void)aws_region(config, region);
    const struct aws_signer signer = {.key_id = span_str(c->key_id),
                                      .secret = span_str(c->secret),
                                      .token = span_str(c->token),
                                      .region = region,
                                      .service = "kafka-cluster",
                                      .now = clock_now_ms()};
    struct buf url = {.max = SIZE_MAX};
    aws_msk_url(&signer, &url);
    base64_encode_url(buf_span(&url), out);
    buf_release(&url);
    return signer.now + MSK_TOKEN_LIFETIME_MS;
}

/* Google's managed Kafka takes a JWT that has the access token in place of a signature. */
static void write_google_token(const struct credential_config *config, const struct credential *c,
                               int64_t expires_at, struct buf *out) {
    struct buf claims = {.max = SIZE_MAX};
    struct json_writer w;
    json_writer_init(&w, &claims);
    json_begin(&w, '{');
    member_put_text(&w, "sub", span_str(credential_option(config, KAFKA_PRINCIPAL_OPTION)));
    member_put_text(&w, "scope", span_str("kafka"));
    member_put_number(&w, "iat", (uint64_t)(clock_now_ms() / 1000));
    member_put_number(&w, "exp", (uint64_t)(expires_at / 1000));
    json_end(&w, '}');
    base64_encode_url(span_str("{\"typ\":\"JWT\",\"alg\":\"GOOG_OAUTH2_TOKEN\"}"), out);
    buf_add_byte(out, '.');
    base64_encode_url(buf_span(&claims), out);
    buf_add_byte(out, '.');
    base64_encode_url(span_str(c->token), out);
    buf_release(&claims);
}

static bool set_token(struct kafka_auth *a, rd_kafka_t *client, const struct credential *c,
                      char error[static CREDENTIAL_ERROR_MAX]) {
    const struct credential_config *config = credential_provider_config(a->provider);
    int64_t expires_at = MIN(c->expires_at, clock_now_ms() + TOKEN_LIFETIME_MAX_MS);
    struct buf token = {.max = SIZE_MAX};
    if (has_method(a->provider, "aws")) {
        const int64_t signature_expires_at = write_msk_token(config, c, &token);
        expires_at = MIN(expires_at, signature_expires_at);
    } else if (has_method(a->provider, "google")) {
        write_google_token(config, c, expires_at, &token);
    } else {
        buf_add_str(&token, c->token);
    }
    buf_add_byte(&token, '\0');
    pthread_mutex_lock(&a->mutex);
    secret_free(a->token);
    a->token = (char *)token.p;
    a->generation = c->generation;
    pthread_mutex_unlock(&a->mutex);
    struct kafka_extensions extensions;
    (void)kafka_extensions_read(credential_option(config, KAFKA_EXTENSIONS_OPTION), &extensions);
    return !rd_kafka_oauthbearer_set_token(client, a->token, expires_at, "nixie", extensions.items,
                                           extensions.count, error, CREDENTIAL_ERROR_MAX);
}

static void supply(struct kafka_auth *a, rd_kafka_t *client, bool may_start_attempt) {
    const char *url = credential_provider_config(a->provider)->url;
    struct credential c = {0};
    char error[CREDENTIAL_ERROR_MAX];
    pthread_mutex_lock(&a->supply_mutex);
    const bool ok =
        (may_start_attempt ? credential_peek : credential_latest)(a->provider, url, &c, error) &&
        set_token(a, client, &c, error);
    if (!ok && (error[0] != '\0' || !may_start_attempt))
        rd_kafka_oauthbearer_set_token_failure(client, error[0] ? error : "the token has expired");
    pthread_mutex_unlock(&a->supply_mutex);
    credential_release(&c);
}

static void on_refresh(rd_kafka_t *client, const char *unused, void *opaque) {
    (void)unused;
    supply(opaque, client, true);
}

static void on_attempt(struct credential_listener *listener) {
    struct kafka_auth *a = (struct kafka_auth *)listener;
    supply(a, a->client, false);
}

/* -- brokers --------------------------------------------------------------------------------- */

static bool allows_broker(const struct credential_provider *provider, const char *host, int port,
                          char error[static CREDENTIAL_ERROR_MAX]) {
    const char *source = credential_provider_config(provider)->url;
    const bool needs_brackets = strchr(host, ':') != NULL && host[0] != '[';
    char url[NI_MAXHOST];
    const int n = snprintf(url, sizeof url, "%.*s://%s%s%s:%d", (int)strcspn(source, ":"), source,
                           needs_brackets ? "[" : "", host, needs_brackets ? "]" : "", port);
    if ((size_t)n < sizeof url && strpbrk(host, "/?#,") == NULL)
        return credential_provider_allows(provider, url, error);
    snprintf(error, CREDENTIAL_ERROR_MAX, "a broker has an invalid host name");
    return false;
}

bool kafka_auth_allows_brokers(const struct credential_provider *provider,
                               const rd_kafka_metadata_t *metadata,
                               char error[static CREDENTIAL_ERROR_MAX]) {
    char reason[CREDENTIAL_ERROR_MAX];
    for (int i = 0; provider != NULL && i < metadata->broker_cnt; i++) {
        if (!allows_broker(provider, metadata->brokers[i].host, metadata->brokers[i].port,
                           reason)) {
            snprintf(error, CREDENTIAL_ERROR_MAX, "Kafka advertises another broker: %.470s",
                     reason);
            return false;
        }
    }
    return true;
}

/* Every connection begins here, also one to a broker that the metadata advertises. */
static int on_resolve(const char *host, const char *port, const struct addrinfo *hints,
                      struct addrinfo **addresses, void *opaque) {
    struct kafka_auth *a = opaque;
    if (host == NULL && port == NULL && hints == NULL) {
        freeaddrinfo(*addresses);
        return 0;
    }
    char error[CREDENTIAL_ERROR_MAX];
    const int number = port != NULL ? (int)strtol(port, NULL, 10) : 0;
    if (allows_broker(a->provider, host != NULL ? host : "", number, error))
        return getaddrinfo(host, port, hints, addresses);
    pthread_mutex_lock(&a->mutex);
    snprintf(a->forbidden, sizeof a->forbidden, "%s", error);
    pthread_mutex_unlock(&a->mutex);
    return EAI_BADFLAGS; /* no lookup fails with this, so kafka_auth_explain() recognizes it */
}

/* -- errors ---------------------------------------------------------------------------------- */

static void copy_redacted(struct kafka_auth *a, const char *text,
                          char ret[static CREDENTIAL_ERROR_MAX]) {
    snprintf(ret, CREDENTIAL_ERROR_MAX, "%s", text);
    if (a->provider == NULL)
        return;
    struct redactor tokens = {0};
    pthread_mutex_lock(&a->mutex);
    redactor_add(&tokens, span_str(a->token));
    pthread_mutex_unlock(&a->mutex);
    redactor_overwrite(&tokens, (uint8_t *)ret, strlen(ret));
    redactor_release(&tokens);
    credential_redact(a->provider, ret);
}

static void on_log(const rd_kafka_t *client, int level, const char *facility, const char *text) {
    (void)level;
    char line[CREDENTIAL_ERROR_MAX];
    struct kafka_auth *a = client != NULL ? rd_kafka_opaque(client) : NULL;
    if (a == NULL)
        return;
    copy_redacted(a, text, line);
    log_debug("kafka: %s: %s: %s", rd_kafka_name(client), facility, line);
}

/* In MSK the principal includes the session name, which EKS Pod Identity changes with each credential. */
bool kafka_auth_is_principal_change(const char *reason) {
    return strstr(reason, "Cannot change principals") != NULL;
}

rd_kafka_resp_err_t kafka_auth_explain(const rd_kafka_t *client, rd_kafka_resp_err_t code,
                                       const char *reason,
                                       char ret_text[static CREDENTIAL_ERROR_MAX]) {
    struct kafka_auth *a = rd_kafka_opaque(client);
    copy_redacted(a, reason, ret_text);
    if (kafka_auth_is_principal_change(reason))
        return RD_KAFKA_RESP_ERR__TRANSPORT;
    pthread_mutex_lock(&a->mutex);
    const uint64_t generation = a->generation;
    const bool is_forbidden = code == RD_KAFKA_RESP_ERR__RESOLVE && a->forbidden[0] != '\0' &&
                              strstr(reason, gai_strerror(EAI_BADFLAGS)) != NULL;
    if (is_forbidden)
        memcpy(ret_text, a->forbidden, sizeof a->forbidden);
    pthread_mutex_unlock(&a->mutex);
    if (a->provider == NULL || code != RD_KAFKA_RESP_ERR__AUTHENTICATION)
        return is_forbidden ? RD_KAFKA_RESP_ERR__AUTHENTICATION : code;
    struct credential_state state;
    credential_provider_state(a->provider, &state);
    if (state.is_valid)
        credential_refused(a->provider, generation);
    else if (state.error[0] != '\0') /* the broker only knows that the token has expired */
        snprintf(ret_text, CREDENTIAL_ERROR_MAX, "no %s credentials: %.480s", state.method,
                 state.error);
    return code;
}

/* -- clients --------------------------------------------------------------------------------- */

static void auth_free(struct kafka_auth *a) {
    credential_provider_free(a->provider);
    secret_free(a->token);
    pthread_mutex_destroy(&a->supply_mutex);
    pthread_mutex_destroy(&a->mutex);
    free(a);
}

static bool use_oauthbearer(rd_kafka_conf_t *conf, char error[static CREDENTIAL_ERROR_MAX]) {
    rd_kafka_conf_set_oauthbearer_token_refresh_cb(conf, on_refresh);
    rd_kafka_conf_enable_sasl_queue(conf, true);
    rd_kafka_conf_set_resolve_cb(conf, on_resolve);
    return rd_kafka_conf_set(conf, "sasl.mechanisms", "OAUTHBEARER", error, CREDENTIAL_ERROR_MAX) ==
           RD_KAFKA_CONF_OK;
}

/* librdkafka blocks all signals in its threads, and calls this in each broker's thread. An interceptor would reach the other threads
 * too, but librdkafka frees a configuration's interceptors twice if it cannot create the client. */
static int open_broker_socket(int domain, int type, int protocol, void *opaque) {
    (void)opaque;
    crash_register_thread(NULL);
    return socket(domain, type | SOCK_CLOEXEC, protocol);
}

rd_kafka_t *kafka_auth_new(rd_kafka_type_t type, rd_kafka_conf_t *conf,
                           struct credential_provider *provider, void *owner,
                           char error[static CREDENTIAL_ERROR_MAX]) {
    struct kafka_auth *a = mem_alloc(sizeof *a);
    a->listener.notify = on_attempt;
    a->provider = credential_provider_share(provider);
    a->owner = owner;
    pthread_mutex_init(&a->supply_mutex, NULL);
    pthread_mutex_init(&a->mutex, NULL);
    rd_kafka_conf_set_opaque(conf, a);
    rd_kafka_conf_set_log_cb(conf, on_log);
    rd_kafka_conf_set_socket_cb(conf, open_broker_socket);
    if (provider == NULL || use_oauthbearer(conf, error))
        a->client = rd_kafka_new(type, conf, error, CREDENTIAL_ERROR_MAX);
    if (a->client == NULL) {
        rd_kafka_conf_destroy(conf);
        auth_free(a);
        return NULL;
    }
    if (provider == NULL)
        return a->client;
    credential_listen(provider, &a->listener);
    rd_kafka_error_t *failure = rd_kafka_sasl_background_callbacks_enable(a->client);
    if (failure == NULL)
        return a->client;
    snprintf(error, CREDENTIAL_ERROR_MAX, "%s", rd_kafka_error_string(failure));
    rd_kafka_error_destroy(failure);
    kafka_auth_destroy(a->client, 0);
    return NULL;
}

void kafka_auth_destroy(rd_kafka_t *client, int flags) {
    struct kafka_auth *a = rd_kafka_opaque(client);
    if (a->provider != NULL)
        credential_unlisten(a->provider, &a->listener);
    rd_kafka_destroy_flags(client, flags);
    auth_free(a);
}

void *kafka_auth_owner(const rd_kafka_t *client) {
    return ((struct kafka_auth *)rd_kafka_opaque(client))->owner;
}

struct credential_provider *kafka_auth_provider(const rd_kafka_t *client) {
    return ((struct kafka_auth *)rd_kafka_opaque(client))->provider;
}
