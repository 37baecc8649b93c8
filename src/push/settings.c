#include "push/settings.h"

#include "base/mem.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

enum { SET_PUSH, SET_ALLOW, SET_CA_FILE };

const struct setting push_rows[] = {
    {.name = "push",
     .value = "on|off",
     .id = SET_PUSH,
     .traits = SETTING_LIVE,
     .otherwise = "on",
     .help = "off: messages of push queues wait"},
    {.name = "push-allow",
     .value = "CIDR[:PORT]",
     .id = SET_ALLOW,
     .traits = SETTING_LIVE | SETTING_REPEATED,
     .help = "internal network that queues may push to, also without TLS; repeatable"},
    {.name = "push-ca-file",
     .value = "FILE",
     .id = SET_CA_FILE,
     .traits = SETTING_LIVE,
     .help = "PEM certificates to trust for push, in addition to the system's"},
    {0},
};

void *push_settings_new(struct identities *identities) {
    (void)identities;
    struct push_settings *s = mem_alloc(sizeof *s);
    s->is_on = true;
    s->rules.level = ADDRESSES_STRICT;
    return s;
}

/* A variable cannot be repeated, so the value may be a list. */
static bool add_networks(struct address_rules *rules, const char *list, struct trouble *t) {
    do {
        char text[80];
        size_t n = strcspn(list, ", ");
        snprintf(text, sizeof text, "%.*s", (int)n, list);
        if (rules->allowed_count == ADDRESS_NETWORKS_MAX)
            return trouble_say(t, "at most %d networks are allowed", ADDRESS_NETWORKS_MAX);
        if (n >= sizeof text || !ip_network_parse(text, &rules->allowed[rules->allowed_count++]))
            return trouble_say(
                t, "must be a network such as 10.0.0.0/8, 10.1.2.3/32:8080 or fd00::/8");
        list += n + strspn(list + n, ", ");
    } while (*list != '\0');
    return true;
}

bool push_settings_set(void *settings, int id, const char *text, struct trouble *t) {
    struct push_settings *s = settings;
    if (id == SET_PUSH)
        return value_switch(text, &s->is_on, t);
    if (id == SET_ALLOW)
        return add_networks(&s->rules, text, t);
    s->ca_file = text;
    return access(text, R_OK) == 0 || trouble_say(t, "%s", strerror(errno));
}
