/* What `nixie serve` is told of Amazon SQS: the access keys and whose they are, how queues are called, and how much may
 * be in flight. Loop thread. */
#pragma once

#include "service/front.h"
#include "service/identity.h"
#include "wire/sqs/sign.h"

#define SQS_KEYS_MAX 1024
#define SQS_KEY_ID_MAX 128
#define SQS_ACCOUNT_DIGITS 12
#define SQS_REGION_MAX 32

struct access_key {
    struct span id, secret;
    struct span user; /* of service/identity.h */
    /* What signs within the scope that was asked for last: it changes once a day. */
    uint8_t signing[SIGN_KEY_BYTES];
    struct buf scope;
};

struct sqs_settings {
    const struct identities *who;
    struct access_key *keys; /* none: any credentials do */
    unsigned key_count;
    unsigned earlier_keys; /* that were there when the last source was read */
    struct span url;       /* "https://sqs.example.com"; empty: as the client asked */
    const char *account;
    struct span region; /* empty: that of the credentials */
    int64_t inflight_max;
    bool ignores_kms; /* KmsMasterKeyId is stored instead of refused */
};

extern const struct setting sqs_rows[];

/* As struct front has them. */
void *sqs_settings_new(struct identities *who);
bool sqs_settings_set(void *settings, int id, const char *text, struct trouble *t);
void sqs_settings_source_is_read(void *settings);
bool sqs_settings_check(void *settings, const struct common_settings *common, struct trouble *t);
void sqs_settings_free(void *settings);

/* NULL: there is no such key. */
struct access_key *sqs_settings_key(const struct sqs_settings *t, struct span id);
