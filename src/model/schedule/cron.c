#include "model/schedule/cron.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

static const char *const MONTHS[] = {"january",  "february", "march",  "april",     "may",
                                     "june",     "july",     "august", "september", "october",
                                     "november", "december", NULL};
static const char *const WEEKDAYS[] = {"sunday",   "monday", "tuesday",  "wednesday",
                                       "thursday", "friday", "saturday", NULL};

static const struct field_syntax {
    const char *noun;
    int min, max;
    const char *const *names; /* of the values from `min` on, or NULL */
} SYNTAX[CRON_FIELDS] = {
    [CRON_MINUTE] = {"minute", 0, 59, NULL},        [CRON_HOUR] = {"hour", 0, 23, NULL},
    [CRON_DAY] = {"day of the month", 1, 31, NULL}, [CRON_MONTH] = {"month", 1, 12, MONTHS},
    [CRON_WEEKDAY] = {"weekday", 0, 7, WEEKDAYS},
};

static const struct {
    const char *name, *expression;
} SHORTHANDS[] = {
    {"@yearly", "0 0 1 1 *"}, {"@annually", "0 0 1 1 *"}, {"@monthly", "0 0 1 * *"},
    {"@weekly", "0 0 * * 0"}, {"@daily", "0 0 * * *"},    {"@midnight", "0 0 * * *"},
    {"@hourly", "0 * * * *"},
};

enum { NUMBER_MAX = 1000, ABBREVIATION_BYTES = 3, SECOND_SUNDAY = 7 };

/* Returns false. */
__attribute__((format(printf, 2, 3))) static bool refuse(struct cron_error *error,
                                                         const char *format, ...) {
    va_list args;
    va_start(args, format);
    vsnprintf(error->text, sizeof error->text, format, args);
    va_end(args);
    return false;
}

/* The length of the white space that `text` begins with. An expression from a web page may have no-break spaces. */
static size_t space_bytes(struct span text) {
    if (text.p[0] == ' ' || (text.p[0] >= '\t' && text.p[0] <= '\r'))
        return 1;
    return span_starts_with(text, "\xc2\xa0") ? 2 : 0;
}

static bool is_operator(char c) {
    return c == ',' || c == '-' || c == '/';
}

/* Writes the text in lower case, with one space between fields and none elsewhere. */
static bool normalize(struct span text, char out[static CRON_BYTES_MAX + 1],
                      struct cron_error *error) {
    if (text.n > CRON_BYTES_MAX)
        return refuse(error, "is longer than %d bytes", CRON_BYTES_MAX);
    size_t n = 0;
    bool follows_space = false;
    for (size_t at = 0; at < text.n;) {
        const size_t space = space_bytes(span_of(text.p + at, text.n - at));
        if (space > 0) {
            follows_space = true;
            at += space;
            continue;
        }
        const uint8_t byte = text.p[at++];
        if (byte < '!' || byte > '~')
            return refuse(error, "has a character that is not printable ASCII at byte %zu", at);
        const char c = (char)(byte >= 'A' && byte <= 'Z' ? byte - 'A' + 'a' : byte);
        if (follows_space && n > 0 && !is_operator(c) && !is_operator(out[n - 1]))
            out[n++] = ' ';
        out[n++] = c;
        follows_space = false;
    }
    out[n] = '\0';
    return true;
}

static bool expand_shorthand(char text[static CRON_BYTES_MAX + 1], struct cron_error *error) {
    for (size_t i = 0; i < sizeof SHORTHANDS / sizeof *SHORTHANDS; i++) {
        if (strcmp(text, SHORTHANDS[i].name) == 0) {
            snprintf(text, CRON_BYTES_MAX + 1, "%s", SHORTHANDS[i].expression);
            return true;
        }
    }
    return refuse(
        error,
        "has the unknown shorthand \"%.20s\": use @hourly, @daily, @weekly, @monthly or @yearly",
        text);
}

/* At most NUMBER_MAX; -1 if it is no number. */
static int parse_number(const char *text) {
    if (text[0] == '\0' || text[strspn(text, "0123456789")] != '\0')
        return -1;
    int value = 0;
    for (; *text != '\0'; text++)
        value = MIN(10 * value + (*text - '0'), NUMBER_MAX);
    return value;
}

static bool parse_value(const struct field_syntax *f, const char *text, int *ret,
                        struct cron_error *error) {
    *ret = parse_number(text);
    for (int i = 0; f->names != NULL && f->names[i] != NULL; i++)
        if (strlen(text) >= ABBREVIATION_BYTES && span_starts_with(span_str(f->names[i]), text))
            *ret = f->min + i;
    return (*ret >= f->min && *ret <= f->max) ||
           refuse(error, "has the %s \"%.20s\", which is not %sa number from %d to %d", f->noun,
                  text, f->names != NULL ? "an English name or " : "", f->min, f->max);
}

/* An asterisk, a value or a range, with an optional step. */
static bool parse_item(enum cron_field field, char *text, uint64_t *values,
                       struct cron_error *error) {
    const struct field_syntax *f = &SYNTAX[field];
    char *step_text = text, *last_text = strsep(&step_text, "/");
    const char *first_text = strsep(&last_text, "-");
    const int step = step_text != NULL ? parse_number(step_text) : 1;
    if (step < 1)
        return refuse(error, "has the step \"%.20s\" in its %s, which is not a positive number",
                      step_text, f->noun);
    int first = f->min, last = f->max;
    const bool is_wildcard = strcmp(first_text, "*") == 0 && last_text == NULL;
    if (!is_wildcard && !parse_value(f, first_text, &first, error))
        return false;
    if (last_text != NULL && !parse_value(f, last_text, &last, error))
        return false;
    if (!is_wildcard && last_text == NULL && step_text == NULL)
        last = first;
    if (field == CRON_WEEKDAY && first > 0 && last == 0)
        last = SECOND_SUNDAY;
    assert(first >= 0 && step > 0);
    if (last < first)
        return refuse(error, "has the backward range %d-%d in its %s: write %d-%d,%d-%d", first,
                      last, f->noun, first, f->max, f->min, last);
    for (int value = first; value <= last; value += step)
        *values |= UINT64_C(1) << (field == CRON_WEEKDAY ? value % SECOND_SUNDAY : value);
    return true;
}

static bool check_no_zone(const char *text, struct cron_error *error) {
    return (!span_starts_with(span_str(text), "cron_tz=") &&
            !span_starts_with(span_str(text), "tz=")) ||
           refuse(error, "must not begin with CRON_TZ= or TZ=: put the zone into time_zone");
}

static bool check_field_count(const char *text, struct cron_error *error) {
    int count = text[0] != '\0';
    for (; *text != '\0'; text++)
        count += *text == ' ';
    return count == CRON_FIELDS ||
           refuse(error, "has %d field%s instead of five (minute, hour, day, month, weekday)%s",
                  count, count == 1 ? "" : "s",
                  count > CRON_FIELDS ? ": seconds, years and commands are not supported" : "");
}

static bool has_a_date(const struct cron *c) {
    static const int days_max[] = {31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31};
    const int first_day = __builtin_ctzll(c->values[CRON_DAY]);
    for (int month = 1; month <= 12; month++)
        if (cron_has(c, CRON_MONTH, month) && first_day <= days_max[month - 1])
            return true;
    return c->matches_either_day;
}

bool cron_parse(struct span text, struct cron *ret, struct cron_error *ret_error) {
    char normal[CRON_BYTES_MAX + 1] = "";
    if (!normalize(text, normal, ret_error) || !check_no_zone(normal, ret_error) ||
        (normal[0] == '@' && !expand_shorthand(normal, ret_error)) ||
        !check_field_count(normal, ret_error))
        return false;
    *ret = (struct cron){0};
    bool has_asterisk[CRON_FIELDS];
    char *rest = normal;
    for (enum cron_field field = 0; field < CRON_FIELDS; field++) {
        char *list = strsep(&rest, " ");
        has_asterisk[field] = span_starts_with(span_str(list), "*");
        while (list != NULL)
            if (!parse_item(field, strsep(&list, ","), &ret->values[field], ret_error))
                return false;
    }
    ret->is_fixed_time = !has_asterisk[CRON_MINUTE] && !has_asterisk[CRON_HOUR];
    ret->matches_either_day = !has_asterisk[CRON_DAY] && !has_asterisk[CRON_WEEKDAY];
    return has_a_date(ret) ||
           refuse(ret_error, "names a date that never comes: none of its months has a day %d",
                  __builtin_ctzll(ret->values[CRON_DAY]));
}
