/* 1. `mutex` guards all that changes, except the listeners. It is never held during I/O or a notification.
 * 2. The thread runs while an attempt is scheduled, so a credential that does not expire needs none.
 * 3. Deadlines are on clock_awake_ms(), which a change of the system time does not affect. */
#include "credentials/provider.h"

#include "base/clock.h"
#include "base/crash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "base/monotonic_cond.h"
#include "base/redact.h"
#include "base/secrets.h"
#include "credentials/ambient.h"
#include "credentials/method.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define LIFETIME_MAX_MS (INT64_C(30) * 86400000)
enum { RENEW_EARLY_MS = 15 * 60000, RENEW_INTERVAL_MIN_MS = 500 };
enum { BACKOFF_MIN_MS = 250, BACKOFF_MAX_MS = 30000 };
enum { STOP_CHECK_MS = 100, SLEEP_MAX_MS = 10000 };

struct credential_provider {
    const struct credential_method *method;
    struct credential_config config;
    char *texts; /* of the configuration */
    struct json *options;
    atomic_uint references;
    atomic_bool is_stopping;

    pthread_mutex_t mutex;
    pthread_cond_t changed;
    pthread_t thread;
    bool has_thread, is_running;
    struct credential current; /* all zero if there is none */
    char *previous_token;
    uint64_t secrets_version;
    bool is_refused; /* callers wait for the next attempt */
    int64_t valid_until, attempt_at, backoff_ms;
    int64_t refusable_at, refusal_backoff_ms;
    struct credential_state state;

    pthread_mutex_t listeners_mutex;
    struct credential_listener *listeners;
};

/* -- credentials ----------------------------------------------------------------------------- */

void credential_release(struct credential *c) {
    secret_free(c->token);
    secret_free(c->key_id);
    secret_free(c->secret);
    secret_free(c->quota_project);
    *c = (struct credential){0};
}

static char *copy_text(struct span text) {
    return text.n > 0 ? memcpy(mem_alloc(text.n + 1), text.p, text.n) : NULL;
}

static struct credential copy_credential(const struct credential *c) {
    return (struct credential){.token = copy_text(span_str(c->token)),
                               .key_id = copy_text(span_str(c->key_id)),
                               .secret = copy_text(span_str(c->secret)),
                               .quota_project = copy_text(span_str(c->quota_project)),
                               .expires_at = c->expires_at,
                               .generation = c->generation};
}

static void drop_current(struct credential_provider *p) {
    if (p->current.token != NULL) {
        secret_free(p->previous_token);
        p->previous_token = p->current.token;
        p->current.token = NULL;
    }
    credential_release(&p->current);
    p->valid_until = 0;
}

static uint64_t secrets_version(const struct credential_provider *p) {
    uint64_t version = 0;
    for (const struct credential_option *o = p->method->options; o->name != NULL; o++) {
        const char *name = o->is_secret ? credential_option(&p->config, o->name) : NULL;
        if (name != NULL && !p->config.is_from_operator)
            version = 31 * version + secret_version(span_str(name));
    }
    return version;
}

/* -- the thread ------------------------------------------------------------------------------ */

static int64_t next_backoff(int64_t backoff_ms) {
    return MIN(MAX(2 * backoff_ms, BACKOFF_MIN_MS), BACKOFF_MAX_MS);
}

/* The lifetime counts from the start of the attempt, so that a slow reply cannot extend it. */
static void record_success(struct credential_provider *p, const struct credential_fetch *f,
                           int64_t started_at) {
    const int64_t now = clock_awake_ms(),
                  lifetime_ms = MIN(MAX(f->result.lifetime_ms, 0), LIFETIME_MAX_MS);
    const bool expires = f->result.lifetime_ms != TIME_NEVER;
    drop_current(p);
    p->state.renewed_at = clock_now_ms();
    p->valid_until = expires ? started_at + lifetime_ms : TIME_NEVER;
    p->current = (struct credential){
        .token = copy_text(f->result.token),
        .key_id = copy_text(f->result.key_id),
        .secret = copy_text(f->result.secret),
        .quota_project = copy_text(f->result.quota_project),
        .expires_at = expires ? p->state.renewed_at + p->valid_until - now : TIME_NEVER,
        .generation = ++p->state.renewals};
    p->attempt_at = expires && lifetime_ms > 0
                        ? MAX(p->valid_until - MIN(lifetime_ms / 2, RENEW_EARLY_MS),
                              now + RENEW_INTERVAL_MIN_MS)
                        : TIME_NEVER;
    if (p->state.failing_since != 0)
        log_info("%s: obtained %s credentials", p->config.owner, p->method->name);
    p->state.error[0] = '\0';
    p->state.failing_since = p->backoff_ms = 0;
}

static void record_failure(struct credential_provider *p, const char *error, int64_t wait_ms) {
    const int64_t now = clock_awake_ms();
    const bool is_valid = now < p->valid_until;
    snprintf(p->state.error, sizeof p->state.error, "%s", error);
    if (p->state.failing_since == 0) {
        p->state.failing_since = clock_now_ms();
        log_warn("%s: cannot %s %s credentials: %s", p->config.owner, is_valid ? "renew" : "obtain",
                 p->method->name, error);
    }
    p->state.failures++;
    p->backoff_ms = next_backoff(p->backoff_ms);
    /* The jitter separates the sources that one outage has made fail together. */
    int64_t delay_ms = p->backoff_ms - clock_monotonic_us() % (p->backoff_ms / 4);
    if (is_valid)
        delay_ms = MIN(delay_ms, MAX((p->valid_until - now) / 2, BACKOFF_MIN_MS));
    p->attempt_at = now + MAX(delay_ms, wait_ms);
}

/* Called without the mutex. */
static void attempt(struct credential_provider *p) {
    const uint64_t version = secrets_version(p);
    const int64_t started_at = clock_awake_ms();
    struct credential_fetch f;
    credential_fetch_init(&f, &p->config, &p->is_stopping);
    const bool ok = credential_provider_check(p, f.error) && p->method->fetch(&f) &&
                    credential_result_is_valid(&f);
    credential_redact(p, f.error);
    pthread_mutex_lock(&p->mutex);
    if (ok)
        record_success(p, &f, started_at);
    else if (!atomic_load(&p->is_stopping))
        record_failure(p, f.error, f.wait_ms);
    p->state.origin = f.origin;
    p->secrets_version = version;
    p->is_refused = false;
    pthread_cond_broadcast(&p->changed);
    pthread_mutex_unlock(&p->mutex);
    credential_fetch_release(&f);

    pthread_mutex_lock(&p->listeners_mutex);
    for (struct credential_listener *l = p->listeners; l != NULL; l = l->next)
        l->notify(l);
    pthread_mutex_unlock(&p->listeners_mutex);
}

static void *thread_main(void *provider) {
    struct credential_provider *p = provider;
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    crash_register_thread("credentials");
    pthread_mutex_lock(&p->mutex);
    while (!atomic_load(&p->is_stopping) && p->attempt_at != TIME_NEVER) {
        const int64_t wait_ms = p->attempt_at - clock_awake_ms();
        if (wait_ms > 0) {
            monotonic_cond_wait(&p->changed, &p->mutex, MIN(wait_ms, SLEEP_MAX_MS));
            continue;
        }
        pthread_mutex_unlock(&p->mutex);
        attempt(p);
        pthread_mutex_lock(&p->mutex);
    }
    p->is_running = false;
    pthread_mutex_unlock(&p->mutex);
    return NULL;
}

/* An attempt that is running counts as the requested one. */
static void request_attempt(struct credential_provider *p) {
    p->attempt_at = 0;
    pthread_cond_broadcast(&p->changed);
    if (p->is_running)
        return;
    if (p->has_thread)
        pthread_join(p->thread, NULL);
    p->has_thread = p->is_running = pthread_create(&p->thread, NULL, thread_main, p) == 0;
    if (!p->has_thread)
        record_failure(p, "cannot start a thread", 0);
}

/* -- life cycle ------------------------------------------------------------------------------ */

struct credential_provider *credential_provider_new(const struct credential_method *method,
                                                    const struct credential_config *config) {
    struct credential_provider *p = mem_alloc(sizeof *p);
    const char *prefix = config->prefix != NULL ? config->prefix : "";
    struct span texts[] = {span_of(config->owner, strlen(config->owner) + 1),
                           span_of(config->url, strlen(config->url) + 1),
                           span_of(prefix, strlen(prefix) + 1)};
    p->texts = spans_keep(texts, sizeof texts / sizeof texts[0]);
    if (config->options != NULL) {
        struct buf text = {.max = SIZE_MAX};
        struct json_error unused;
        json_dump(config->options, &text);
        p->options = json_parse(buf_span(&text), &unused);
        buf_release(&text);
    }
    p->method = method;
    p->config = (struct credential_config){.owner = (const char *)texts[0].p,
                                           .url = (const char *)texts[1].p,
                                           .prefix = (const char *)texts[2].p,
                                           .options = p->options,
                                           .is_from_operator = config->is_from_operator};
    p->state.method = method->name;
    atomic_init(&p->references, 1);
    pthread_mutex_init(&p->mutex, NULL);
    pthread_mutex_init(&p->listeners_mutex, NULL);
    monotonic_cond_init(&p->changed);
    return p;
}

struct credential_provider *credential_provider_share(struct credential_provider *p) {
    if (p != NULL)
        atomic_fetch_add(&p->references, 1);
    return p;
}

void credential_provider_free(struct credential_provider *p) {
    if (p == NULL || atomic_fetch_sub(&p->references, 1) > 1)
        return;
    pthread_mutex_lock(&p->mutex);
    atomic_store(&p->is_stopping, true);
    pthread_cond_broadcast(&p->changed);
    pthread_mutex_unlock(&p->mutex);
    if (p->has_thread)
        pthread_join(p->thread, NULL);
    credential_release(&p->current);
    secret_free(p->previous_token);
    pthread_cond_destroy(&p->changed);
    pthread_mutex_destroy(&p->listeners_mutex);
    pthread_mutex_destroy(&p->mutex);
    json_free(p->options);
    free(p->texts);
    free(p);
}

const struct credential_method *credential_provider_method(const struct credential_provider *p) {
    return p->method;
}

const struct credential_config *credential_provider_config(const struct credential_provider *p) {
    return &p->config;
}

bool credential_provider_check(const struct credential_provider *p,
                               char error[static CREDENTIAL_ERROR_MAX]) {
    if (!ambient_is_permitted(p->method, &p->config, error))
        return false;
    struct credential_fetch f;
    credential_fetch_init(&f, &p->config, NULL);
    const bool ok = p->method->check == NULL || p->method->check(&f);
    if (!ok)
        memcpy(error, f.error, sizeof f.error);
    credential_fetch_release(&f);
    return ok;
}

bool credential_provider_allows(const struct credential_provider *p, const char *url,
                                char error[static CREDENTIAL_ERROR_MAX]) {
    return ambient_allows_url(p->method, &p->config, url, error);
}

/* -- callers --------------------------------------------------------------------------------- */

/* Locks the mutex. Returns true if the caller should wait for an attempt, which is then under way. */
static bool lock_and_prepare(struct credential_provider *p) {
    const uint64_t version = secrets_version(p);
    pthread_mutex_lock(&p->mutex);
    const bool has_new_secret = version != p->secrets_version;
    if (has_new_secret)
        drop_current(p);
    p->secrets_version = version;
    const int64_t now = clock_awake_ms();
    if (now < p->valid_until)
        return p->is_refused && p->is_running;
    if (!has_new_secret && p->state.error[0] != '\0' && now < p->attempt_at)
        return false;
    request_attempt(p);
    return p->is_running;
}

static bool unlock_with_result(struct credential_provider *p, bool is_fresh, struct credential *ret,
                               char error[static CREDENTIAL_ERROR_MAX]) {
    const bool ok = p->current.generation > 0 && (is_fresh || clock_awake_ms() < p->valid_until);
    if (ok)
        *ret = copy_credential(&p->current);
    else
        memcpy(error, p->state.error, sizeof p->state.error);
    pthread_mutex_unlock(&p->mutex);
    return ok;
}

bool credential_get(struct credential_provider *p, const char *url, const atomic_bool *stopping,
                    struct credential *ret, char error[static CREDENTIAL_ERROR_MAX]) {
    if (!credential_provider_allows(p, url, error))
        return false;
    bool should_wait = lock_and_prepare(p);
    const uint64_t renewals = p->state.renewals, failures = p->state.failures;
    while (should_wait && p->is_running && !atomic_load(stopping)) {
        monotonic_cond_wait(&p->changed, &p->mutex, STOP_CHECK_MS);
        const bool is_renewed = p->state.renewals > renewals;
        /* Another caller may have dropped the result for a changed secret. */
        should_wait = p->state.failures == failures && !(is_renewed && p->current.generation > 0);
    }
    if (unlock_with_result(p, p->state.renewals > renewals, ret, error))
        return true;
    if (error[0] == '\0')
        snprintf(error, CREDENTIAL_ERROR_MAX, "interrupted while waiting for credentials");
    return false;
}

bool credential_peek(struct credential_provider *p, const char *url, struct credential *ret,
                     char error[static CREDENTIAL_ERROR_MAX]) {
    if (!credential_provider_allows(p, url, error))
        return false;
    (void)lock_and_prepare(p);
    return unlock_with_result(p, false, ret, error);
}

bool credential_latest(struct credential_provider *p, const char *url, struct credential *ret,
                       char error[static CREDENTIAL_ERROR_MAX]) {
    if (!credential_provider_allows(p, url, error))
        return false;
    pthread_mutex_lock(&p->mutex);
    return unlock_with_result(p, false, ret, error);
}

uint64_t credential_generation(struct credential_provider *p) {
    pthread_mutex_lock(&p->mutex);
    const uint64_t generation = p->state.renewals;
    pthread_mutex_unlock(&p->mutex);
    return generation;
}

void credential_refused(struct credential_provider *p, uint64_t generation) {
    pthread_mutex_lock(&p->mutex);
    const int64_t now = clock_awake_ms();
    if (generation > 0 && generation == p->current.generation && now >= p->refusable_at &&
        !p->is_refused && p->state.error[0] == '\0') {
        const bool is_repeat = now < p->refusable_at + BACKOFF_MAX_MS;
        p->refusal_backoff_ms = next_backoff(is_repeat ? p->refusal_backoff_ms : 0);
        p->refusable_at = now + p->refusal_backoff_ms;
        p->is_refused = true;
        request_attempt(p);
    }
    pthread_mutex_unlock(&p->mutex);
}

void credential_redact(struct credential_provider *p, char *text) {
    if (p == NULL || text[0] == '\0')
        return;
    struct redactor tokens = {0};
    pthread_mutex_lock(&p->mutex);
    redactor_add(&tokens, span_str(p->current.token));
    redactor_add(&tokens, span_str(p->previous_token));
    pthread_mutex_unlock(&p->mutex);
    redactor_overwrite(&tokens, (uint8_t *)text, strlen(text));
    redactor_release(&tokens);
}

void credential_listen(struct credential_provider *p, struct credential_listener *listener) {
    pthread_mutex_lock(&p->listeners_mutex);
    listener->next = p->listeners;
    p->listeners = listener;
    pthread_mutex_unlock(&p->listeners_mutex);
}

void credential_unlisten(struct credential_provider *p, struct credential_listener *listener) {
    pthread_mutex_lock(&p->listeners_mutex);
    struct credential_listener **link = &p->listeners;
    while (*link != NULL && *link != listener)
        link = &(*link)->next;
    if (*link != NULL)
        *link = listener->next;
    pthread_mutex_unlock(&p->listeners_mutex);
}

void credential_provider_state(struct credential_provider *p, struct credential_state *ret) {
    pthread_mutex_lock(&p->mutex);
    *ret = p->state;
    ret->expires_at = p->current.expires_at;
    ret->is_valid = clock_awake_ms() < p->valid_until;
    pthread_mutex_unlock(&p->mutex);
}
