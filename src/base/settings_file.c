#include "base/settings_file.h"

#include "base/encoding.h"
#include "base/number.h"

#include <string.h>
#include <strings.h>

void settings_file_init(struct settings_file *f, struct span text) {
    const struct file_text file = encoding_read(text);
    *f = (struct settings_file){
        .rest = file.text, .line = (unsigned)file.line, .trouble = file.error};
}

static bool fail(struct settings_file *f, const char *trouble) {
    f->trouble = trouble;
    return false;
}

/* The bytes of the white space character that begins `s`, or 0. Text copied from a web page has no-break
 * and zero-width spaces. */
static size_t space_bytes(struct span s) {
    static const char *const spaces[] = {" ",      "\t",     "\v",     "\f",     "\u00a0",
                                         "\u2007", "\u2009", "\u200b", "\u202f", "\u3000"};
    for (size_t i = 0; i < sizeof spaces / sizeof spaces[0]; i++) {
        size_t n = strlen(spaces[i]);
        if (s.n >= n && memcmp(s.p, spaces[i], n) == 0)
            return n;
    }
    return 0;
}

static struct span trim(struct span s) {
    while (space_bytes(s) > 0)
        s = span_of(s.p + space_bytes(s), s.n - space_bytes(s));
    size_t end = 0;
    for (size_t i = 0; i < s.n;) {
        size_t n = space_bytes(span_of(s.p + i, s.n - i));
        i += n > 0 ? n : 1;
        end = n > 0 ? end : i;
    }
    return span_of(s.p, end);
}

/* A line ends with LF, CRLF or CR. */
static struct span take_line(struct settings_file *f) {
    const uint8_t *p = f->rest.p;
    size_t n = 0;
    while (n < f->rest.n && p[n] != '\n' && p[n] != '\r')
        n++;
    struct span line = span_of(p, n);
    n += n < f->rest.n && p[n] == '\r';
    n += n < f->rest.n && p[n] == '\n';
    f->rest = span_of(f->rest.p + n, f->rest.n - n);
    f->line++;
    return trim(line);
}

static bool is_comment(struct span s) {
    return s.n > 0 && (s.p[0] == '#' || s.p[0] == ';');
}

/* Without the comment behind it. */
static struct span without_comment(struct span s) {
    for (size_t i = 0; i < s.n; i++) {
        size_t n = space_bytes(span_of(s.p + i, s.n - i));
        if ((i == 0 || n > 0) && is_comment(span_of(s.p + i + n, s.n - i - n)))
            return trim(span_of(s.p, i));
    }
    return s;
}

static bool has_control(struct span s) {
    for (size_t i = 0; i < s.n; i++) {
        if ((s.p[i] < ' ' && s.p[i] != '\t') || s.p[i] == 0x7f)
            return true;
    }
    return false;
}

static bool take_section(struct settings_file *f, struct span line) {
    line = without_comment(line);
    f->section = trim(span_of(line.p + 1, line.n > 1 ? line.n - 2 : 0));
    if (line.p[line.n - 1] != ']')
        return fail(f, "is a section without a ] at its end");
    return f->section.n > 0 || fail(f, "is a section without a name");
}

static bool begins(struct span s, const char *word) {
    size_t n = strlen(word);
    return s.n > n && strncasecmp((const char *)s.p, word, n) == 0;
}

static bool take_name(struct settings_file *f, struct span name, struct settings_line *ret) {
    size_t skip = begins(name, "--") ? 2 : begins(name, "NIXIE_") ? 6 : 0;
    name = span_of(name.p + skip, name.n - skip);
    if (name.n == 0)
        return fail(f, "has no name before the =");
    if (name.n >= sizeof ret->name)
        return fail(f, "has a name that is too long");
    for (size_t i = 0; i < name.n; i++) {
        char c = (char)(name.p[i] >= 'A' && name.p[i] <= 'Z' ? name.p[i] + ('a' - 'A') : name.p[i]);
        if (c == '_' && memchr(name.p, '.', i) == NULL) /* the path of a queue setting keeps them */
            c = '-';
        if (space_bytes(span_of(name.p + i, name.n - i)) > 0)
            return fail(f, "must be: name = value");
        if (!(c >= 'a' && c <= 'z') && !(c >= '0' && c <= '9') && c != '-' && c != '.' && c != '_')
            return fail(f, "has a name with characters other than letters, digits, - and .");
        ret->name[i] = c;
    }
    ret->name[name.n] = '\0';
    return true;
}

/* `rest` follows an unquoted value. A comment is clear if it has more space before it, or a space after its
 * marker and more than a number. */
static bool is_ambiguous_comment(struct span rest) {
    const struct span comment = trim(rest);
    if (comment.n < 2 || rest.p[0] == '\t' || rest.n - comment.n > space_bytes(rest))
        return false;
    const struct span text = trim(span_of(comment.p + 1, comment.n - 1));
    uint64_t number;
    return text.p == comment.p + 1 || number_parse(without_comment(text), UINT64_MAX, &number);
}

static bool take_value(struct settings_file *f, struct span value, struct settings_line *ret) {
    if (value.n > 0 && (value.p[0] == '"' || value.p[0] == '\'')) {
        const uint8_t *end = memchr(value.p + 1, value.p[0], value.n - 1);
        if (end == NULL)
            return fail(f, "has a quote that is not closed");
        size_t n = (size_t)(end - value.p) - 1;
        struct span behind = span_of(end + 1, value.n - n - 2);
        if (without_comment(behind).n > 0)
            return fail(f, "has text after the closing quote");
        value = span_of(value.p + 1, n);
    } else {
        const size_t n = without_comment(value).n;
        ret->is_ambiguous = is_ambiguous_comment(span_of(value.p + n, value.n - n));
        value.n = n;
    }
    ret->value = value;
    return true;
}

bool settings_file_next(struct settings_file *f, struct settings_line *ret_line) {
    while (f->trouble == NULL && f->rest.n > 0) {
        struct span line = take_line(f);
        if (line.n == 0 || is_comment(line))
            continue;
        if (has_control(line))
            return fail(f, "contains a control character");
        if (line.p[0] == '[') {
            if (!take_section(f, line))
                return false;
            continue;
        }
        struct settings_line l = {.section = f->section, .line = f->line};
        struct span bare = without_comment(line);
        const uint8_t *equals = memchr(bare.p, '=', bare.n);
        l.has_value = equals != NULL;
        size_t n = l.has_value ? (size_t)(equals - line.p) : bare.n;
        if (!take_name(f, trim(span_of(line.p, n)), &l))
            return false;
        if (l.has_value && !take_value(f, trim(span_of(equals + 1, line.n - n - 1)), &l))
            return false;
        *ret_line = l;
        return true;
    }
    return false;
}
