/* A title begins as the first letter's message, and loses each value that a later letter does not share. */
#include "diagnosis/fingerprint/title.h"

#include "base/hash.h"
#include "diagnosis/fingerprint/cause.h"
#include "diagnosis/fingerprint/lexer.h"
#include "model/content/quotes.h"

#include <ctype.h>

enum { LINE_BYTES_MAX = FINGERPRINT_MESSAGE_MAX, STATUS_DIGITS_MAX = 3 };

#define HOST_LABEL " [host "

#define STACK_BUF(name, size)                                                                      \
    uint8_t name##_bytes[size];                                                                    \
    struct buf name = {.p = name##_bytes, .cap = (size), .max = (size)}

/* Appends the text as one line, with one space for each run of white space and control characters. */
static void add_line(struct span s, size_t bytes_max, struct buf *out) {
    s = span_cut_utf8(s, bytes_max);
    for (size_t i = 0; i < s.n; i++) {
        const uint8_t c = s.p[i];
        const bool is_c1 = c == 0xc2 && i + 1 < s.n && s.p[i + 1] >= 0x80 && s.p[i + 1] <= 0xa0;
        i += is_c1;
        if (c > ' ' && c != 0x7f && !is_c1)
            buf_add_byte(out, c);
        else if (out->n > 0 && out->p[out->n - 1] != ' ')
            buf_add_byte(out, ' ');
    }
    out->n -= out->n > 0 && out->p[out->n - 1] == ' ';
}

/* Returns false once the title is full. A value is never cut. */
static bool add_lexeme(const struct lexeme *x, bool hides_value, struct buf *out) {
    const size_t room = FINGERPRINT_TITLE_MAX - out->n;
    const bool is_value = x->kind == LEXEME_VALUE;
    const struct span text =
        is_value && (hides_value || x->text.n > room) ? span_str(x->placeholder) : x->text;
    if (!is_value || text.n <= room)
        buf_add_span(out, span_cut_utf8(text, room));
    return text.n <= room;
}

/* Go's packages errors, fmt and pkg/errors give all errors the same few types. */
static bool is_anonymous_type(struct span type) {
    return span_starts_with(type, "*errors.errorString") ||
           span_starts_with(type, "*errors.joinError") ||
           span_starts_with(type, "*errors.fundamental") ||
           span_starts_with(type, "*errors.with") || span_starts_with(type, "*fmt.wrapError");
}

struct span title_without_anonymous_type(struct span title) {
    const uint8_t *colon = is_anonymous_type(title) ? memmem(title.p, title.n, ": ", 2) : NULL;
    return colon != NULL ? span_of(colon + 2, title.n - (size_t)(colon + 2 - title.p)) : title;
}

/* Writes the handler, and then the type, unless the message begins with it or the type says nothing. */
static void begin_title(const struct failure_cause *c, struct span message, struct buf *out) {
    buf_clear(out);
    if (c->handler.n > 0) {
        buf_add_byte(out, '[');
        add_line(c->handler, c->handler.n, out);
        buf_add_str(out, "] ");
    }
    STACK_BUF(type, FINGERPRINT_TITLE_MAX);
    add_line(c->type, FINGERPRINT_TITLE_MAX - out->n, &type);
    if ((message.n >= type.n && span_equal(span_of(message.p, type.n), buf_span(&type))) ||
        (message.n > 0 && is_anonymous_type(c->type)))
        return;
    buf_add_span(out, buf_span(&type));
    if (message.n > 0 && out->n + 2 <= FINGERPRINT_TITLE_MAX)
        buf_add_str(out, ": ");
}

static void end_title(struct buf *out) {
    out->n -= out->n > 0 && out->p[out->n - 1] == ' ';
}

struct span title_host(struct span title) {
    const uint8_t *space = span_ends_with(title, "]") ? memrchr(title.p, ' ', title.n) : NULL;
    const size_t start = space != NULL ? (size_t)(space + 1 - title.p) : 0;
    return span_ends_with(span_of(title.p, start), HOST_LABEL)
               ? span_of(space + 1, title.n - start - 1)
               : (struct span){0};
}

struct span title_without_host(struct span title) {
    const struct span host = title_host(title);
    return span_of(title.p, title.n - (host.n > 0 ? strlen(HOST_LABEL "]") + host.n : 0));
}

/* Cuts before a value, and never within one. */
static void shorten(const struct failure_cause *c, size_t bytes_max, struct buf *title) {
    struct lexer l = lexer_begin(buf_span(title), cause_quotes_names(c));
    for (struct lexeme x; title->n > bytes_max && lexer_next(&l, &x);)
        if (l.at > bytes_max)
            title->n = x.kind == LEXEME_VALUE ? l.at - x.text.n
                                              : span_cut_utf8(buf_span(title), bytes_max).n;
    end_title(title);
}

void cause_title_add_host(const struct failure_cause *c, struct buf *title) {
    if (c->host.n == 0 || host_is_in(buf_span(title), c->host))
        return;
    shorten(c, FINGERPRINT_TITLE_MAX - strlen(HOST_LABEL "]") - c->host.n, title);
    if (title->n == 0)
        return;
    buf_add_str(title, HOST_LABEL);
    buf_add_span(title, c->host);
    buf_add_byte(title, ']');
}

void cause_title(const struct failure_cause *c, bool hides_values, struct buf *out) {
    STACK_BUF(message, LINE_BYTES_MAX);
    add_line(c->message, LINE_BYTES_MAX, &message);
    begin_title(c, buf_span(&message), out);
    struct lexer l = lexer_begin(buf_span(&message), cause_quotes_names(c));
    for (struct lexeme x; lexer_next(&l, &x);)
        if (!add_lexeme(&x, hides_values || (!c->is_summary && lexeme_is_always_hidden(&x)), out))
            break;
    if (out->n == 0)
        add_line(c->fallback_title, FINGERPRINT_TITLE_MAX, out);
    if (out->n == 0)
        buf_add_str(out, "unknown error");
    end_title(out);
    if (!hides_values)
        cause_title_add_host(c, out);
}

void title_set_host(struct buf *title, struct span host) {
    struct span rest = title_without_host(buf_span(title));
    const struct span old = host_find(rest);
    struct buf out = {.max = title->max};
    for (struct span found; (found = title_find_word(rest, old)).n > 0;) {
        const size_t before = (size_t)(found.p - rest.p);
        buf_add(&out, rest.p, before);
        buf_add_span(&out, host.n > 0 ? host : span_str("<*>"));
        rest = span_of(found.p + found.n, rest.n - before - found.n);
    }
    buf_add_span(&out, rest);
    if (host.n > 0 && !host_is_in(buf_span(&out), host))
        buf_printf(&out, HOST_LABEL "%.*s]", (int)host.n, (const char *)host.p);
    buf_release(title);
    *title = out;
}

/* The length of the "payload.PATH=" or "header.NAME=" with which the text begins, or 0. Only a split has the label "key=". */
static size_t label_bytes(struct span text, bool is_split) {
    const bool is_label = span_starts_with(text, "payload.") || span_starts_with(text, "header.") ||
                          (is_split && span_starts_with(text, "key="));
    const uint8_t *equals = is_label ? memchr(text.p, '=', text.n) : NULL;
    return equals != NULL ? (size_t)(equals - text.p) + 1 : 0;
}

bool title_is_of_part(struct span title) {
    return span_starts_with(title, "[") && label_bytes(span_of(title.p + 1, title.n - 1), true) > 0;
}

static void add_label_value(struct span value, struct buf *out) {
    struct lexer l = lexer_begin(value, false);
    for (struct lexeme x; lexer_next(&l, &x);)
        buf_add_span(out, lexeme_is_always_hidden(&x) ? span_str(x.placeholder) : x.text);
}

/* Appends the labels of splits and of `group_by`, and returns the rest of the title. */
static struct span add_labels(struct span title, bool shows_values, struct span handler_path,
                              struct buf *out) {
    while (title.n > 0) {
        const size_t bracket = title.p[0] == '[';
        const size_t n = label_bytes(span_of(title.p + bracket, title.n - bracket), bracket != 0);
        if (n == 0)
            break;
        buf_add(out, title.p, bracket + n);
        const uint8_t *end = bracket ? memmem(title.p, title.n, "] ", 2) : NULL;
        const size_t used = end != NULL ? (size_t)(end - title.p) + 2 : title.n;
        const size_t start = bracket + n, stop = end != NULL ? used - 2 : used;
        const bool is_handler = span_equal(span_of(title.p + bracket, n - 1), handler_path);
        if ((shows_values || is_handler) && start <= stop)
            add_label_value(span_of(title.p + start, stop - start), out);
        else
            buf_add_str(out, "<s>");
        buf_add_str(out, bracket ? "] " : "");
        title = span_of(title.p + used, title.n - used);
    }
    return title;
}

struct span title_without_task(struct span title) {
    const uint8_t *end =
        span_starts_with(title, "[" TASK_LABEL) ? memmem(title.p, title.n, "] ", 2) : NULL;
    return end != NULL ? span_of(end + 2, title.n - (size_t)(end + 2 - title.p)) : title;
}

/* The word before the first ": ", or an empty span. */
static struct span title_type(struct span title) {
    const uint8_t *colon = title.n > 0 ? memmem(title.p, title.n, ": ", 2) : NULL;
    const size_t n = colon != NULL ? (size_t)(colon - title.p) : 0;
    return n > 0 && memchr(title.p, ' ', n) == NULL ? span_of(title.p, n) : (struct span){0};
}

/* Appends the task and the type, and returns a lexer for the rest. */
static struct lexer add_up_to_message(struct span title, bool shows_type, struct buf *out) {
    buf_add(out, title.p, title.n - title_without_task(title).n);
    title = title_without_task(title);
    const struct failure_cause c = {.type = title_type(title)};
    const size_t start =
        shows_type && quotes_is_class_name(c.type) && c.type.n > 0 ? c.type.n + 2 : 0;
    buf_add(out, title.p, start);
    return lexer_begin(span_of(title.p + start, title.n - start), cause_quotes_names(&c));
}

bool title_is_word_byte(uint8_t c) {
    return isalnum(c) || c >= 0x80;
}

struct span title_find_word(struct span text, struct span word) {
    const uint8_t *at = text.p, *end = text.n > 0 ? text.p + text.n : text.p;
    for (; word.n > 0 && at < end && (at = memmem(at, (size_t)(end - at), word.p, word.n)); at++)
        if ((at == text.p || !title_is_word_byte(at[-1])) &&
            (at + word.n == end || !title_is_word_byte(at[word.n])))
            return span_of(at, word.n);
    return (struct span){0};
}

/* A status such as 503 belongs to the error, even if the message has that number too. */
static bool is_safe(const struct lexeme *x, struct span safe_title) {
    return x->kind == LEXEME_SEPARATOR || title_find_word(safe_title, x->text).n > 0 ||
           (x->kind == LEXEME_VALUE && span_equal_str(x->text, x->placeholder)) ||
           (x->kind == LEXEME_CODE && x->text.n <= STATUS_DIGITS_MAX && isdigit(x->text.p[0])) ||
           span_equal_str(x->text, "masked");
}

/* A message that begins with a word and a colon looks like a type too. */
static bool has_safe_type(struct span title, const struct page_title *page) {
    const struct span type = title_type(title_without_task(title));
    return span_equal(type, page->error_class) || page->has_trace ||
           title_find_word(page->safe_title, type).n > 0;
}

static void add_safe_words(struct span title, const struct page_title *page, struct buf *out) {
    const struct span safe_title = page->safe_title;
    struct lexer l = add_up_to_message(title_without_host(title), has_safe_type(title, page), out);
    for (struct lexeme x; lexer_next(&l, &x);) {
        if (is_safe(&x, safe_title))
            buf_add_span(out, x.text);
        else if (span_ends_with(buf_span(out), "<*> "))
            out->n--;
        else
            buf_add_str(out, x.kind == LEXEME_VALUE ? x.placeholder : "<*>");
    }
    end_title(out);
    const struct span host = title_host(title).n > 0 ? title_host(title) : title_host(safe_title);
    if (host.n > 0 && host_is_in(title, host) && !host_is_in(buf_span(out), host))
        buf_printf(out, HOST_LABEL "%.*s]", (int)host.n, (const char *)host.p);
}

void title_for_page(struct span title, const struct page_title *page, struct buf *out) {
    buf_clear(out);
    const struct span rest = add_labels(title, page->shows_values, page->handler_path, out);
    if (page->shows_values || page->is_servers_text)
        buf_add_span(out, rest);
    else
        add_safe_words(rest, page, out);
}

void title_hide_values(struct span title, struct buf *out) {
    buf_clear(out);
    struct lexer l = add_up_to_message(
        add_labels(title_without_host(title), false, (struct span){0}, out), true, out);
    for (struct lexeme x; lexer_next(&l, &x);)
        buf_add_span(out, x.kind == LEXEME_VALUE ? span_str(x.placeholder) : x.text);
    end_title(out);
}

uint64_t title_error_hash(struct span title) {
    if (title.n == 0)
        return 0;
    struct buf pattern = {.max = SIZE_MAX};
    title_hide_values(title_without_task(title), &pattern); /* an outage fails many tasks */
    const uint64_t hash = hash64(buf_span(&pattern), 0);
    buf_release(&pattern);
    return hash;
}

/* -- merging ----------------------------------------------------------------------------------- */

/* Enough for every title. A longer message is aligned from its start only. */
struct lexemes {
    struct lexeme items[FINGERPRINT_TITLE_MAX];
    size_t count;
};

static void read_lexemes(const struct failure_cause *c, struct span text, struct lexemes *ret) {
    struct lexer l = lexer_begin(text, cause_quotes_names(c));
    l.ignores_names = true;
    ret->count = 0;
    while (ret->count < FINGERPRINT_TITLE_MAX && lexer_next(&l, &ret->items[ret->count]))
        ret->count++;
}

static bool corresponds(const struct lexeme *a, const struct lexeme *b) {
    if (span_equal_str(a->text, "<*>"))
        return false;
    return span_equal(a->text, b->text) || (a->kind == LEXEME_VALUE && b->kind == LEXEME_VALUE);
}

static void merge_message(const struct failure_cause *c, struct span title, bool is_variable,
                          struct buf *out) {
    STACK_BUF(message, LINE_BYTES_MAX);
    title = span_cut_utf8(title, FINGERPRINT_TITLE_MAX);
    add_line(c->message, LINE_BYTES_MAX, &message);
    begin_title(c, buf_span(&message), out);
    if (title.n < out->n || is_anonymous_type(title) || /* as release 0.5 wrote it */
        !span_equal(span_of(title.p, out->n), buf_span(out)) || message.n == 0) {
        /* Letters with one fingerprint can have different types, or no message. */
        const uint8_t *colon =
            title.n > 0 && message.n > 0 ? memmem(title.p, title.n, ": ", 2) : NULL;
        buf_clear(out);
        buf_add(out, title.p, colon != NULL ? (size_t)(colon - title.p) + 2 : title.n);
    }
    struct lexemes old, new;
    read_lexemes(c, span_of(title.p + out->n, title.n - out->n), &old);
    read_lexemes(c, buf_span(&message), &new);
    const size_t shorter = old.count < new.count ? old.count : new.count;
    size_t head = 0, tail = 0;
    while (head < shorter && corresponds(&old.items[head], &new.items[head]))
        head++;
    while (head + tail < shorter &&
           corresponds(&old.items[old.count - 1 - tail], &new.items[new.count - 1 - tail]))
        tail++;
    const struct lexeme variable = {.kind = LEXEME_VALUE, .placeholder = "<*>"};
    /* Variables of one word each leave the text between them aligned. */
    const bool is_aligned = is_variable && old.count == new.count;
    bool has_room = true;
    for (size_t i = 0; i < old.count && has_room; i++) {
        const struct lexeme *x = &old.items[i];
        if (i < head || i >= old.count - tail) {
            const struct lexeme *other = &new.items[i < head ? i : new.count - (old.count - i)];
            has_room = add_lexeme(x, !span_equal(x->text, other->text), out);
        } else if (is_aligned) {
            const bool is_shared = span_equal(x->text, new.items[i].text);
            has_room = add_lexeme(is_shared || corresponds(x, &new.items[i]) ? x : &variable,
                                  !is_shared, out);
        } else if (!is_variable || i == head) {
            has_room = add_lexeme(is_variable ? &variable : x, true, out);
        }
    }
    end_title(out);
}

void cause_title_merge(const struct failure_cause *c, struct span title, bool is_variable,
                       struct buf *out) {
    merge_message(c, title_without_host(title), is_variable, out);
    if (c->host.n > 0 && host_is_in(title, c->host))
        cause_title_add_host(c, out);
}
