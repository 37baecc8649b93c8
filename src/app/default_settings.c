#include "app/default_settings.h"

#include "base/json_member.h"
#include "cli/policy/settings_patch.h"
#include "model/policy/resolve.h"
#include "model/policy/value_advice.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

/* -- the rows ---------------------------------------------------------------------------------- */

enum { DEFAULTS_MAX = 8 + RESOLVED_SETTINGS_MAX }; /* with those of enum policy_member */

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

/* -- all of them together ---------------------------------------------------------------------- */

static const struct given *given_of(const struct settings *s, const char *name) {
    return settings_next(s, settings_find(s, name), NULL);
}

static bool is_declared(const struct settings *s, const char *name) {
    const struct given *g = name != NULL ? given_of(s, name) : NULL;
    return g != NULL && strcmp(g->text, "off") != 0;
}

/* A setting that is given replaces its value afterwards. */
static void add_built_in_objectives(const struct settings *s, struct buf *document) {
    for (size_t i = 0; i < BUILT_IN_OBJECTIVES; i++) {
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

static bool read_document(const struct settings *s, struct buf *document, struct trouble *t) {
    buf_add_str(document, "{}");
    add_built_in_objectives(s, document);
    for (const struct setting *row = default_rows(); row->name != NULL; row++) {
        const struct given *g = given_of(s, row->name);
        if (g != NULL && !add_to_document(row, g->text, document, t))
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

bool default_settings_read(const struct settings *s, struct policy_defaults *ret,
                           struct trouble *t) {
    struct buf text = {.max = SIZE_MAX};
    struct json *document = read_document(s, &text, t) ? json_parse_stored(buf_span(&text)) : NULL;
    buf_release(&text);
    if (document == NULL)
        return false;
    struct field_errors errors = {0};
    *ret = policy_defaults_from_json(document, &errors);
    json_free(document);
    return errors.count == 0 || report_error(s, &errors.items[0], t);
}
