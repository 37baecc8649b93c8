/* The server settings of Service Bus: its shared access keys. Loop thread. */
#pragma once

#include "service/front.h"
#include "service/identity.h"

#define SB_KEYS_MAX 1024
#define SB_KEY_NAME_MAX 256

struct sb_key {
    struct span name, secret;
    struct span user; /* of service/identity.h */
};

struct sb_settings {
    const struct identities *identities;
    struct sb_key *keys;
    unsigned key_count;
    unsigned earlier_keys; /* that were there when the last source was read */
};

extern const struct setting sb_setting_rows[];

/* The members of struct front. */
void *sb_settings_new(struct identities *identities);
bool sb_settings_set(void *settings, int id, const char *text, struct trouble *t);
void sb_settings_source_is_read(void *settings);
bool sb_settings_check(void *settings, const struct common_settings *common, struct trouble *t);
void sb_settings_free(void *settings);
