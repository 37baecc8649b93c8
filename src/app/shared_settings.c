#include "app/shared_settings.h"

#include "app/config.h"
#include "app/default_settings.h"
#include "base/hash.h"
#include "base/le.h"
#include "net/tls.h"
#include "service/sso.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { TAG_DIGITS = 8, CERTIFICATE = 0 };

static uint64_t hash_built_in(const struct setting *setting) {
    if (strcmp(setting->name, "default.retry_rejected") == 0) /* as on a node of release 0.11 */
        return hash64(span_str("as protect"), 0);
    return setting->otherwise != NULL ? hash64(span_str(setting->otherwise), 0) : 0;
}

/* Lists are hashed as sums, because the order of their entries has no meaning. */
static uint64_t hash_text(const struct config *c, const char *name) {
    const struct settings_row *row = settings_find(c->settings, name);
    if (row == NULL)
        return 0;
    const struct given *g = settings_next(c->settings, row, NULL);
    if (g == NULL)
        return hash_built_in(row->setting);
    uint64_t sum = 0;
    for (; g != NULL; g = settings_next(c->settings, row, g))
        sum += hash64(span_str(g->text), 0);
    return sum;
}

static uint64_t hash_token(const struct config *c) {
    return c->token != NULL ? hash64(span_str(c->token), 0) : 0;
}

static uint64_t hash_users(const struct config *c) {
    uint64_t sum = 0;
    for (unsigned i = 0; i < c->identities.user_count; i++) {
        const struct user *u = &c->identities.users[i];
        sum += hash64(u->password, hash64(u->name, 2U * u->is_hashed + u->is_bounded));
    }
    return sum;
}

static uint64_t hash_permissions(const struct config *c) {
    uint64_t sum = 0;
    for (unsigned i = 0; i < c->identities.permission_count; i++) {
        const struct permission *p = &c->identities.permissions[i];
        uint64_t scope = hash64(p->vhost, hash64(p->user, 0));
        sum += hash64(p->read, hash64(p->write, hash64(p->configure, scope)));
    }
    return sum;
}

static uint64_t hash_payload_max(const struct config *c) {
    return (uint64_t)c->limits.payload_bytes_max << 32 | c->limits.payload_bytes_most;
}

static uint64_t hash_body_max(const struct config *c) {
    return c->limits.body_bytes_max;
}

static uint64_t hash_alerts_private(const struct config *c) {
    return c->alerts.allows_private;
}

/* What a node of release 0.11 has without that setting. */
static uint64_t hash_removed(const struct config *c) {
    (void)c;
    return hash64(span_str("none"), 0);
}

static uint64_t hash_protect(const struct config *c) {
    return c->defaults.values.protects;
}

/* Their order is a part of the hash. */
static const char *const first_defaults[] = {"default.max_retries",
                                             "default.retry_rejected",
                                             "default.backoff.kind",
                                             "default.backoff.base_seconds",
                                             "default.backoff.factor",
                                             "default.backoff.cap_seconds",
                                             "default.backoff.list_seconds",
                                             "default.backoff.jitter",
                                             "default.lease_seconds",
                                             "default.max_attempt_seconds",
                                             "default.protect",
                                             "default.outage_share",
                                             "default.outage_seconds",
                                             "default.objectives.finish_seconds",
                                             "default.objectives.dead_share",
                                             "default.objectives.dead_per_hour",
                                             "default.objectives.success_seconds",
                                             NULL};

static bool is_first_default(const char *name) {
    for (const char *const *first = first_defaults; *first != NULL; first++)
        if (strcmp(*first, name) == 0)
            return true;
    return false;
}

/* A later setting counts only if it differs from its built-in value, so that nodes of two releases agree during an upgrade. Release 0.11
 * has no built-in `triage_seconds` or final rejections, so those always count. */
static uint64_t hash_defaults(const struct config *c) {
    uint64_t hash = 0;
    for (const char *const *name = first_defaults; *name != NULL; name++)
        hash = hash64(span_str(*name), hash + hash_text(c, *name));
    for (const struct setting *row = default_rows(); row->name != NULL; row++) {
        const uint64_t value = hash_text(c, row->name);
        if (!is_first_default(row->name) &&
            (value != hash_built_in(row) ||
             strcmp(row->name, "default.objectives.triage_seconds") == 0))
            hash += hash64(span_str(row->name), value);
    }
    return hash + hash64(span_str("default.final_rejections"), hash64(span_str("true"), 0));
}

static uint64_t hash_outbound(const struct config *c) {
    return c->outbound;
}

/* The value of `trust-loopback = off` in release 0.11, which is what a token means. */
static uint64_t hash_trust_loopback(const struct config *c) {
    return c->token != NULL;
}

static uint64_t hash_sso_secret(const struct config *c) {
    return c->identities.sso != NULL ? hash64(buf_span(&c->identities.sso->secret), 0) : 0;
}

/* Nodes in different zones may use different proxies. */
static uint64_t hash_proxy(const struct config *c) {
    return c->proxy.name[0] != '\0';
}

/* Tags are matched by position, also between versions: only append. */
static const struct {
    const char *name;
    uint64_t (*hash)(const struct config *c); /* NULL: the text as it was given */
} shared[] = {
    [CERTIFICATE] = {"tls-cert", NULL},
    {"token", hash_token},
    {"amqp-user", hash_users},
    {"amqp-permission", hash_permissions},
    {"sqs-key", NULL},
    {"http-names", NULL},
    {"durability", NULL},
    {"payload-max", hash_payload_max},
    {"body-max", hash_body_max},
    {"alerts-private", hash_alerts_private},
    {"amqp-ack-timeout", NULL},
    {"sqs-url", NULL},
    {"sqs-account", NULL},
    {"sqs-region", NULL},
    {"outbound", hash_outbound},
    {"push", NULL},
    {"push-allow", NULL},
    {"pubsub-project", NULL},
    {"alerts-default", hash_removed},
    {"sso-grant", NULL},
    {"sso-secret-file", hash_sso_secret},
    {"ambient-credentials", NULL},
    {"ambient-credentials-hosts", NULL},
    {"sso-proxy", NULL},
    {"sso-user-header", NULL},
    {"sso-groups-header", NULL},
    {"proxy", hash_proxy},
    {"trust-loopback", hash_trust_loopback},
    {"sso-user-grant", NULL},
    {"sso-groups-separator", NULL},
    {"protect", hash_protect},
    {"objectives-default", hash_removed},
    {"alerts-server", hash_removed},
    {"default.*", hash_defaults},
    {"pager", NULL},
    {"chat", NULL},
    {"backup-interval", NULL},
    {"heartbeat", NULL},
    {"servicebus-key", NULL},
};
#define SHARED_COUNT (sizeof shared / sizeof shared[0])
static_assert(SHARED_COUNT <= SHARED_SETTINGS_MAX &&
                  SHARED_SETTINGS_MAX * TAG_DIGITS < REPORT_TAGS_BYTES,
              "all tags fit a report");

static size_t position_of(const char *name) {
    size_t i = 0;
    while (strcmp(shared[i].name, name) != 0)
        i++;
    return i;
}

/* Where this node omits a line that release 0.11's `init` wrote, a node of that release may equally have it or not. */
static size_t count_comparable_with_0_11(const struct config *c) {
    if (c->token != NULL && hash_text(c, "trust-loopback") == 0)
        return position_of("trust-loopback");
    const bool omits_default =
        default_settings_omit_objective(c->settings) ||
        hash_text(c, "default.final_rejections") != hash64(span_str("true"), 0);
    return omits_default ? position_of("default.*") : SHARED_COUNT;
}

void shared_settings_load(struct shared_settings *s, const struct config *config,
                          const struct tls_context *tls) {
    s->hashes[CERTIFICATE] = tls != NULL ? tls_context_fingerprint(tls) : 0;
    for (size_t i = CERTIFICATE + 1; i < SHARED_COUNT; i++)
        s->hashes[i] =
            shared[i].hash != NULL ? shared[i].hash(config) : hash_text(config, shared[i].name);
    s->comparable_with_0_11 = count_comparable_with_0_11(config);
}

void shared_settings_tags(const struct shared_settings *s, const struct report *peer,
                          char ret[static REPORT_TAGS_BYTES]) {
    char secret[CRYPTO_KEY_DIGITS + 1];
    ret[0] = '\0';
    if (peer == NULL || !key_pair_agree(&s->keys, peer->public_key, secret))
        return;
    const size_t count = peer->has_safe_defaults ? SHARED_COUNT : s->comparable_with_0_11;
    for (size_t i = 0; i < count; i++) {
        uint8_t message[9] = {(uint8_t)i};
        le_put64(message + 1, s->hashes[i]);
        crypto_tag(secret, span_of(message, sizeof message), TAG_DIGITS, ret + i * TAG_DIGITS);
    }
}

void shared_settings_compare(const struct shared_settings *s, const struct report *standby,
                             char *ret, size_t bytes) {
    assert(standby);
    char own[REPORT_TAGS_BYTES];
    shared_settings_tags(s, standby, own);
    size_t count = strnlen(standby->tags, strlen(own)) / TAG_DIGITS;
    ret[0] = '\0';
    for (size_t i = 0; i < count; i++) {
        size_t n = strlen(ret);
        if (memcmp(own + i * TAG_DIGITS, standby->tags + i * TAG_DIGITS, TAG_DIGITS) != 0)
            snprintf(ret + n, bytes - n, "%s%s", n > 0 ? ", " : "", shared[i].name);
    }
}
