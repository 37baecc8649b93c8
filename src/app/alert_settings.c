#include "app/alert_settings.h"

#include "model/policy/value_advice.h"

#include <string.h>

enum { SET_PAGER, SET_CHAT, SET_HEARTBEAT, SET_BACKUP_INTERVAL, SET_ALERTS_PRIVATE };

#define BACKUP_INTERVAL_SECONDS_MAX (365 * 86400)

const struct setting alert_rows[] = {
    {.name = "pager",
     .value = "FORMAT:TARGET",
     .id = SET_PAGER,
     .traits = SETTING_LIVE | SETTING_SECRET | SETTING_RECEIVER,
     .otherwise = "none",
     .help = "receiver of missed objectives and the server's problems, such as pagerduty:KEY"},
    {.name = "chat",
     .value = "FORMAT:TARGET",
     .id = SET_CHAT,
     .traits = SETTING_LIVE | SETTING_SECRET | SETTING_RECEIVER,
     .otherwise = "none",
     .help =
         "receiver of unhealthy queues, new causes and the server's problems, such as slack:URL"},
    {.name = "heartbeat",
     .value = "URL",
     .id = SET_HEARTBEAT,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help = "dead man's switch: called every minute while the server can store and send a page"},
    {.name = "backup-interval",
     .value = "SECONDS",
     .id = SET_BACKUP_INTERVAL,
     .traits = SETTING_LIVE,
     .otherwise = "off",
     .help = "time between backups; three intervals without a success cause a page"},
    {.name = "alerts-private",
     .id = SET_ALERTS_PRIVATE,
     .traits = SETTING_LIVE,
     .help = "allow webhooks to private, loopback and link-local addresses"},
    {0},
};

bool alert_heartbeat_check(const char *text, struct trouble *t) {
    return (strlen(text) <= ALERT_URL_MAX && alert_url_is_valid(span_str(text)) &&
            url_origin_parse(text, &(struct url_origin){0})) ||
           trouble_say(
               t,
               "must be a URL of at most %d ASCII characters; write a value such as https://example.com/ping/XXXX",
               ALERT_URL_MAX);
}

bool alert_settings_set(struct alerts_settings *s, int id, const char *text, struct trouble *t) {
    switch (id) {
    case SET_PAGER:
    case SET_CHAT: {
        const enum receiver_role role = id == SET_PAGER ? RECEIVER_PAGER : RECEIVER_CHAT;
        s->receivers[role] = span_str(text);
        return text[0] == '\0' || alert_receiver_check(role, text, t);
    }
    case SET_HEARTBEAT:
        s->heartbeat = span_str(text);
        return text[0] == '\0' || alert_heartbeat_check(text, t);
    case SET_BACKUP_INTERVAL:
        s->backup_interval_ms = 0;
        return span_equal_str(span_str(text), "off") ||
               value_seconds(text, BACKUP_INTERVAL_SECONDS_MAX, &s->backup_interval_ms, t);
    default:
        return value_switch(text, &s->allows_private, t);
    }
}

/* Has the format that the text mentions, and nothing else of it. */
static const char *receiver_example(const char *text) {
    if (strcasestr(text, "slack") != NULL)
        return "slack:https://hooks.slack.com/services/T000/B000/XXXX";
    if (strcasestr(text, "teams") != NULL)
        return "teams:https://example.com/workflows/XXXX";
    if (strcasestr(text, "pagerduty") == NULL &&
        (strcasestr(text, "json") != NULL || strstr(text, "://") != NULL))
        return "json:https://example.com/alerts";
    return "pagerduty:0123456789abcdef0123456789abcdef";
}

/* A number in the receiver's JSON gets an example of its own. */
bool alert_receiver_check(enum receiver_role role, const char *text, struct trouble *t) {
    struct field_errors errors = {0};
    receiver_check(role, span_str(text), &errors);
    if (errors.count == 0)
        return true;
    const struct field_error *e = &errors.items[0];
    struct json *document = json_parse(span_str(text), &(struct json_error){0});
    const struct value_advice advice =
        value_advice_in(document, e->field, e->message, SPELLING_NUMBERS);
    json_free(document);
    const bool has_advice = advice.text[0] != '\0';
    return trouble_say(t, "%s%s%s%s%s", e->field, e->field[0] != '\0' ? " " : "", e->message,
                       has_advice ? advice.text : "; write a value such as ",
                       has_advice ? "" : receiver_example(text));
}
