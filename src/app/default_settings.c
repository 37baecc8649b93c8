#include "app/default_settings.h"

#include "base/json_member.h"
#include "cli/policy/settings_patch.h"
#include "model/policy/units.h"

#include <string.h>

enum { SET_DEFAULT, SET_PROTECT, SET_OBJECTIVES_DEFAULT };

#define DEFAULT(path, value_name, built_in, text)                                                  \
    {                                                                                              \
        .name = DEFAULT_SETTING_PREFIX path, .value = (value_name), .id = SET_DEFAULT,             \
        .traits = SETTING_LIVE, .otherwise = (built_in), .help = (text)                            \
    }

// clang-format off
const struct setting default_rows[] = {
    DEFAULT("max_retries", "N", "3", "attempts after which a failing message is dead"),
    DEFAULT("retry_rejected", "true|false", "as protect", "count an AMQP rejection or requeue as a failed attempt"),
    DEFAULT("backoff.kind", "KIND", "exponential", "wait between attempts: exponential, fixed or list"),
    DEFAULT("backoff.base_seconds", "SECONDS", "1", "the fixed wait, or the base of the exponential one"),
    DEFAULT("backoff.factor", "N", "2", "growth of the exponential wait with each attempt"),
    DEFAULT("backoff.cap_seconds", "SECONDS", "1h", "longest exponential wait"),
    DEFAULT("backoff.list_seconds", "[SECONDS,...]", NULL, "the waits of the kind list"),
    DEFAULT("backoff.jitter", "none|full|equal", "none", "random shortening of each wait"),
    DEFAULT("lease_seconds", "SECONDS", "5m", "time after which a silent worker loses its message"),
    DEFAULT("max_attempt_seconds", "SECONDS", "none", "time limit of one attempt"),
    DEFAULT("protect", "true|false", "false", "hold retries during an outage, instead of using up attempts"),
    DEFAULT("outage_share", "SHARE", "50%", "share of failing messages that is an outage"),
    DEFAULT("outage_seconds", "SECONDS", "1h", "longest time for which protect holds a message"),
    DEFAULT("objectives.finish_seconds", "SECONDS", "none", "time within which a message should finish"),
    DEFAULT("objectives.dead_share", "SHARE", "none", "share of messages that may die"),
    DEFAULT("objectives.dead_per_hour", "N", "none", "deaths allowed per hour where no share applies"),
    DEFAULT("objectives.success_seconds", "SECONDS", "none", "longest time without a success"),
    {.name = "protect", .id = SET_PROTECT, .traits = SETTING_LIVE, .help = "older form of default.protect"},
    {.name = "objectives-default", .value = "JSON", .id = SET_OBJECTIVES_DEFAULT, .traits = SETTING_LIVE, .otherwise = "none",
     .help = "older form of default.objectives; only for queues without any of their own"},
    {0},
};
// clang-format on

static const char *path_of(const struct setting *setting) {
    return setting->name + strlen(DEFAULT_SETTING_PREFIX);
}

/* The spellings are those of `nixie queues --set`. */
static bool add_to_document(const struct setting *setting, const char *text, struct buf *document,
                            struct trouble *t) {
    struct yaml_error error;
    if (*text == '\0' || strcmp(text, "null") == 0)
        return trouble_say(t, "must have a value; remove the setting to get the built-in one");
    return settings_patch_add(span_str(path_of(setting)), span_str(text), document, &error) ||
           trouble_say(t, "%s", error.text);
}

static bool set_legacy_objectives(const char *text, struct objectives *ret, struct trouble *t) {
    struct json_error error;
    struct json *given = json_parse(span_str(text), &error);
    if (given == NULL)
        return trouble_say(t,
                           "objectives must be an object, but the JSON is invalid at column %d: %s",
                           error.column, error.text);
    struct json *value = json_is(given, JSON_OBJECT) ? members_to_numbers(given) : NULL;
    json_free(given);
    struct field_errors errors = {0};
    objectives_check(value, &errors);
    if (errors.count == 0) {
        *ret = objectives_read(value);
        ret->is_legacy_default = true;
    }
    json_free(value);
    return errors.count == 0 ||
           trouble_say(t, "%s %s", errors.items[0].field, errors.items[0].message);
}

bool default_settings_set(struct policy_defaults *d, const struct setting *setting,
                          const char *text, struct trouble *t) {
    if (setting->id == SET_PROTECT)
        return value_switch(text, &d->protects, t);
    return setting->id != SET_OBJECTIVES_DEFAULT || set_legacy_objectives(text, &d->objectives, t);
}

/* -- all of them together ---------------------------------------------------------------------- */

static const struct given *given_of(const struct settings *s, const char *name) {
    return settings_next(s, settings_find(s, name), NULL);
}

static void add_objective_lines(const struct objectives *o, struct buf *out) {
    const char *start = "\n  " DEFAULT_SETTING_PREFIX "objectives.";
    if (o->finish_ms != 0)
        buf_printf(out, "%sfinish_seconds = %.9g", start, (double)o->finish_ms / 1000);
    if (o->has_dead_share)
        buf_printf(out, "%sdead_share = %.9g", start, o->dead_share);
    if (o->has_dead_per_hour)
        buf_printf(out, "%sdead_per_hour = %.10g", start, o->dead_per_hour);
    if (o->success_ms != 0)
        buf_printf(out, "%ssuccess_seconds = %.9g", start, (double)o->success_ms / 1000);
}

/* Refuses `newer` if the older setting for the same thing is given too. */
static bool check_no_legacy(const struct policy_defaults *d, const struct settings *s,
                            const struct given *newer, struct trouble *t) {
    const char *name = newer->row->setting->name;
    const bool is_protect = strcmp(name, DEFAULT_SETTING_PREFIX "protect") == 0;
    const bool is_objective = strstr(name, ".objectives.") != NULL;
    const struct given *older = is_protect     ? given_of(s, "protect")
                                : is_objective ? given_of(s, "objectives-default")
                                               : NULL;
    if (older == NULL)
        return true;
    struct buf lines = {.max = SIZE_MAX};
    if (is_protect)
        buf_printf(&lines, "\n  %s = %s", name, d->protects ? "true" : "false");
    else
        add_objective_lines(&d->objectives, &lines);
    (void)trouble_say(t, "cannot be combined with %s. Remove it%s%.*s", name,
                      lines.n > 0 ? ", and write instead:" : "", (int)lines.n,
                      (const char *)lines.p);
    buf_release(&lines);
    return settings_place_error(s, older, t);
}

static bool read_document(const struct policy_defaults *d, const struct settings *s,
                          struct buf *document, struct trouble *t) {
    buf_add_str(document, "{}");
    for (const struct setting *row = default_rows; row->id == SET_DEFAULT; row++) {
        const struct given *g = given_of(s, row->name);
        if (g == NULL)
            continue;
        if (!check_no_legacy(d, s, g, t))
            return false;
        if (!add_to_document(row, g->text, document, t))
            return settings_place_error(s, g, t);
    }
    return true;
}

/* The setting that an error is about may be one that is missing. */
static bool report_error(const struct settings *s, const struct field_error *error,
                         struct trouble *t) {
    for (const struct setting *row = default_rows; row->id == SET_DEFAULT; row++) {
        const struct given *g = given_of(s, row->name);
        if (g != NULL && strncmp(error->field, path_of(row), strlen(path_of(row))) == 0) {
            (void)trouble_say(t, "%s", error->message);
            return settings_place_error(s, g, t);
        }
    }
    return trouble_say(t, DEFAULT_SETTING_PREFIX "%s %s", error->field, error->message);
}

bool default_settings_finish(struct policy_defaults *d, const struct settings *s,
                             struct trouble *t) {
    struct buf text = {.max = SIZE_MAX};
    struct json *document =
        read_document(d, s, &text, t) ? json_parse_stored(buf_span(&text)) : NULL;
    buf_release(&text);
    if (document == NULL)
        return false;
    struct field_errors errors = {0};
    const struct policy_defaults legacy = *d;
    *d = policy_defaults_from_json(document, &errors);
    json_free(document);
    d->protects |= legacy.protects;
    if (legacy.objectives.is_legacy_default)
        d->objectives = legacy.objectives;
    return errors.count == 0 || report_error(s, &errors.items[0], t);
}
