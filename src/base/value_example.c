#include "base/value_example.h"

#include <ctype.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { TYPED_BYTES_MAX = 64, NAMES_MAX = 5, HOUR = 3600, DAY = 24 * HOUR };

#define DIGITS "0123456789"
#define NUMBER_MAX 1e15 /* so that its milliseconds fit into 64 bits */

/* Examples use the first name. Each table is in falling order, and ends with a row without a name. */
struct unit {
    double factor;
    const char *names[NAMES_MAX + 1];
};

static const struct unit time_units[] = {
    {365 * DAY, {"y", "yr", "year"}},
    {30 * DAY, {"mo", "month"}},
    {7 * DAY, {"w", "wk", "week"}},
    {DAY, {"d", "day"}},
    {HOUR, {"h", "hr", "hour"}},
    {60, {"m", "min", "minute"}},
    {1, {"s", "sec", "second"}},
    {0.001, {"ms", "msec", "milli", "millisecond"}},
    {0, {NULL}},
};

static const struct unit size_units[] = {
    {0x1p40, {"T", "TB", "TiB", "terabyte"}},
    {0x1p30, {"G", "GB", "GiB", "gig", "gigabyte"}},
    {0x1p20, {"M", "MB", "MiB", "meg", "megabyte"}},
    {0x1p10, {"K", "KB", "KiB", "kilobyte"}},
    {1, {"", "B", "byte"}},
    {0, {NULL}},
};

/* -- reading what was meant ------------------------------------------------------------------ */

/* Each function of this section returns NAN if the intent is not plain, and so does any arithmetic with that result. */

static void skip_spaces(const char **at) {
    *at += strspn(*at, " ");
}

static bool skip_word(const char **at, const char *word) {
    skip_spaces(at);
    const bool is_there = strncasecmp(*at, word, strlen(word)) == 0;
    *at += is_there ? strlen(word) : 0;
    return is_there;
}

static bool is_at_end(const char *at) {
    return at[strspn(at, " ")] == '\0';
}

/* A comma is a decimal point, unless three digits follow it: "1,500" has two meanings. */
static double take_number(const char **at) {
    skip_spaces(at);
    char digits[TYPED_BYTES_MAX], *end;
    const int n = (int)strspn(*at, DIGITS ".,");
    snprintf(digits, sizeof digits, "%.*s", n, *at);
    *at += n;
    char *comma = strchr(digits, ',');
    if (comma != NULL && strspn(comma + 1, DIGITS) != 3)
        *comma = '.';
    const double number = strtod(digits, &end);
    return n > 0 && *end == '\0' ? number : (double)NAN;
}

/* Takes a unit in any case, or the plural of one that has more than one letter. */
static double take_unit(const char **at, const struct unit *units) {
    skip_spaces(at);
    const char *word = *at;
    while (isalpha((unsigned char)**at))
        ++*at;
    const size_t n = (size_t)(*at - word);
    const size_t singular = n > 2 && tolower((unsigned char)word[n - 1]) == 's' ? n - 1 : n;
    for (; units->names[0] != NULL; units++) {
        for (const char *const *name = units->names; *name != NULL; name++) {
            if (strlen(*name) == singular && strncasecmp(*name, word, singular) == 0)
                return units->factor;
        }
    }
    return NAN;
}

/* "90", "2 days", "1h 30m" or "PT5M" */
static double read_seconds(const char *at) {
    const bool is_iso = skip_word(&at, "PT");
    const char *m = strchr(at, 'M');
    if (!is_iso && m != NULL && !isalpha((unsigned char)m[1]))
        return NAN; /* minutes or months */
    double number = take_number(&at), sum = 0;
    if (is_at_end(at))
        return number;
    for (;;) {
        sum += number * take_unit(&at, time_units);
        if (isnan(sum) || is_at_end(at))
            return sum;
        number = take_number(&at);
    }
}

/* "5", "5 percent", "0.05" or "1/20" */
static double read_share(const char *at) {
    double number = take_number(&at);
    if (skip_word(&at, "/"))
        number /= take_number(&at);
    else if (skip_word(&at, "%") || skip_word(&at, "percent") || number > 1)
        number /= 100;
    return is_at_end(at) && number <= 1 ? number : (double)NAN;
}

/* Takes "/min" or "per minute", if it is there. Returns its seconds. */
static double take_period(const char **at, double otherwise) {
    return skip_word(at, "/") || skip_word(at, "per") ? take_unit(at, time_units) : otherwise;
}

/* "2 gigabytes", or "8MB/s" for a setting that is per second. */
static double read_bytes(const char *at) {
    double number = take_number(&at);
    number *= take_unit(&at, size_units);
    number /= take_period(&at, 1);
    return is_at_end(at) ? number : (double)NAN;
}

/* "100/s" or "600 per minute" */
static double read_rate(const char *at, double period_seconds) {
    double number = take_number(&at);
    number *= period_seconds / take_period(&at, period_seconds);
    return is_at_end(at) ? number : (double)NAN;
}

/* -- writing the example --------------------------------------------------------------------- */

static struct value_example duration_example(double seconds) {
    struct value_example e = {.text = "0s", .number = seconds};
    long long rest_ms = llround(seconds * 1000);
    size_t n = 0;
    for (const struct unit *u = time_units; u->names[0] != NULL; u++) {
        if (u->factor > DAY)
            continue;
        const long long unit_ms = llround(u->factor * 1000);
        if (rest_ms >= unit_ms)
            n += (size_t)snprintf(e.text + n, sizeof e.text - n, "%lld%s", rest_ms / unit_ms,
                                  u->names[0]);
        rest_ms %= unit_ms;
    }
    return e;
}

static struct value_example size_example(double bytes) {
    struct value_example e = {.number = bytes};
    const struct unit *u = size_units;
    while (u->factor > 1 && (bytes == 0 || fmod(bytes, u->factor) != 0))
        u++;
    snprintf(e.text, sizeof e.text, "%.0f%s", bytes / u->factor, u->names[0]);
    return e;
}

/* With four decimals at most, and so without an exponent, which some places refuse. */
static struct value_example number_example(double number, double scale, const char *unit) {
    const double shown = round(number * scale * 10000) / 10000;
    struct value_example e = {.number = shown / scale};
    snprintf(e.text, sizeof e.text, "%.16g%s", shown, unit);
    return e;
}

static double read_value(enum value_kind kind, const char *text) {
    switch (kind) {
    case VALUE_SECONDS:
        return fabs(ceil(read_seconds(text) - 1e-6)); /* never -0 */
    case VALUE_FRACTIONAL_TIME:
        return read_seconds(text);
    case VALUE_SHARE:
        return read_share(text);
    case VALUE_BYTES: {
        const double bytes = read_bytes(text), step = bytes >= 0x1p16 ? 0x1p10 : 1;
        return round(bytes / step) * step;
    }
    case VALUE_PER_SECOND:
    case VALUE_PER_HOUR:
        break;
    }
    return read_rate(text, kind == VALUE_PER_HOUR ? HOUR : 1);
}

struct value_example value_example(enum value_kind kind, struct span typed, double min,
                                   double max) {
    static const double typical[] = {
        [VALUE_SECONDS] = 30,   [VALUE_FRACTIONAL_TIME] = 30, [VALUE_SHARE] = 0.05,
        [VALUE_BYTES] = 0x1p24, [VALUE_PER_SECOND] = 10,      [VALUE_PER_HOUR] = 10};
    char text[TYPED_BYTES_MAX] = "";
    for (size_t i = 0; typed.n < sizeof text && i < typed.n; i++)
        text[i] = (char)(typed.p[i] == '"' || typed.p[i] == '\'' ? ' ' : typed.p[i]);
    const double meant = read_value(kind, text);
    /* A refused 0 often stands for no limit, which is the opposite of the minimum. */
    const bool is_typical = isnan(meant) || (meant == 0 && min > 0);
    const double value = fmin(fmax(is_typical ? typical[kind] : meant, min), fmin(max, NUMBER_MAX));
    struct value_example e = kind == VALUE_SECONDS || kind == VALUE_FRACTIONAL_TIME
                                 ? duration_example(value)
                             : kind == VALUE_BYTES ? size_example(value)
                             : kind == VALUE_SHARE ? number_example(value, 100, "%")
                                                   : number_example(value, 1, "");
    e.is_typical = is_typical;
    return e;
}
