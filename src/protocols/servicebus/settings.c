#include "protocols/servicebus/settings.h"

#include "base/mem.h"

#include <stdlib.h>

const struct setting sb_setting_rows[] = {
    {.name = "servicebus-key",
     .value = "NAME:KEY[:USER]",
     .traits = SETTING_LIVE | SETTING_REPEATED | SETTING_PASSWORD,
     .otherwise = "any key, local connections only",
     .help = "Service Bus shared access key and the user whose permissions apply; repeatable"},
    {0},
};

void *sb_settings_new(struct identities *identities) {
    struct sb_settings *s = mem_alloc(sizeof *s);
    s->identities = identities;
    return s;
}

void sb_settings_free(void *settings) {
    free(((struct sb_settings *)settings)->keys);
    free(settings);
}

bool sb_settings_set(void *settings, int id, const char *text, struct trouble *t) {
    (void)id;
    struct sb_settings *s = settings;
    size_t name_bytes = strcspn(text, ":");
    const char *secret = text + name_bytes + (text[name_bytes] == ':');
    size_t secret_bytes = strcspn(secret, ":");
    const struct sb_key key = {
        .name = span_of(text, name_bytes),
        .secret = span_of(secret, secret_bytes),
        .user = span_str(secret[secret_bytes] == ':' ? secret + secret_bytes + 1 : "guest")};
    if (key.name.n == 0 || key.name.n > SB_KEY_NAME_MAX || key.secret.n == 0 || key.user.n == 0)
        return trouble_say(t, "must be NAME:KEY or NAME:KEY:USER, with a name of at most %d bytes",
                           SB_KEY_NAME_MAX);
    if (s->key_count - s->earlier_keys == SB_KEYS_MAX)
        return trouble_say(t, "there may be at most %d", SB_KEYS_MAX);
    s->keys = mem_grow(s->keys, (s->key_count + 1) * sizeof key);
    s->keys[s->key_count++] = key;
    return true;
}

/* The keys of a later source replace those of earlier ones. */
void sb_settings_source_is_read(void *settings) {
    struct sb_settings *s = settings;
    if (s->key_count > s->earlier_keys) {
        s->key_count -= s->earlier_keys;
        memmove(s->keys, s->keys + s->earlier_keys, s->key_count * sizeof *s->keys);
    }
    s->earlier_keys = s->key_count;
}

bool sb_settings_check(void *settings, const struct common_settings *common, struct trouble *t) {
    (void)common;
    const struct sb_settings *s = settings;
    for (unsigned i = 0; i < s->key_count; i++) {
        const struct sb_key *k = &s->keys[i];
        if (!identity_exists(s->identities, k->user))
            return setting_value_error(
                t, k->name.p,
                "--servicebus-key %.*s:...: there is no user '%.*s': --amqp-user names "
                "the users, and NAME:KEY:USER assigns the key",
                (int)k->name.n, (const char *)k->name.p, (int)k->user.n, (const char *)k->user.p);
    }
    return true;
}
