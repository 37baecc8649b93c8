#include "app/removed_settings.h"

#include "alerts/routing.h"
#include "base/json_member.h"
#include "model/policy/fields.h"

enum { SET_PROTECT, SET_OBJECTIVES, SET_ALERTS, SET_FINAL_REJECTIONS };

/* SETTING_SECRET also keeps a long value from crowding its replacement out of the error. */
const struct setting removed_rows[] = {
    {.name = "protect", .id = SET_PROTECT},
    {.name = "objectives-default", .value = "JSON", .id = SET_OBJECTIVES, .traits = SETTING_SECRET},
    {.name = "alerts-default", .value = "JSON", .id = SET_ALERTS, .traits = SETTING_SECRET},
    {.name = "alerts-server", .value = "JSON", .id = SET_ALERTS, .traits = SETTING_SECRET},
    /* The `init` of 0.11 wrote this one, so `true` is accepted. */
    {.name = "default.final_rejections",
     .value = "true",
     .id = SET_FINAL_REJECTIONS,
     .traits = SETTING_LIVE},
    {0},
};

static const char *separator(const struct buf *lines) {
    return lines->n > 0 ? " and " : "";
}

static void add_objective_lines(const struct json *objectives, struct buf *lines) {
    for (const struct policy_field *f = objective_fields; f->name != NULL; f++) {
        const struct json *value = json_get(objectives, f->name);
        if (value == NULL || json_is(value, JSON_NULL))
            continue;
        buf_printf(lines, "%s\"default.objectives.%s = ", separator(lines), f->name);
        if (json_is(value, JSON_STRING))
            buf_add_span(lines, json_string(value));
        else
            json_dump_exact(value, lines);
        buf_add_byte(lines, '"');
    }
    if (lines->n == 0)
        buf_add_str(lines, "\"default.objectives.NAME = VALUE\"");
}

/* Names the format of the first receiver that suits each role. */
static void add_receiver_lines(const struct json *alerts, struct buf *lines) {
    bool is_named[RECEIVER_ROLES] = {0};
    for (size_t i = 0; json_is(alerts, JSON_ARRAY) && i < json_count(alerts); i++) {
        const struct json *alert = json_at(alerts, i);
        const int format = alert_format_parse(member_text(alert, "format"));
        const bool pages =
            format == ALERT_PAGERDUTY || span_equal_str(member_text(alert, "kind"), "objective");
        const enum receiver_role role = pages ? RECEIVER_PAGER : RECEIVER_CHAT;
        if (!is_named[role])
            buf_printf(lines, "%s\"%s = %s:%s\"", separator(lines), receiver_role_name(role),
                       alert_format_name(format < 0 ? ALERT_JSON : (enum alert_format)format),
                       format == ALERT_PAGERDUTY ? "KEY" : "URL");
        is_named[role] = true;
    }
    if (lines->n == 0)
        buf_add_str(lines, "\"pager = FORMAT:TARGET\" and \"chat = FORMAT:TARGET\"");
}

bool removed_setting_check(const struct setting *setting, const char *text, struct trouble *t) {
    bool is_on = false;
    if (setting->id == SET_FINAL_REJECTIONS)
        return (value_switch(text, &is_on, t) && is_on) ||
               trouble_say(t, "is always true. Remove it, and set retry_rejected on each queue "
                              "whose rejected messages may run again");
    if (setting->id == SET_PROTECT)
        return trouble_say(t, "was removed; write \"default.protect = %s\" instead",
                           value_switch(text, &is_on, t) && !is_on ? "false" : "true");
    struct json *value = json_parse(span_str(text), &(struct json_error){0});
    struct buf lines = {.max = SIZE_MAX};
    if (setting->id == SET_OBJECTIVES)
        add_objective_lines(value, &lines);
    else
        add_receiver_lines(value, &lines);
    (void)trouble_say(
        t, "was removed; write %.*s instead%s", (int)lines.n, (const char *)lines.p,
        setting->id == SET_ALERTS
            ? ". To keep a secret, PagerDuty's url or another option, give the receiver's JSON object as the value"
            : "");
    buf_release(&lines);
    json_free(value);
    return false;
}
