#include "protocols/sqs/settings.h"

#include "base/mem.h"

#include <stdlib.h>
#include <string.h>

#define NO_ACCOUNT "000000000000"
#define INFLIGHT_MAX 120000

enum { SET_KEY, SET_URL, SET_ACCOUNT, SET_REGION, SET_INFLIGHT, SET_IGNORE_KMS };

const struct setting sqs_rows[] = {
    {.name = "sqs-key",
     .id = SET_KEY,
     .value = "KEY:SECRET[:USER]",
     .traits = SETTING_LIVE | SETTING_REPEATED | SETTING_PASSWORD,
     .otherwise = "signatures are not verified",
     .help = "SQS access key and the user whose permissions apply; repeatable"},
    {.name = "sqs-url",
     .value = "URL",
     .id = SET_URL,
     .traits = SETTING_LIVE,
     .otherwise = "taken from the request",
     .help = "scheme, host and port of SQS queue URLs"},
    {.name = "sqs-account",
     .value = "DIGITS",
     .id = SET_ACCOUNT,
     .traits = SETTING_LIVE,
     .otherwise = NO_ACCOUNT,
     .help = "account ID in queue URLs and ARNs"},
    {.name = "sqs-region",
     .value = "REGION",
     .id = SET_REGION,
     .traits = SETTING_LIVE,
     .otherwise = "the client's region",
     .help = "region in ARNs"},
    {.name = "sqs-inflight-max",
     .value = "N",
     .id = SET_INFLIGHT,
     .traits = SETTING_LIVE,
     .otherwise = "120000",
     .help = "maximum in-flight SQS messages per queue"},
    {.name = "sqs-ignore-kms",
     .id = SET_IGNORE_KMS,
     .traits = SETTING_LIVE,
     .help = "accept the queue attribute KmsMasterKeyId, although messages are not encrypted"},
    {0},
};

void *sqs_settings_new(struct identities *who) {
    struct sqs_settings *t = mem_alloc(sizeof *t);
    t->who = who;
    t->account = NO_ACCOUNT;
    t->inflight_max = INFLIGHT_MAX;
    return t;
}

static void drop_keys(struct sqs_settings *t, unsigned n) {
    for (unsigned i = 0; i < n; i++)
        buf_release(&t->keys[i].scope);
    t->key_count -= n;
    memmove(t->keys, t->keys + n, t->key_count * sizeof *t->keys);
}

void sqs_settings_free(void *settings) {
    struct sqs_settings *t = settings;
    if (t->key_count > 0)
        drop_keys(t, t->key_count);
    free(t->keys);
    free(t);
}

/* -- one by one ---------------------------------------------------------------------------------- */

/* What stands in a request's Credential without being encoded. */
static bool is_key_id(struct span id) {
    for (size_t i = 0; i < id.n; i++) {
        uint8_t c = id.p[i];
        if (!((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
              c == '-' || c == '_' || c == '.'))
            return false;
    }
    return id.n > 0 && id.n <= SQS_KEY_ID_MAX;
}

/* Nothing of it is shown when it is wrong. */
static bool add_key(struct sqs_settings *s, const char *text, struct trouble *t) {
    size_t key_n = strcspn(text, ":");
    const char *secret = text + key_n + (text[key_n] == ':');
    size_t secret_n = strcspn(secret, ":");
    bool has_user = secret[secret_n] == ':';
    const struct access_key key = {
        .id = span_of(text, key_n),
        .secret = span_of(secret, secret_n),
        .user = has_user ? span_str(secret + secret_n + 1) : span_str("guest"),
        .scope = {.max = SIZE_MAX},
    };
    if (!is_key_id(key.id) || secret_n == 0 || key.user.n == 0)
        return trouble_say(t,
                           "must be KEY:SECRET or KEY:SECRET:USER, the key at most %d letters, "
                           "digits, '-', '_' and '.'",
                           SQS_KEY_ID_MAX);
    if (s->key_count == SQS_KEYS_MAX)
        return trouble_say(t, "there may be at most %d", SQS_KEYS_MAX);
    if ((s->key_count & (s->key_count - 1)) == 0) /* it doubles at each power of two */
        s->keys = mem_grow(s->keys, (s->key_count > 0 ? 2 * s->key_count : 1) * sizeof key);
    s->keys[s->key_count++] = key;
    return true;
}

/* No path: signed requests come with the one that the client asked for. */
static bool set_account(struct sqs_settings *s, const char *text, struct trouble *t) {
    s->account = text;
    return (strlen(text) == SQS_ACCOUNT_DIGITS && strspn(text, "0123456789") == strlen(text)) ||
           trouble_say(t, "must be %d digits", SQS_ACCOUNT_DIGITS);
}

static bool set_region(struct sqs_settings *s, const char *text, struct trouble *t) {
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz0123456789-";
    s->region = span_str(text);
    return (s->region.n > 0 && s->region.n <= SQS_REGION_MAX &&
            strspn(text, letters) == s->region.n) ||
           trouble_say(t, "must be a region such as eu-west-1");
}

bool sqs_settings_set(void *settings, int id, const char *text, struct trouble *t) {
    struct sqs_settings *s = settings;
    switch (id) {
    case SET_URL:
        return value_url(text, false, &s->url, t);
    case SET_ACCOUNT:
        return set_account(s, text, t);
    case SET_REGION:
        return set_region(s, text, t);
    case SET_INFLIGHT:
        return value_number(text, false, 1, INT32_MAX, &s->inflight_max, t);
    case SET_IGNORE_KMS:
        return value_switch(text, &s->ignores_kms, t);
    default:
        return add_key(s, text, t);
    }
}

/* -- all of them --------------------------------------------------------------------------------- */

/* Those that this source brought go before the ones of earlier sources. */
void sqs_settings_source_is_read(void *settings) {
    struct sqs_settings *t = settings;
    if (t->earlier_keys > 0 && t->key_count > t->earlier_keys)
        drop_keys(t, t->earlier_keys);
    t->earlier_keys = t->key_count;
}

static int compare(const void *a, const void *b) {
    return span_compare(((const struct access_key *)a)->id, ((const struct access_key *)b)->id);
}

bool sqs_settings_check(void *settings, const struct common_settings *common, struct trouble *t) {
    (void)common;
    struct sqs_settings *s = settings;
    if (s->key_count > 1)
        qsort(s->keys, s->key_count, sizeof *s->keys, compare);
    for (unsigned i = 0; i < s->key_count; i++) {
        const struct access_key *k = &s->keys[i];
        if (i > 0 && compare(k - 1, k) == 0)
            return setting_value_error(t, k->id.p, "--sqs-key %.*s:...: is given twice",
                                       (int)k->id.n, (const char *)k->id.p);
        if (!identity_exists(s->who, k->user))
            return setting_value_error(
                t, k->id.p,
                "--sqs-key %.*s:...: there is no user '%.*s': --amqp-user names "
                "the users, and KEY:SECRET:USER assigns the key",
                (int)k->id.n, (const char *)k->id.p, (int)k->user.n, (const char *)k->user.p);
    }
    return true;
}

struct access_key *sqs_settings_key(const struct sqs_settings *t, struct span id) {
    const struct access_key key = {.id = id};
    return t->key_count > 0 ? bsearch(&key, t->keys, t->key_count, sizeof key, compare) : NULL;
}
