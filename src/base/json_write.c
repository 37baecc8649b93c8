#include "base/json.h"

#include "base/json_text.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

enum {
    DEPTH_MAX = 30,
    REAL_TEXT_SIZE = 32,
    ESCAPE_BYTES_MAX = 6,
    CHUNK_ROOM_BYTES = (ESCAPE_BYTES_MAX + 1) * JSON_CHUNK_BYTES,
};

/* -- texts of values ------------------------------------------------------------------------- */

static const char short_forms[0x20] = {
    ['\b'] = 'b', ['\f'] = 'f', ['\n'] = 'n', ['\r'] = 'r', ['\t'] = 't',
};

static size_t escape_bytes(uint8_t c) {
    return c >= 0x20 || short_forms[c] != 0 ? 2 : ESCAPE_BYTES_MAX;
}

/* Returns the end of the escape. */
static inline uint8_t *put_escape(uint8_t *p, uint8_t c) {
    static const char digits[] = "0123456789abcdef";
    p[0] = '\\';
    if (c >= 0x20 || short_forms[c] != 0) {
        p[1] = c >= 0x20 ? c : (uint8_t)short_forms[c];
        return p + 2;
    }
    p[1] = 'u';
    p[2] = '0';
    p[3] = '0';
    p[4] = (uint8_t)digits[c >> 4];
    p[5] = (uint8_t)digits[c & 15];
    return p + ESCAPE_BYTES_MAX;
}

/* Escapes one chunk, and returns the end of the result. Reads two chunks, and overwrites up to CHUNK_ROOM_BYTES. */
static uint8_t *put_chunk(uint8_t *to, const uint8_t *from) {
    size_t done = 0;
    memcpy(to, from, JSON_CHUNK_BYTES);
    for (uint32_t mask = json_chunk_mask(from); mask != 0; mask &= mask - 1) {
        size_t at = (size_t)__builtin_ctz(mask);
        to = put_escape(to + at - done, from[at]);
        done = at + 1;
        memcpy(to, from + done, JSON_CHUNK_BYTES);
    }
    return to + JSON_CHUNK_BYTES - done;
}

/* Escapes all but the end of the n bytes; returns the number that it took. */
static size_t add_chunks(struct buf *out, const uint8_t *from, size_t n) {
    size_t i = 0;
    for (; n - i >= 2 * JSON_CHUNK_BYTES && out->max - out->n >= CHUNK_ROOM_BYTES;
         i += JSON_CHUNK_BYTES) {
        const uint8_t *end = put_chunk(buf_reserve(out, CHUNK_ROOM_BYTES), from + i);
        out->n = (size_t)(end - out->p);
    }
    return i;
}

static void add_quoted(struct buf *out, struct span s) {
    buf_add_byte(out, '"');
    for (size_t i = 0; i < s.n;) { /* an empty span has no bytes to point at */
        size_t run = json_copy_plain(buf_reserve(out, s.n - i), s.p + i, s.n - i);
        out->n += run;
        i += run;
        if (i == s.n)
            break;
        const uint8_t *end = put_escape(buf_reserve(out, ESCAPE_BYTES_MAX), s.p[i++]);
        out->n = (size_t)(end - out->p);
        i += add_chunks(out, s.p + i, s.n - i);
    }
    buf_add_byte(out, '"');
}

size_t json_string_bytes(struct span utf8) {
    uint8_t ignored[256];
    size_t n = utf8.n + 2;
    for (size_t i = 0; i < utf8.n;) {
        size_t step = MIN(utf8.n - i, sizeof ignored);
        size_t run = json_copy_plain(ignored, utf8.p + i, step);
        i += run;
        if (run < step)
            n += escape_bytes(utf8.p[i++]) - 1;
    }
    return n;
}

/* The shortest of the usual precisions that reads back as the same number. JSON has no word for
 * infinity or not-a-number. */
static size_t real_text(double v, char out[static REAL_TEXT_SIZE]) {
    assert(isfinite(v));
    int n = 0;
    for (int precision = 15; precision <= 17; precision++) {
        n = snprintf(out, REAL_TEXT_SIZE, "%.*g", precision, v);
        if (strtod(out, NULL) == v)
            break;
    }
    return (size_t)n;
}

/* -- a tree again as text -------------------------------------------------------------------- */

struct dump {
    struct buf *out;
    bool is_exact;
    bool has_items; /* of the object at work */
};

static void dump_value(const struct dump *d, const struct json *v);

static bool dump_member(void *ctx, const char *name, const struct json *member) {
    struct dump *d = ctx;
    if (d->has_items)
        buf_add_byte(d->out, ',');
    d->has_items = true;
    add_quoted(d->out, span_str(name));
    buf_add_byte(d->out, ':');
    dump_value(d, member);
    return true;
}

static void dump_object(const struct dump *d, const struct json *v) {
    struct dump inside = {.out = d->out, .is_exact = d->is_exact};
    buf_add_byte(d->out, '{');
    (void)json_each(v, dump_member, &inside);
    buf_add_byte(d->out, '}');
}

static void dump_array(const struct dump *d, const struct json *v) {
    buf_add_byte(d->out, '[');
    for (size_t i = 0, n = json_count(v); i < n; i++) {
        if (i > 0)
            buf_add_byte(d->out, ',');
        dump_value(d, json_at(v, i));
    }
    buf_add_byte(d->out, ']');
}

static void dump_real(const struct dump *d, const struct json *v) {
    double real = json_number(v);
    if (d->is_exact || !isfinite(real)) {
        buf_add_span(d->out, json_real_text(v));
        return;
    }
    char text[REAL_TEXT_SIZE];
    size_t n = real_text(real, text);
    buf_add(d->out, text, n);
    if (strpbrk(text, ".e") == NULL)
        buf_add_str(d->out, ".0"); /* it was no integer in the text that was read */
}

static void dump_value(const struct dump *d, const struct json *v) {
    switch (json_kind_of(v)) {
    case JSON_NULL:
        buf_add_str(d->out, "null");
        break;
    case JSON_BOOL:
        buf_add_str(d->out, json_bool(v) ? "true" : "false");
        break;
    case JSON_INTEGER:
        buf_add_i64(d->out, json_integer(v));
        break;
    case JSON_REAL:
        dump_real(d, v);
        break;
    case JSON_STRING:
        add_quoted(d->out, json_string(v));
        break;
    case JSON_ARRAY:
        dump_array(d, v);
        break;
    case JSON_OBJECT:
        dump_object(d, v);
        break;
    }
}

/* Recursive: the reader bounds the depth. */
void json_dump(const struct json *v, struct buf *out) {
    dump_value(&(struct dump){.out = out}, v);
}

void json_dump_exact(const struct json *v, struct buf *out) {
    dump_value(&(struct dump){.out = out, .is_exact = true}, v);
}

/* -- writing --------------------------------------------------------------------------------- */

void json_writer_init(struct json_writer *w, struct buf *out) {
    *w = (struct json_writer){.out = out};
}

/* The comma before whatever comes next at this level, unless it is the first or the value of a
 * name. */
static void before_item(struct json_writer *w) {
    uint32_t level = UINT32_C(1) << w->depth;
    if (!w->after_name && (w->has_items & level) != 0)
        buf_add_byte(w->out, ',');
    w->has_items |= level;
    w->after_name = false;
}

void json_begin(struct json_writer *w, char bracket) {
    assert(bracket == '{' || bracket == '[');
    before_item(w);
    assert(w->depth < DEPTH_MAX);
    w->depth++;
    w->has_items &= ~(UINT32_C(1) << w->depth);
    buf_add_byte(w->out, (uint8_t)bracket);
}

void json_end(struct json_writer *w, char bracket) {
    assert(bracket == '}' || bracket == ']');
    assert(w->depth > 0 && !w->after_name);
    w->depth--;
    buf_add_byte(w->out, (uint8_t)bracket);
}

void json_name(struct json_writer *w, const char *name) {
    assert(!w->after_name);
    before_item(w);
    size_t n = strlen(name);
    uint8_t *p = buf_reserve(w->out, n + 3);
    p[0] = '"';
    memcpy(p + 1, name, n);
    p[n + 1] = '"';
    p[n + 2] = ':';
    w->out->n += n + 3;
    w->after_name = true;
}

void json_put_null(struct json_writer *w) {
    before_item(w);
    buf_add(w->out, "null", 4);
}

void json_put_bool(struct json_writer *w, bool v) {
    before_item(w);
    buf_add_str(w->out, v ? "true" : "false");
}

void json_put_i64(struct json_writer *w, int64_t v) {
    before_item(w);
    buf_add_i64(w->out, v);
}

void json_put_u64(struct json_writer *w, uint64_t v) {
    before_item(w);
    buf_add_u64(w->out, v);
}

void json_put_double(struct json_writer *w, double v) {
    before_item(w);
    char text[REAL_TEXT_SIZE];
    size_t n = real_text(v, text);
    buf_add(w->out, text, n);
}

void json_put_string(struct json_writer *w, struct span utf8) {
    before_item(w);
    add_quoted(w->out, utf8);
}

void json_put_str(struct json_writer *w, const char *utf8) {
    json_put_string(w, span_str(utf8));
}

void json_put_base64(struct json_writer *w, struct span bytes) {
    before_item(w);
    buf_add_byte(w->out, '"');
    base64_encode(bytes, w->out);
    buf_add_byte(w->out, '"');
}

void json_put_value(struct json_writer *w, const struct json *v) {
    before_item(w);
    json_dump(v, w->out);
}

void json_put_raw(struct json_writer *w, struct span json) {
    before_item(w);
    buf_add_span(w->out, json);
}
