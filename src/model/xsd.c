#include "model/xsd.h"

#include "base/ascii.h"
#include "base/clock.h"
#include "base/time_zone.h"

#include <errno.h>
#include <math.h>
#include <stdlib.h>
#include <strings.h>

#define DAY_MS INT64_C(86400000)
#define TEXT_SIZE 64

/* False if the text is empty, too long, or has a character outside `allowed`. */
static bool copy_text(struct span text, const char *allowed, char ret[static TEXT_SIZE]) {
    if (text.n == 0 || text.n >= TEXT_SIZE)
        return false;
    memcpy(ret, text.p, text.n);
    ret[text.n] = '\0';
    return strspn(ret, allowed) == text.n;
}

static bool is_keyword(struct span text, const char *word) {
    return text.n == strlen(word) && strncasecmp((const char *)text.p, word, text.n) == 0;
}

bool xsd_bool_parse(struct span text, bool *ret) {
    bool is_true = is_keyword(text, "true") || is_keyword(text, "1");
    if (!is_true && !is_keyword(text, "false") && !is_keyword(text, "0"))
        return false;
    *ret = is_true;
    return true;
}

bool xsd_integer_parse(struct span text, int64_t *ret) {
    char copy[TEXT_SIZE], *end;
    if (!copy_text(text, "+-0123456789", copy))
        return false;
    errno = 0;
    int64_t n = strtoll(copy, &end, 10);
    if (errno != 0 || *end != '\0')
        return false;
    *ret = n;
    return true;
}

bool xsd_double_parse(struct span text, double *ret) {
    char copy[TEXT_SIZE], *end;
    if (!copy_text(text, "+-0123456789.eE", copy))
        return false;
    double n = strtod(copy, &end);
    if (*end != '\0' || !isfinite(n))
        return false;
    *ret = n;
    return true;
}

/* -- durations ------------------------------------------------------------------------------- */

/* Reads ".DIGITS", if present, as thousandths, rounded up. */
static int64_t take_fraction(const char **at) {
    int64_t ms = 0, weight = 100;
    bool has_more = false;
    if (**at != '.' || !is_digit((uint8_t)(*at)[1]))
        return 0;
    for (++*at; is_digit((uint8_t) * *at); ++*at, weight /= 10) {
        ms += weight * (**at - '0');
        has_more |= weight == 0 && **at != '0';
    }
    return ms + has_more;
}

/* Adds the numbers that have one of the units, in that order. Returns how many there were. */
static unsigned take_units(const char **at, const char *units, const int64_t *unit_ms,
                           int64_t *total) {
    unsigned count = 0;
    for (const char *unit = units; is_digit((uint8_t) * *at); unit++, count++) {
        char *digits_end;
        int64_t n = strtoll(*at, &digits_end, 10);
        const char *end = digits_end;
        int64_t fraction = take_fraction(&end);
        unit = *end != '\0' ? strchr(unit, *end) : NULL;
        if (unit == NULL || (end != digits_end && *unit != 'S'))
            break;
        int64_t ms = unit_ms[unit - units];
        *total += n > XSD_NEVER_MS / ms ? XSD_NEVER_MS : n * ms + fraction;
        *at = end + 1;
    }
    return count;
}

bool xsd_duration_parse(struct span text, int64_t *ret_ms) {
    static const int64_t date_ms[] = {365 * DAY_MS, 30 * DAY_MS, 7 * DAY_MS, DAY_MS};
    static const int64_t time_ms[] = {3600000, 60000, 1000};
    char copy[TEXT_SIZE];
    if (!copy_text(text, "-0123456789.PYMWDTHS", copy))
        return false;
    const char *at = copy + (copy[0] == '-');
    if (*at++ != 'P')
        return false;
    int64_t ms = 0;
    unsigned count = take_units(&at, "YMWD", date_ms, &ms);
    if (*at == 'T') {
        at++;
        count = take_units(&at, "HMS", time_ms, &ms);
    }
    if (count == 0 || *at != '\0')
        return false;
    ms = ms < XSD_NEVER_MS ? ms : XSD_NEVER_MS;
    *ret_ms = copy[0] == '-' ? -ms : ms;
    return true;
}

void xsd_duration_add(struct buf *out, int64_t ms) {
    buf_add_str(out, ms < 0 ? "-P" : "P");
    if (ms >= XSD_NEVER_MS || ms <= -XSD_NEVER_MS) {
        buf_add_str(out, "10675199DT2H48M5.4775807S");
        return;
    }
    int days = (int)(llabs(ms) / DAY_MS), rest = (int)(llabs(ms) % DAY_MS);
    if (days > 0)
        buf_printf(out, "%dD", days);
    if (rest > 0 || days == 0)
        buf_add_byte(out, 'T');
    if (rest >= 3600000)
        buf_printf(out, "%dH", rest / 3600000);
    if (rest / 60000 % 60 > 0)
        buf_printf(out, "%dM", rest / 60000 % 60);
    if (rest % 1000 > 0)
        buf_printf(out, "%d.%03dS", rest / 1000 % 60, rest % 1000);
    else if (rest % 60000 > 0 || ms == 0)
        buf_printf(out, "%dS", rest / 1000 % 60);
}

/* -- times ----------------------------------------------------------------------------------- */

bool xsd_time_parse(struct span text, int64_t *ret_ms) {
    char copy[TEXT_SIZE];
    struct rfc3339_time t;
    if (!copy_text(text, "+-0123456789.:TZ", copy) || strcmp(copy, "1970") < 0 ||
        !time_parse_rfc3339(copy, text.n, &t))
        return false;
    *ret_ms = t.instant * 1000 + t.nanos / 1000000;
    return true;
}

void xsd_time_add(struct buf *out, int64_t ms) {
    char text[TIME_TEXT_SIZE];
    time_format(ms, text);
    text[10] = 'T';
    buf_printf(out, "%s.%03dZ", text, ms > 0 ? (int)(ms % 1000) : 0);
}
