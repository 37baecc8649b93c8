#include "base/log_line.h"

#include "base/number.h"

#include <assert.h>

enum {
    MESSAGE_MAX = 1900, /* as written, with its escapes */
    VALUE_MAX = 240,
    NAME_MAX_BYTES = 16,
    ESCAPE_BYTES = 6, /* \u001b */
    HEAD_BYTES = 96,  /* time, level, and what stands around the message */
};
static_assert(HEAD_BYTES + MESSAGE_MAX + LOG_FIELDS_MAX * (VALUE_MAX + NAME_MAX_BYTES) <
                  LOG_LINE_MAX,
              "all of it has room");

struct out {
    char *p;
    size_t n;
};

static void put(struct out *o, const char *p, size_t n) {
    assert(o->n + n <= LOG_LINE_MAX);
    memcpy(o->p + o->n, p, n);
    o->n += n;
}

static void put_str(struct out *o, const char *text) {
    put(o, text, strlen(text));
}

/* -- characters ------------------------------------------------------------------------------ */

/* The character at the front; 0 bytes when there is none that is well-formed. */
static size_t character(struct span s, uint32_t *ret) {
    uint8_t first = s.p[0];
    size_t n = first < 0x80 ? 1 : first < 0xe0 ? 2 : first < 0xf0 ? 3 : 4;
    if (n > s.n || !span_is_utf8(span_of(s.p, n)))
        return 0;
    *ret = n == 1 ? first : first & (0x7fU >> n);
    for (size_t i = 1; i < n; i++)
        *ret = *ret << 6 | (s.p[i] & 0x3f);
    return n;
}

/* Control characters, and those that change the direction of what follows or end a line. */
static bool is_unseen(uint32_t c) {
    return c < 0x20 || (c >= 0x7f && c < 0xa0) || c == 0x200e || c == 0x200f ||
           (c >= 0x2028 && c <= 0x202e) || (c >= 0x2066 && c <= 0x2069) || c == 0xfeff;
}

static void put_escape(struct out *o, uint32_t c) {
    char text[ESCAPE_BYTES + 1] = "\\u";
    if (c == '\n')
        put_str(o, "\\n");
    else if (c == '\t')
        put_str(o, "\\t");
    else {
        number_put_hex(c, 4, text + 2);
        put_str(o, text);
    }
}

/* At most so many bytes; "..." stands for the rest. */
static void put_text(struct out *o, struct span s, size_t most, bool is_quoted) {
    size_t end = o->n + most - 3;
    while (s.n > 0) {
        uint32_t c = 0;
        size_t n = character(s, &c);
        if (o->n + ESCAPE_BYTES > end) {
            put_str(o, "...");
            return;
        }
        if (n == 0)
            put_str(o, "\\ufffd");
        else if (is_unseen(c))
            put_escape(o, c);
        else {
            if (is_quoted && (c == '"' || c == '\\'))
                put(o, "\\", 1);
            put(o, (const char *)s.p, n);
        }
        n = n == 0 ? 1 : n;
        s = span_of(s.p + n, s.n - n);
    }
}

static void put_quoted(struct out *o, struct span s, size_t most) {
    put(o, "\"", 1);
    put_text(o, s, most - 2, true);
    put(o, "\"", 1);
}

/* -- lines ----------------------------------------------------------------------------------- */

/* True when it can stand behind the "=" as it is. */
static bool is_word(struct span s) {
    for (size_t i = 0; i < s.n; i++) {
        uint8_t c = s.p[i];
        if (c <= ' ' || c >= 0x7f || c == '"' || c == '\\' || c == '=')
            return false;
    }
    return s.n > 0 && s.n < VALUE_MAX - ESCAPE_BYTES - 3;
}

static void put_value(struct out *o, const struct log_field *f, bool is_bare) {
    char digits[NUMBER_DIGITS_MAX];
    const struct span number = number_decimal(f->number, digits);
    if (f->text.p == NULL)
        put(o, (const char *)number.p, number.n);
    else if (is_bare && is_word(f->text))
        put(o, (const char *)f->text.p, f->text.n);
    else
        put_quoted(o, f->text, VALUE_MAX);
}

static void write_text(struct out *o, const struct log_line *line) {
    if (line->time != NULL) {
        put_str(o, line->time);
        put(o, " ", 1);
    }
    for (const char *c = line->level; *c != '\0'; c++)
        put(o, &(char){(char)(*c & ~0x20)}, 1);
    put(o, " ", 1);
    put_text(o, span_str(line->message), MESSAGE_MAX, false);
    for (size_t i = 0; i < line->field_count; i++) {
        put(o, " ", 1);
        put_str(o, line->fields[i].name);
        put(o, "=", 1);
        put_value(o, &line->fields[i], true);
    }
}

static void write_json(struct out *o, const struct log_line *line) {
    put_str(o, "{");
    if (line->time != NULL) {
        put_str(o, "\"time\":\"");
        put_str(o, line->time);
        put_str(o, "\",");
    }
    put_str(o, "\"level\":\"");
    put_str(o, line->level);
    put_str(o, "\",\"message\":");
    put_quoted(o, span_str(line->message), MESSAGE_MAX);
    for (size_t i = 0; i < line->field_count; i++) {
        put_str(o, ",\"");
        put_str(o, line->fields[i].name);
        put_str(o, "\":");
        put_value(o, &line->fields[i], false);
    }
    put_str(o, "}");
}

size_t log_line_write(const struct log_line *line, enum log_format format, char out[LOG_LINE_MAX]) {
    assert(line->field_count <= LOG_FIELDS_MAX);
    struct out o = {.p = out};
    if (format == LOG_FORMAT_JSON)
        write_json(&o, line);
    else
        write_text(&o, line);
    put(&o, "\n", 1);
    return o.n;
}
