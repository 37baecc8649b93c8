#include "app/alert_settings.h"

#include "base/json_member.h"
#include "model/policy/value_advice.h"

#include <stdio.h>
#include <string.h>

enum {
    SET_PAGER,
    SET_CHAT,
    SET_HEARTBEAT,
    SET_BACKUP_INTERVAL,
    SET_ALERTS_DEFAULT,
    SET_ALERTS_SERVER,
    SET_ALERTS_PRIVATE
};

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
    {.name = "alerts-default",
     .value = "JSON",
     .id = SET_ALERTS_DEFAULT,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help =
         "instead of pager and chat: array of alerts for the queues that have none of their own"},
    {.name = "alerts-server",
     .value = "JSON",
     .id = SET_ALERTS_SERVER,
     .traits = SETTING_LIVE | SETTING_SECRET,
     .otherwise = "none",
     .help = "instead of pager and chat: array of receivers for the server's own problems"},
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
    case SET_CHAT:
        s->receivers[id == SET_PAGER ? RECEIVER_PAGER : RECEIVER_CHAT] = span_str(text);
        return true;
    case SET_HEARTBEAT:
        s->heartbeat = span_str(text);
        return text[0] == '\0' || alert_heartbeat_check(text, t);
    case SET_BACKUP_INTERVAL:
        s->backup_interval_ms = 0;
        return span_equal_str(span_str(text), "off") ||
               value_seconds(text, BACKUP_INTERVAL_SECONDS_MAX, &s->backup_interval_ms, t);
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

#define ALERTS_EXAMPLE "[{\"kind\":\"unhealthy\",\"url\":\"https://example.com/alerts\"}]"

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

/* Describes an error in the text of a setting. A number in its JSON gets an example of its own. */
static bool refuse(const struct field_error *e, const char *text, const char *example,
                   struct trouble *t) {
    struct json *document = json_parse(span_str(text), &(struct json_error){0});
    const char *index = strchr(e->field, '['); /* the array itself is the document */
    const struct value_advice advice =
        value_advice_in(document, index != NULL ? index : e->field, e->message, SPELLING_NUMBERS);
    json_free(document);
    const bool has_advice = advice.text[0] != '\0';
    return trouble_say(t, "%s%s%s%s%s", e->field, e->field[0] != '\0' ? " " : "", e->message,
                       has_advice ? advice.text : "; write a value such as ",
                       has_advice ? "" : example);
}

bool alert_receiver_check(enum receiver_role role, const char *text, struct trouble *t) {
    struct field_errors errors = {0};
    receiver_check(role, span_str(text), &errors);
    return errors.count == 0 || refuse(&errors.items[0], text, receiver_example(text), t);
}

/* The shortest form of an alert's receiver, without its secrets. */
static const char *placeholder_of(const struct json *alert) {
    static const char *const placeholders[] = {[ALERT_JSON] = "json:URL",
                                               [ALERT_SLACK] = "slack:URL",
                                               [ALERT_TEAMS] = "teams:URL",
                                               [ALERT_PAGERDUTY] = "pagerduty:KEY"};
    const int format = alert_format_parse(member_text(alert, "format"));
    return placeholders[format < 0 ? ALERT_JSON : format];
}

/* Keeps the first receiver of an older setting that suits each role. */
static void suggest_receivers(struct span setting, const char *lines[static RECEIVER_ROLES]) {
    struct json *alerts = json_parse_stored(setting);
    for (size_t i = 0; i < json_count(alerts); i++) {
        const struct json *alert = json_at(alerts, i);
        const bool pages = span_equal_str(member_text(alert, "kind"), "objective") ||
                           span_equal_str(member_text(alert, "format"), "pagerduty");
        const char **line = &lines[pages ? RECEIVER_PAGER : RECEIVER_CHAT];
        *line = *line != NULL ? *line : placeholder_of(alert);
    }
    json_free(alerts);
}

static bool refuse_both_kinds(const struct alerts_settings *s, struct trouble *t) {
    const char *lines[RECEIVER_ROLES] = {0};
    suggest_receivers(s->defaults, lines);
    suggest_receivers(s->server, lines);
    return setting_error(
        t, s->defaults.n > 0 ? "alerts-default" : "alerts-server",
        "%s cannot be combined with %s. Name the receivers with these two lines instead, which "
        "cover both the queues and the server: \"pager = %s\" and \"chat = %s\"",
        s->server.n == 0     ? "alerts-default"
        : s->defaults.n == 0 ? "alerts-server"
                             : "alerts-default and alerts-server",
        receiver_role_name(s->receivers[RECEIVER_PAGER].n > 0 ? RECEIVER_PAGER : RECEIVER_CHAT),
        lines[RECEIVER_PAGER] != NULL ? lines[RECEIVER_PAGER] : "FORMAT:TARGET",
        lines[RECEIVER_CHAT] != NULL ? lines[RECEIVER_CHAT] : "FORMAT:TARGET");
}

bool alert_settings_check(const struct alerts_settings *s, const struct settings *settings,
                          struct trouble *t) {
    const bool is_mixed = s->receivers[RECEIVER_PAGER].n + s->receivers[RECEIVER_CHAT].n > 0 &&
                          s->defaults.n + s->server.n > 0;
    struct alerts_settings checked = *s;
    checked.allows_private |= is_mixed; /* the lines that replace them need no `alerts-private` */
    struct field_errors errors = {0};
    const char *invalid = alerts_check_settings(&checked, &errors);
    if (invalid == NULL)
        return !is_mixed || refuse_both_kinds(s, t);
    const struct given *g = settings_next(settings, settings_find(settings, invalid), NULL);
    const bool is_receiver = g->row->setting->traits & SETTING_RECEIVER;
    (void)refuse(&errors.items[0], g->text,
                 is_receiver ? receiver_example(g->text) : ALERTS_EXAMPLE, t);
    return settings_place_error(settings, g, t);
}
