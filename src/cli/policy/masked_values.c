#include "cli/policy/masked_values.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "base/limits.h"
#include "model/policy/alert.h"
#include "model/policy/push_policy.h"
#include "model/schedule/definition.h"
#include "model/schedule/hiding.h"

#include <stdio.h>

/* Reports a secret that nixie dump has masked. Returns true if `value` is one. */
static bool report_mask(const struct cli *cli, const struct policy_file *f,
                        const struct policy_entry *e, const char *field, const struct json *value) {
    if (!json_is(value, JSON_STRING) || !span_equal_str(json_string(value), ALERT_SECRET_MASK))
        return false;
    policy_file_error(cli, f, e->queue, field,
                      "is masked (***), and this server has no stored value to keep: "
                      "nixie dump omits secrets, so write the value into the file");
    return true;
}

static size_t check_schedule_masks(const struct cli *cli, const struct policy_file *f,
                                   const struct policy_entry *e, const struct json *present) {
    const struct json *list = json_get(e->given, "schedules");
    size_t errors = 0;
    for (size_t i = 0; i < json_count(list); i++) {
        const struct json *entry = json_at(list, i);
        const struct json *stored =
            schedules_find(member_array(present, "schedules"), member_text(entry, "name"));
        for (const char *const *member = SCHEDULE_CONTENT_MEMBERS; *member != NULL; member++) {
            char field[64];
            (void)snprintf(field, sizeof field, "schedules[%zu].%s", i, *member);
            if (json_get(stored, *member) == NULL)
                errors += report_mask(cli, f, e, field, json_get(entry, *member));
        }
    }
    return errors;
}

size_t masked_values_check(const struct cli *cli, const struct policy_file *f,
                           const struct policy_entry *e, const struct json *present) {
    const struct json *alerts = json_get(e->given, "alerts");
    const struct json *push = json_get(present, "push") == NULL ? json_get(e->given, "push") : NULL;
    const struct json *secrets = json_get(push, "secrets"), *headers = json_get(push, "headers");
    char field[LIMIT_QUEUE_NAME];
    size_t errors = 0;
    for (size_t i = 0; json_count(json_get(present, "alerts")) == 0 && i < json_count(alerts);
         i++) {
        (void)snprintf(field, sizeof field, "alerts[%zu].secret", i);
        errors += report_mask(cli, f, e, field, json_get(json_at(alerts, i), "secret"));
    }
    for (size_t i = 0; i < json_count(secrets); i++) {
        (void)snprintf(field, sizeof field, "push.secrets[%zu]", i);
        errors += report_mask(cli, f, e, field, json_at(secrets, i));
    }
    for (size_t i = 0; i < json_count(headers); i++) {
        (void)snprintf(field, sizeof field, "push.headers.%.200s",
                       (const char *)json_name_at(headers, i).p);
        errors += report_mask(cli, f, e, field, json_member_at(headers, i));
    }
    return errors + check_schedule_masks(cli, f, e, present);
}

void masked_push_url_replace(struct json **queue) {
    const struct span url = member_text(json_get(json_get(*queue, "policy"), "push"), "url");
    if (url.n == 0 || push_url_error(url) == NULL)
        return;
    struct buf placeholder = {.max = SIZE_MAX}, text = {.max = SIZE_MAX};
    buf_add_span(&placeholder, push_url_origin(url));
    buf_add_str(&placeholder, "/(hidden)");
    buf_add_str(&text, "{\"policy\":{\"push\":{");
    json_add_string(span_str("url"), buf_span(&placeholder), &text);
    buf_add_str(&text, "}}}");
    struct json *patch = json_parse_stored(buf_span(&text));
    buf_clear(&text);
    json_merge(*queue, patch, &text);
    json_free(patch);
    json_free(*queue);
    *queue = json_parse_stored(buf_span(&text));
    buf_release(&placeholder);
    buf_release(&text);
}
