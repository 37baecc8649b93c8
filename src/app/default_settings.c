#include "app/default_settings.h"

#include "base/json_member.h"
#include "base/json_merge.h"
#include "cli/policy/settings_patch.h"
#include "model/policy/resolve.h"
#include "model/policy/units.h"
#include "model/policy/value_advice.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

enum { SET_DEFAULT, SET_PROTECT, SET_OBJECTIVES_DEFAULT, SET_FINAL_REJECTIONS };

/* -- the rows ---------------------------------------------------------------------------------- */

enum { DEFAULTS_MAX = 8 + RESOLVED_SETTINGS_MAX }; /* with those of enum policy_member */

// clang-format off
const struct setting legacy_default_rows[] = {
    {.name = "protect", .id = SET_PROTECT, .traits = SETTING_LIVE, .help = "older form of default.protect"},
    {.name = "objectives-default", .value = "JSON", .id = SET_OBJECTIVES_DEFAULT, .traits = SETTING_LIVE, .otherwise = "none",
     .help = "older form of default.objectives; only for queues without any of their own"},
    {.name = "default.final_rejections", .value = "true", .id = SET_FINAL_REJECTIONS, .traits = SETTING_LIVE},
    {0},
};
// clang-format on

struct row_texts {
    char name[sizeof DEFAULT_SETTING_PREFIX + POLICY_PATH_BYTES], built_in[32];
};

/* Every server has these defaults, unless its settings say otherwise. */
static const struct {
    const char *name, *value;
    const char *displaced_by; /* a setting on the same subject, or NULL */
} built_in_objectives[] = {
    {DEFAULT_SETTING_PREFIX "objectives.finish_seconds", "1h", NULL},
    {DEFAULT_SETTING_PREFIX "objectives.dead_share", "5%",
     DEFAULT_SETTING_PREFIX "objectives.dead_per_hour"},
    {DEFAULT_SETTING_PREFIX "objectives.triage_seconds", "1d", NULL},
};
enum { BUILT_IN_OBJECTIVES = sizeof built_in_objectives / sizeof *built_in_objectives };

static bool is_duration(const struct policy_field *f) {
    return strstr(f->name, "_seconds") != NULL;
}

static const char *value_name_of(const struct policy_field *f) {
    return f->type == POLICY_BOOL     ? "true|false"
           : f->type == POLICY_CHOICE ? "KIND"
           : f->type == POLICY_SHARE  ? "SHARE"
           : f->type == POLICY_WAITS  ? "[SECONDS,...]"
           : is_duration(f)           ? "SECONDS"
                                      : "N";
}

/* As a person would write it. The result may be in `texts`. */
static const char *built_in_of(const struct policy_field *f, struct row_texts *texts) {
    for (size_t i = 0; i < BUILT_IN_OBJECTIVES; i++)
        if (strcmp(built_in_objectives[i].name, texts->name) == 0)
            return built_in_objectives[i].value;
    if (f->built_in != NULL || f->type == POLICY_WAITS)
        return f->built_in;
    if (f->type == POLICY_BOOL)
        return f->fallback != 0 ? "true" : "false";
    if (f->type == POLICY_CHOICE)
        return f->choices[(int)f->fallback];
    if (f->fallback == 0)
        return "none";
    if (f->type == POLICY_SHARE)
        snprintf(texts->built_in, sizeof texts->built_in, "%g%%", f->fallback * 100);
    else if (is_duration(f) && (int64_t)f->fallback % 3600 == 0)
        snprintf(texts->built_in, sizeof texts->built_in, "%gh", f->fallback / 3600);
    else if (is_duration(f) && (int64_t)f->fallback % 60 == 0)
        snprintf(texts->built_in, sizeof texts->built_in, "%gm", f->fallback / 60);
    else
        snprintf(texts->built_in, sizeof texts->built_in, "%.10g", f->fallback);
    return texts->built_in;
}

static struct setting setting_of(const struct policy_row *row, struct row_texts *texts) {
    char path[POLICY_PATH_BYTES];
    snprintf(texts->name, sizeof texts->name, DEFAULT_SETTING_PREFIX "%s",
             policy_row_path(row, path));
    return (struct setting){.name = texts->name,
                            .value = value_name_of(row->field),
                            .id = SET_DEFAULT,
                            .traits = SETTING_LIVE,
                            .otherwise = built_in_of(row->field, texts),
                            .help = row->field->help};
}

const struct setting *default_rows(void) {
    static struct setting rows[DEFAULTS_MAX + 1];
    static struct row_texts texts[DEFAULTS_MAX];
    if (rows[0].name != NULL)
        return rows;
    size_t count = 0;
    for (enum policy_section section = SECTION_RETRIES; section < SECTION_END; section++) {
        for (struct policy_row row = {0}; policy_row_next(&row);) {
            if (row.field->section != section || !row.field->is_inherited)
                continue;
            assert(count < DEFAULTS_MAX);
            rows[count] = setting_of(&row, &texts[count]);
            count++;
        }
    }
    return rows;
}

/* -- one value --------------------------------------------------------------------------------- */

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

/* Appends the value of `objectives-default` as JSON with plain numbers. */
static bool read_legacy_objectives(const char *text, struct buf *out, struct trouble *t) {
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
        json_dump_exact(value, out);
    } else {
        const struct field_error *e = &errors.items[0];
        const char *dot = strchr(e->field, '.'), *member = dot != NULL ? dot + 1 : e->field;
        (void)trouble_say(t, "%s %s%s", e->field, e->message,
                          value_advice_in(value, member, e->message, SPELLING_UNITS).text);
    }
    json_free(value);
    return errors.count == 0;
}

/* Appends the member of a policy document for which a legacy setting stands. */
static bool add_legacy_member(const struct setting *setting, const char *text, struct buf *out,
                              struct trouble *t) {
    if (setting->id == SET_FINAL_REJECTIONS)
        return strcmp(text, "true") == 0 ||
               trouble_say(
                   t,
                   "is always true. Remove it, and set retry_rejected on each queue whose rejected messages may run again");
    if (setting->id == SET_OBJECTIVES_DEFAULT) {
        json_add_name(span_str("objectives"), out);
        return read_legacy_objectives(text, out, t);
    }
    bool is_on;
    if (!value_switch(text, &is_on, t))
        return false;
    json_add_name(span_str("protect"), out);
    buf_add_str(out, is_on ? "true" : "null");
    return true;
}

bool default_settings_check(const struct setting *setting, const char *text, struct trouble *t) {
    if (setting->id == SET_DEFAULT)
        return true;
    struct buf document = {.max = SIZE_MAX};
    buf_add_byte(&document, '{');
    const bool is_valid = add_legacy_member(setting, text, &document, t);
    buf_release(&document);
    return is_valid;
}

/* -- all of them together ---------------------------------------------------------------------- */

static const struct given *given_of(const struct settings *s, const char *name) {
    return settings_next(s, settings_find(s, name), NULL);
}

/* The legacy settings as a policy document, which the caller frees. They have passed default_settings_check. */
static struct json *read_legacy_document(const struct settings *s) {
    struct buf text = {.max = SIZE_MAX};
    struct trouble ignored;
    buf_add_byte(&text, '{');
    for (const struct setting *row = legacy_default_rows; row->name != NULL; row++) {
        const struct given *g = given_of(s, row->name);
        if (g != NULL)
            (void)add_legacy_member(row, g->text, &text, &ignored);
    }
    buf_add_byte(&text, '}');
    struct json *document = json_parse_stored(buf_span(&text));
    buf_release(&text);
    return document;
}

static void add_objective_lines(const struct json *objectives, struct buf *out) {
    for (const struct policy_field *f = objective_fields; f->name != NULL; f++) {
        const struct json *value = json_get(objectives, f->name);
        if (json_is(value, JSON_INTEGER) || json_is(value, JSON_REAL))
            buf_printf(out, "\n  " DEFAULT_SETTING_PREFIX "objectives.%s = %.10g", f->name,
                       json_number(value));
    }
}

/* Refuses `newer` if the older setting for the same thing is given too. */
static bool check_no_legacy(const struct json *legacy, const struct settings *s,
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
        buf_printf(&lines, "\n  %s = %s", name,
                   member_is_true(legacy, "protect") ? "true" : "false");
    else
        add_objective_lines(json_get(legacy, "objectives"), &lines);
    (void)trouble_say(t, "cannot be combined with %s. Remove it%s%.*s", name,
                      lines.n > 0 ? ", and write instead:" : "", (int)lines.n,
                      (const char *)lines.p);
    buf_release(&lines);
    return settings_place_error(s, older, t);
}

static bool is_declared(const struct settings *s, const char *name) {
    const struct given *g = name != NULL ? given_of(s, name) : NULL;
    return g != NULL && strcmp(g->text, "off") != 0;
}

/* A setting that is given replaces its value afterwards. */
static void add_built_in_objectives(const struct settings *s, struct buf *document) {
    for (size_t i = 0; i < BUILT_IN_OBJECTIVES && given_of(s, "objectives-default") == NULL; i++) {
        if (is_declared(s, built_in_objectives[i].displaced_by))
            continue;
        const bool is_added =
            add_to_document(settings_find(s, built_in_objectives[i].name)->setting,
                            built_in_objectives[i].value, document, &(struct trouble){0});
        assert(is_added);
    }
}

bool default_settings_omit_objective(const struct settings *s) {
    for (size_t i = 0; i < BUILT_IN_OBJECTIVES; i++)
        if (given_of(s, built_in_objectives[i].name) == NULL)
            return true;
    return false;
}

static bool read_document(const struct json *legacy, const struct settings *s, struct buf *document,
                          struct trouble *t) {
    buf_add_str(document, "{}");
    add_built_in_objectives(s, document);
    for (const struct setting *row = default_rows(); row->name != NULL; row++) {
        const struct given *g = given_of(s, row->name);
        if (g == NULL)
            continue;
        if (!check_no_legacy(legacy, s, g, t))
            return false;
        if (!add_to_document(row, g->text, document, t))
            return settings_place_error(s, g, t);
    }
    return true;
}

/* The setting that an error is about may be one that is missing. */
static bool report_error(const struct settings *s, const struct field_error *error,
                         struct trouble *t) {
    for (const struct setting *row = default_rows(); row->name != NULL; row++) {
        const struct given *g = given_of(s, row->name);
        if (g != NULL && strncmp(error->field, path_of(row), strlen(path_of(row))) == 0) {
            (void)trouble_say(
                t, "%s%s", error->message,
                value_advice(error->field, error->message, span_str(g->text), SPELLING_UNITS).text);
            return settings_place_error(s, g, t);
        }
    }
    return trouble_say(t, DEFAULT_SETTING_PREFIX "%s %s", error->field, error->message);
}

static bool read_defaults(const struct json *legacy, const struct settings *s,
                          struct policy_defaults *ret, struct trouble *t) {
    struct buf text = {.max = SIZE_MAX};
    struct json *document =
        read_document(legacy, s, &text, t) ? json_parse_stored(buf_span(&text)) : NULL;
    buf_release(&text);
    if (document == NULL)
        return false;
    struct field_errors errors = {0};
    *ret = policy_defaults_from_json(document, &errors);
    json_free(document);
    return errors.count == 0 || report_error(s, &errors.items[0], t);
}

bool default_settings_finish(struct policy_defaults *d, const struct settings *s,
                             struct trouble *t) {
    struct json *legacy = read_legacy_document(s);
    const bool is_valid = read_defaults(legacy, s, d, t);
    if (is_valid)
        policy_defaults_add_legacy(d, legacy);
    json_free(legacy);
    return is_valid;
}
