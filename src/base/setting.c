#include "base/setting.h"

#include "base/encoding.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

static bool is_any_of(struct span text, const char *const words[]) {
    for (; *words != NULL; words++) {
        if (text.n == strlen(*words) && strncasecmp((const char *)text.p, *words, text.n) == 0)
            return true;
    }
    return false;
}

int setting_switch(struct span text) {
    static const char *const yes[] = {"true", "yes", "on", "1", NULL};
    static const char *const no[] = {"false", "no", "off", "0", NULL};
    text = encoding_trim(text);
    return is_any_of(text, yes) ? 1 : is_any_of(text, no) ? 0 : -1;
}

const char *setting_token(struct span text, struct span *ret_token) {
    const struct file_text file = encoding_read(text);
    if (file.error != NULL)
        return file.error;
    text = encoding_trim(file.text);
    if (text.n == 0)
        return "is empty";
    if (memchr(text.p, '\n', text.n) != NULL || memchr(text.p, '\r', text.n) != NULL)
        return "contains more than one line";
    if (text.n > SETTING_TOKEN_BYTES)
        return "is too long";
    for (size_t i = 0; i < text.n; i++) {
        if (text.p[i] == ' ')
            return "contains a space";
        if (text.p[i] < ' ' || text.p[i] == 0x7f)
            return "contains a control character";
        if (text.p[i] > 0x7f)
            return "contains a character that is not ASCII";
    }
    *ret_token = text;
    return NULL;
}

/* -- durations ------------------------------------------------------------------------------- */

struct unit {
    const char *name;
    int64_t ms;
};

/* The unit at the beginning of s, NULL = none; a number that nothing follows is one of seconds. */
static const struct unit *unit_at(struct span s) {
    static const struct unit seconds = {"", 1000};
    static const struct unit units[] = {
        {"w", INT64_C(7) * 86400 * 1000},
        {"d", 86400 * 1000},
        {"h", 3600 * 1000},
        {"ms", 1},
        {"m", 60 * 1000},
        {"s", 1000},
    };
    if (s.n == 0)
        return &seconds;
    for (size_t i = 0; i < sizeof units / sizeof units[0]; i++) {
        size_t n = strlen(units[i].name);
        if (s.n >= n && memcmp(s.p, units[i].name, n) == 0)
            return &units[i];
    }
    return NULL;
}

/* Takes the digits at the beginning of *s. */
static enum err take_digits(struct span *s, int64_t *ret_value, int64_t *ret_scale) {
    int64_t value = 0, scale = 1;
    size_t i = 0;
    for (; i < s->n && s->p[i] >= '0' && s->p[i] <= '9'; i++) {
        if (__builtin_mul_overflow(value, 10, &value) ||
            __builtin_add_overflow(value, s->p[i] - '0', &value) ||
            __builtin_mul_overflow(scale, 10, &scale))
            return ERR_INVALID;
    }
    *s = span_of(s->p + i, s->n - i);
    *ret_value = value;
    *ret_scale = scale;
    return i > 0 ? OK : ERR_INVALID;
}

/* Units fall, each once; the last number may have a fraction. */
enum err setting_duration(struct span s, int64_t *ret_ms) {
    int64_t sum = 0, above = INT64_MAX;
    while (s.n > 0) {
        int64_t whole, part = 0, scale = 1, ignored;
        if (take_digits(&s, &whole, &ignored) != OK)
            return ERR_INVALID;
        if (s.n > 0 && s.p[0] == '.') {
            s = span_of(s.p + 1, s.n - 1);
            if (take_digits(&s, &part, &scale) != OK || scale > 1000 * 1000)
                return ERR_INVALID;
        }
        const struct unit *unit = unit_at(s);
        if (unit == NULL || unit->ms >= above || (s.n == 0 && above < INT64_MAX))
            return ERR_INVALID;
        size_t n = strlen(unit->name);
        s = span_of(s.p + n, s.n - n);
        if ((scale > 1 && s.n > 0) || __builtin_mul_overflow(whole, unit->ms, &whole) ||
            __builtin_add_overflow(sum, whole, &sum) ||
            __builtin_add_overflow(sum, part * unit->ms / scale, &sum))
            return ERR_INVALID;
        above = unit->ms;
    }
    *ret_ms = sum;
    return above < INT64_MAX ? OK : ERR_INVALID;
}

/* -- numbers and sizes ----------------------------------------------------------------------- */

/* The power of two for K, M, G or T, also spelled like GB, Gi or GiB; -1 for any other text. */
static int unit_shift(const char *unit) {
    static const char letters[] = "KMGT";
    const char *at = *unit != '\0' ? strchr(letters, toupper((unsigned char)*unit++)) : NULL;
    unit += *unit == 'i';
    unit += *unit == 'B' || *unit == 'b';
    return at != NULL && *unit == '\0' ? 10 * (int)(at - letters + 1) : -1;
}

/* At most two decimals: in 1.000M the point could be a thousands separator. */
bool setting_number(const char *text, bool units, int64_t low, int64_t high, int64_t *ret) {
    char *end;
    errno = 0;
    long long v = strtoll(text, &end, 10);
    if (end == text || errno || strchr(text, '-') != NULL || (*end && !units))
        return false;
    int64_t hundredths = 0;
    bool has_unit = *end != '\0';
    if (*end == '.') {
        end++;
        for (int64_t weight = 10; weight > 0 && isdigit((unsigned char)*end); weight /= 10)
            hundredths += weight * (*end++ - '0');
    }
    int shift = has_unit ? unit_shift(end + (*end == ' ')) : 0;
    if (shift < 0 || v > high >> shift)
        return false;
    *ret = ((int64_t)v << shift) + (hundredths << shift) / 100;
    return *ret >= low && *ret <= high;
}
