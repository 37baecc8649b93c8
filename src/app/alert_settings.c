#include "app/alert_settings.h"

enum { SET_ALERTS_DEFAULT, SET_ALERTS_SERVER, SET_ALERTS_PRIVATE };

const struct setting alert_rows[] = {
    {.name = "alerts-default",
     .value = "JSON",
     .id = SET_ALERTS_DEFAULT,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help = "array of alerts for the queues that have none of their own"},
    {.name = "alerts-server",
     .value = "JSON",
     .id = SET_ALERTS_SERVER,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help = "array of receivers for alerts about the server's own problems"},
    {.name = "alerts-private",
     .id = SET_ALERTS_PRIVATE,
     .traits = SETTING_LIVE,
     .help = "allow webhooks to private, loopback and link-local addresses"},
    {0},
};

bool alert_settings_set(struct alerts_settings *s, int id, const char *text, struct trouble *t) {
    switch (id) {
    case SET_ALERTS_DEFAULT:
        s->defaults = span_str(text);
        return true;
    case SET_ALERTS_SERVER:
        s->server = span_str(text);
        return true;
    default:
        return value_switch(text, &s->allows_private, t);
    }
}

bool alert_settings_check(const struct alerts_settings *s, struct trouble *t) {
    struct field_errors errors = {0};
    const char *faulty = alerts_check_settings(s, &errors);
    return faulty == NULL ||
           trouble_say(t, "--%s: %s %s", faulty, errors.items[0].field, errors.items[0].message);
}
