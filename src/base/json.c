/* The reader: a recursive descent over RFC 8259, one function a production.
 *
 * J1 A value is 16 bytes. An array's items, an object's names and values lie side by side in one
 *    block.
 * J2 Until its container ends, a value waits on the pile; then all of the container's are moved to
 *    their block. So nothing points into the pile, which may move, and whatever is pointed to
 *    stays.
 * J3 Decoded strings, and numbers that are no integers as they were written, lie behind the root in
 *    one area as long as the text plus one: a string with its NUL is never longer than its source
 *    with the two quotes, no escape is shorter than what it stands for, and behind a number stands a
 *    comma, a bracket, or the end. So the free part is always as long as the unread text.
 * J4 No name holds a NUL; no two names of an object are equal, unless the text is foreign. */
#include "base/json.h"

#include "base/encoding.h"
#include "base/hash.h"
#include "base/json_text.h"
#include "base/mem.h"
#include "base/number.h"

#include <assert.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

enum {
    DEPTH_MAX = 2048,
    PILE_FIRST = 64,       /* values; on the stack, enough for most requests */
    BLOCK_FIRST = 32,      /* values; doubled with each block */
    COMPARE_ALL_MAX = 16,  /* names: up to here comparing each with each is the fastest */
    NAME_QUOTED_BYTES = 64 /* of a name in an error's text */
};

struct json {
    uint8_t kind; /* enum json_kind */
    bool is_true;
    uint32_t n; /* bytes of a string or real, items of an array, members of an object */
    union {
        int64_t integer;
        const char *text;         /* with a NUL after it; of a real: as it was written */
        const struct json *items; /* of an object: name, value, name, value */
    };
};

static_assert(sizeof(struct json) == 16, "J1");

struct block {
    struct block *next;
    size_t used, cap;
    struct json values[];
};

struct document {
    struct json root; /* first: the caller's pointer is the document's */
    struct block *blocks;
    char strings[];
};

enum mode { MODE_STRICT, MODE_LOSSY, MODE_FOREIGN };

struct reader {
    const uint8_t *begin, *at, *end;
    struct document *document;
    char *strings_end; /* of what is written */
    struct json *pile;
    size_t pile_n, pile_cap;
    struct json first[PILE_FIRST];
    unsigned depth;
    enum mode mode;
    bool is_utf8; /* the whole text; otherwise each string is checked, to locate the error */
    struct json_error *error;
};

/* -- trouble --------------------------------------------------------------------------------- */

static bool fail_at(struct reader *r, const uint8_t *where, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Always false, for the caller to return. */
static bool fail_at(struct reader *r, const uint8_t *where, const char *format, ...) {
    int line = 1, column = 1;
    for (const uint8_t *p = r->begin; p < where; p++) {
        if (*p == '\n') {
            line++;
            column = 1;
        } else if ((*p & 0xc0) != 0x80) {
            column++; /* characters, not bytes */
        }
    }
    r->error->line = line;
    r->error->column = column;
    va_list args;
    va_start(args, format);
    vsnprintf(r->error->text, sizeof r->error->text, format, args);
    va_end(args);
    return false;
}

/* The same of what is JSON all the same. */
#define REFUSE_AT(r, where, ...) ((r)->error->is_json = true, fail_at(r, where, __VA_ARGS__))

/* What stands at r->at is not what it should be. */
static bool fail_expected(struct reader *r, const char *what) {
    if (r->at == r->end)
        return fail_at(r, r->at, "the text ends where %s is expected", what);
    if (*r->at > 0x20 && *r->at < 0x7f)
        return fail_at(r, r->at, "'%c' where %s is expected", *r->at, what);
    return fail_at(r, r->at, "byte 0x%02x where %s is expected", *r->at, what);
}

/* -- memory ---------------------------------------------------------------------------------- */

static struct json *values_alloc(struct document *d, size_t n) {
    struct block *b = d->blocks;
    if (b == NULL || b->cap - b->used < n) {
        size_t cap = b == NULL ? BLOCK_FIRST : b->cap * 2;
        if (cap < n)
            cap = n;
        b = mem_grow(NULL, sizeof *b + cap * sizeof *b->values);
        *b = (struct block){.next = d->blocks, .cap = cap};
        d->blocks = b;
    }
    b->used += n;
    return b->values + b->used - n;
}

static void pile_push(struct reader *r, struct json v) {
    if (r->pile_n == r->pile_cap) {
        size_t cap = r->pile_cap * 2;
        bool is_first = r->pile == r->first;
        r->pile = mem_grow(is_first ? NULL : r->pile, cap * sizeof *r->pile);
        if (is_first)
            memcpy(r->pile, r->first, sizeof r->first);
        r->pile_cap = cap;
    }
    r->pile[r->pile_n++] = v;
}

/* Ends a container whose first value lies at `start` of the pile. */
static void pile_fold(struct reader *r, size_t start, enum json_kind kind) {
    size_t n = r->pile_n - start;
    struct json v = {.kind = (uint8_t)kind, .n = (uint32_t)(kind == JSON_OBJECT ? n / 2 : n)};
    assert(r->pile != NULL);
    if (n > 0) {
        struct json *items = values_alloc(r->document, n);
        memcpy(items, r->pile + start, n * sizeof *items);
        v.items = items;
    }
    r->pile_n = start;
    pile_push(r, v);
}

/* -- the grammar ----------------------------------------------------------------------------- */

static bool read_value(struct reader *r);

static void skip_space(struct reader *r) {
    while (r->at < r->end && (*r->at == ' ' || *r->at == '\n' || *r->at == '\r' || *r->at == '\t'))
        r->at++;
}

/* Skips space and then c, if it is there. */
static bool take(struct reader *r, uint8_t c) {
    skip_space(r);
    if (r->at == r->end || *r->at != c)
        return false;
    r->at++;
    return true;
}

static bool read_word(struct reader *r, const char *word, struct json v) {
    size_t n = strlen(word);
    if ((size_t)(r->end - r->at) < n || memcmp(r->at, word, n) != 0)
        return fail_expected(r, "a value");
    r->at += n;
    pile_push(r, v);
    return true;
}

static bool is_digit_at(const struct reader *r) {
    return r->at < r->end && *r->at >= '0' && *r->at <= '9';
}

static bool read_digits(struct reader *r) {
    if (!is_digit_at(r))
        return fail_expected(r, "a digit");
    while (is_digit_at(r))
        r->at++;
    return true;
}

static bool push_real(struct reader *r, const uint8_t *start) {
    char *text = r->strings_end;
    size_t n = (size_t)(r->at - start);
    memcpy(text, start, n);
    text[n] = '\0';
    if (r->mode != MODE_FOREIGN && !isfinite(strtod(text, NULL)))
        return REFUSE_AT(r, start, "a number that is too large");
    r->strings_end += n + 1;
    pile_push(r, (struct json){.kind = JSON_REAL, .n = (uint32_t)n, .text = text});
    return true;
}

static bool push_integer(struct reader *r, const uint8_t *start, bool is_negative) {
    uint64_t value = 0;
    bool fits = true;
    for (const uint8_t *p = start + is_negative; p < r->at && fits; p++)
        fits = !__builtin_mul_overflow(value, 10U, &value) &&
               !__builtin_add_overflow(value, (uint64_t)(*p - '0'), &value);
    if (!fits || value > (uint64_t)INT64_MAX + is_negative)
        return push_real(r, start);
    int64_t integer = (int64_t)(is_negative ? 0 - value : value);
    pile_push(r, (struct json){.kind = JSON_INTEGER, .integer = integer});
    return true;
}

static bool read_number(struct reader *r) {
    const uint8_t *start = r->at;
    bool is_negative = *r->at == '-';
    if (is_negative)
        r->at++;
    if (r->at < r->end && *r->at == '0')
        r->at++; /* and no digit after it */
    else if (!read_digits(r))
        return false;

    bool is_real = false;
    if (r->at < r->end && *r->at == '.') {
        is_real = true;
        r->at++;
        if (!read_digits(r))
            return false;
    }
    if (r->at < r->end && (*r->at == 'e' || *r->at == 'E')) {
        is_real = true;
        r->at++;
        if (r->at < r->end && (*r->at == '+' || *r->at == '-'))
            r->at++;
        if (!read_digits(r))
            return false;
    }
    return is_real ? push_real(r, start) : push_integer(r, start, is_negative);
}

static bool read_hex4(struct reader *r, uint32_t *ret_value) {
    uint32_t value = 0;
    for (int i = 0; i < 4; i++, r->at++) {
        int digit = r->at < r->end ? number_hex_digit(*r->at) : -1;
        if (digit < 0)
            return fail_expected(r, "a hexadecimal digit");
        value = value << 4 | (uint32_t)digit;
    }
    *ret_value = value;
    return true;
}

/* After "\u". Outside the first plane a character is written as two surrogates; one alone is none,
 * and outside strict mode the replacement character. */
static bool read_unicode(struct reader *r) {
    const uint8_t *start = r->at - 2;
    uint32_t c = 0;
    if (!read_hex4(r, &c))
        return false;
    if (c >= 0xd800 && c <= 0xdfff) {
        const uint8_t *after = r->at;
        uint32_t low = 0;
        bool is_pair = c <= 0xdbff && r->end - r->at >= 2 && r->at[0] == '\\' && r->at[1] == 'u';
        if (is_pair) {
            r->at += 2;
            if (!read_hex4(r, &low))
                return false;
        }
        if (low >= 0xdc00 && low <= 0xdfff) {
            c = 0x10000 + ((c - 0xd800) << 10) + (low - 0xdc00);
        } else if (r->mode != MODE_STRICT) {
            c = 0xfffd;
            r->at = after;
        } else {
            return REFUSE_AT(r, start, "half a surrogate pair");
        }
    }
    r->strings_end += encoding_put_utf8(c, (uint8_t *)r->strings_end);
    return true;
}

/* The byte that a backslash and one more character stand for; 0 if they are no complete escape. */
static const char unescaped[256] = {
    ['"'] = '"',  ['\\'] = '\\', ['/'] = '/',  ['b'] = '\b',
    ['f'] = '\f', ['n'] = '\n',  ['r'] = '\r', ['t'] = '\t',
};

/* After the backslash. */
static bool read_escape(struct reader *r) {
    uint8_t c = r->at < r->end ? *r->at : 0;
    if (c != 'u' && unescaped[c] == 0)
        return fail_expected(r, "one of \"\\/bfnrtu");
    r->at++;
    if (c == 'u')
        return read_unicode(r);
    *r->strings_end++ = unescaped[c];
    return true;
}

/* Decodes plain bytes and two-character escapes. Stops at anything else, or near the end of the text. J3 gives room for
 * the fixed-length copies. */
static void read_chunks(struct reader *r) {
    const uint8_t *from = r->at;
    char *to = r->strings_end;
    uint32_t mask = 0;
    while (mask == 0 && r->end - from > 2 * JSON_CHUNK_BYTES) {
        size_t done = 0;
        memcpy(to, from, JSON_CHUNK_BYTES);
        for (mask = json_chunk_mask(from); mask != 0;) {
            size_t at = (size_t)__builtin_ctz(mask);
            to += at - done;
            done = at;
            if (from[at] != '\\' || unescaped[from[at + 1]] == 0)
                break;
            *to++ = unescaped[from[at + 1]];
            done += 2;
            memcpy(to, from + done, JSON_CHUNK_BYTES);
            mask &= ~(UINT32_C(3) << at);
        }
        size_t rest = mask == 0 && done < JSON_CHUNK_BYTES ? JSON_CHUNK_BYTES - done : 0;
        to += rest;
        from += done + rest;
    }
    r->at = from;
    r->strings_end = to;
}

/* After the opening quote. */
static bool read_string(struct reader *r) {
    char *text = r->strings_end;
    for (;;) {
        size_t run = json_copy_plain((uint8_t *)r->strings_end, r->at, (size_t)(r->end - r->at));
        /* What ends a run is ASCII, so it cuts no character. */
        if (!r->is_utf8 && !span_is_utf8(span_of(r->at, run)))
            return fail_at(r, r->at, "the string is not UTF-8");
        r->strings_end += run;
        r->at += run;

        if (r->at == r->end)
            return fail_expected(r, "the end of the string");
        uint8_t c = *r->at;
        if (c == '"')
            break;
        if (c != '\\')
            return fail_at(r, r->at, "byte 0x%02x in a string needs an escape", c);
        const uint8_t *escape = ++r->at;
        if (!read_escape(r))
            return false;
        if (r->is_utf8 && *escape != 'u') /* one \u is usually followed by another */
            read_chunks(r);
    }
    r->at++;
    size_t n = (size_t)(r->strings_end - text);
    *r->strings_end++ = '\0';
    pile_push(r, (struct json){.kind = JSON_STRING, .n = (uint32_t)n, .text = text});
    return true;
}

static bool read_array(struct reader *r) {
    size_t start = r->pile_n;
    if (!take(r, ']')) {
        do {
            if (!read_value(r))
                return false;
        } while (take(r, ','));
        if (!take(r, ']'))
            return fail_expected(r, "',' or ']'");
    }
    pile_fold(r, start, JSON_ARRAY);
    return true;
}

static bool is_same_name(const struct json *a, const struct json *b) {
    return a->n == b->n && memcmp(a->text, b->text, a->n) == 0;
}

/* The table is of the seed's making, so that nobody can send names which all meet in one place. */
static const struct json *find_double_hashed(const struct json *items, size_t members) {
    uint64_t seed;
    if (getrandom(&seed, sizeof seed, 0) != (ssize_t)sizeof seed)
        seed = (uint64_t)(uintptr_t)items;

    size_t slots = 64;
    while (slots < members * 2)
        slots *= 2;
    uint32_t *table = mem_alloc(slots * sizeof *table); /* index of a member plus one, 0 is free */
    const struct json *found = NULL;
    for (size_t i = 0; i < members && found == NULL; i++) {
        const struct json *name = items + 2 * i;
        size_t slot = hash64(span_of(name->text, name->n), seed) & (slots - 1);
        while (table[slot] != 0 && found == NULL) {
            if (is_same_name(items + 2 * (size_t)(table[slot] - 1), name))
                found = name;
            slot = (slot + 1) & (slots - 1);
        }
        table[slot] = (uint32_t)i + 1;
    }
    free(table);
    return found;
}

/* A name that stands twice, or NULL. */
static const struct json *find_double(const struct json *items, size_t members) {
    if (members > COMPARE_ALL_MAX)
        return find_double_hashed(items, members);
    for (size_t i = 1; i < members; i++) {
        for (size_t j = 0; j < i; j++) {
            if (is_same_name(items + 2 * i, items + 2 * j))
                return items + 2 * i;
        }
    }
    return NULL;
}

static bool read_member(struct reader *r) {
    if (!take(r, '"'))
        return fail_expected(r, "a name in quotes");
    const uint8_t *start = r->at;
    if (!read_string(r))
        return false;
    const struct json *name = r->pile + r->pile_n - 1;
    if (memchr(name->text, '\0', name->n) != NULL)
        return REFUSE_AT(r, start, "a NUL in a name");
    if (!take(r, ':'))
        return fail_expected(r, "':'");
    return read_value(r);
}

static bool read_object(struct reader *r) {
    size_t start = r->pile_n;
    if (!take(r, '}')) {
        do {
            if (!read_member(r))
                return false;
        } while (take(r, ','));
        if (!take(r, '}'))
            return fail_expected(r, "',' or '}'");
    }
    const struct json *twice =
        r->mode == MODE_FOREIGN ? NULL : find_double(r->pile + start, (r->pile_n - start) / 2);
    if (twice != NULL) {
        struct span name = span_cut_utf8(span_of(twice->text, twice->n), NAME_QUOTED_BYTES);
        return REFUSE_AT(r, r->at, "two members named '%.*s' in the object that ends here",
                         (int)name.n, (const char *)name.p);
    }
    pile_fold(r, start, JSON_OBJECT);
    return true;
}

static bool read_container(struct reader *r, bool (*read)(struct reader *r)) {
    if (r->depth == DEPTH_MAX)
        return REFUSE_AT(r, r->at, "more than %d levels", DEPTH_MAX);
    r->depth++;
    r->at++;
    if (!read(r))
        return false;
    r->depth--;
    return true;
}

static bool read_value(struct reader *r) {
    skip_space(r);
    if (r->at == r->end)
        return fail_expected(r, "a value");
    switch (*r->at) {
    case '"':
        r->at++;
        return read_string(r);
    case '{':
        return read_container(r, read_object);
    case '[':
        return read_container(r, read_array);
    case 't':
        return read_word(r, "true", (struct json){.kind = JSON_BOOL, .is_true = true});
    case 'f':
        return read_word(r, "false", (struct json){.kind = JSON_BOOL});
    case 'n':
        return read_word(r, "null", (struct json){.kind = JSON_NULL});
    default:
        if (*r->at == '-' || is_digit_at(r))
            return read_number(r);
        return fail_expected(r, "a value");
    }
}

static struct json *parse(struct span text, enum mode mode, struct json_error *ret_error) {
    const uint8_t *begin = text.n > 0 ? text.p : (const uint8_t *)"";
    if (text.n >= UINT32_MAX) {
        *ret_error = (struct json_error){.line = 1, .column = 1, .text = "the text is too long"};
        return NULL;
    }

    struct document *d = mem_grow(NULL, sizeof *d + text.n + 1);
    d->blocks = NULL;
    struct reader r;
    r.begin = r.at = begin;
    r.end = begin + text.n;
    r.document = d;
    r.strings_end = d->strings;
    r.pile = r.first;
    r.pile_n = 0;
    r.pile_cap = PILE_FIRST;
    r.depth = 0;
    r.mode = mode;
    r.is_utf8 = span_is_utf8(text);
    r.error = ret_error;
    ret_error->is_json = false;
    if (mode == MODE_FOREIGN)
        r.at += text.n - encoding_skip_mark(text).n;

    bool is_good = read_value(&r);
    if (is_good) {
        skip_space(&r);
        if (r.at < r.end)
            is_good = fail_expected(&r, "the end of the text");
    }
    if (is_good) {
        assert(r.pile_n == 1);
        d->root = r.pile[0];
    }
    if (r.pile != r.first)
        free(r.pile);
    if (!is_good) {
        json_free(&d->root);
        return NULL;
    }
    return &d->root;
}

struct json *json_parse(struct span text, struct json_error *ret_error) {
    return parse(text, MODE_STRICT, ret_error);
}

struct json *json_parse_foreign(struct span text, struct json_error *ret_error) {
    return parse(text, MODE_FOREIGN, ret_error);
}

struct json *json_parse_lossy(struct span text, struct json_error *ret_error) {
    struct json *root = parse(text, MODE_LOSSY, ret_error);
    if (root != NULL || span_is_utf8(text))
        return root;
    struct buf repaired;
    buf_init(&repaired, 3 * text.n);
    encoding_repair(text, &repaired);
    root = parse(buf_span(&repaired), MODE_LOSSY, ret_error);
    buf_release(&repaired);
    return root;
}

struct json *json_parse_container(struct span text) {
    const struct span value = encoding_trim(encoding_skip_mark(text));
    if (value.n == 0 || (value.p[0] != '{' && value.p[0] != '['))
        return NULL;
    return parse(text, MODE_FOREIGN, &(struct json_error){0});
}

void json_free(struct json *root) {
    if (root == NULL)
        return;
    struct document *d = (struct document *)root;
    while (d->blocks != NULL) {
        struct block *next = d->blocks->next;
        free(d->blocks);
        d->blocks = next;
    }
    free(d);
}

/* -- values ---------------------------------------------------------------------------------- */

enum json_kind json_kind_of(const struct json *v) {
    return (enum json_kind)v->kind;
}

bool json_is(const struct json *v, enum json_kind kind) {
    return v != NULL && v->kind == kind;
}

const struct json *json_get(const struct json *v, const char *name) {
    if (!json_is(v, JSON_OBJECT))
        return NULL;
    /* Most lookups are for absent members, and the first byte spares them the comparison. */
    for (size_t i = v->n; i-- > 0;) {
        const struct json *item = v->items + 2 * i;
        if (item->text[0] == name[0] && span_equal_str(span_of(item->text, item->n), name))
            return item + 1;
    }
    return NULL;
}

bool json_each(const struct json *v,
               bool (*f)(void *ctx, const char *name, const struct json *member), void *ctx) {
    assert(json_is(v, JSON_OBJECT));
    for (size_t i = 0; i < v->n; i++) {
        const struct json *item = v->items + 2 * i;
        if (!f(ctx, item->text, item + 1))
            return false;
    }
    return true;
}

struct span json_name_at(const struct json *v, size_t i) {
    assert(json_is(v, JSON_OBJECT) && i < v->n);
    return span_of(v->items[2 * i].text, v->items[2 * i].n);
}

const struct json *json_member_at(const struct json *v, size_t i) {
    assert(json_is(v, JSON_OBJECT) && i < v->n);
    return v->items + 2 * i + 1;
}

size_t json_count(const struct json *v) {
    return json_is(v, JSON_ARRAY) || json_is(v, JSON_OBJECT) ? v->n : 0;
}

const struct json *json_at(const struct json *v, size_t i) {
    assert(json_is(v, JSON_ARRAY) && i < v->n);
    return v->items + i;
}

const struct json *json_item(const struct json *v, size_t i) {
    return json_is(v, JSON_ARRAY) ? json_at(v, i) : json_member_at(v, i);
}

struct span json_string(const struct json *v) {
    assert(json_is(v, JSON_STRING));
    return span_of(v->text, v->n);
}

int64_t json_integer(const struct json *v) {
    assert(json_is(v, JSON_INTEGER));
    return v->integer;
}

double json_number(const struct json *v) {
    assert(json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL));
    return v->kind == JSON_INTEGER ? (double)v->integer : strtod(v->text, NULL);
}

struct span json_real_text(const struct json *v) {
    assert(json_is(v, JSON_REAL));
    return span_of(v->text, v->n);
}

bool json_bool(const struct json *v) {
    assert(json_is(v, JSON_BOOL));
    return v->is_true;
}
