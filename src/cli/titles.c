#include "cli/titles.h"

#include "base/ascii.h"
#include "base/mem.h"
#include "cli/text.h"
#include "diagnosis/fingerprint/title.h"

#include <stdlib.h>
#include <string.h>

enum {
    WORDS_MAX = 256, /* the last one takes the rest of the text */
    CJK_LEAD_BYTE_MIN = 0xe3,
};

struct title {
    struct buf full, brief;
};

/* -- packages ---------------------------------------------------------------------------------- */

/* The length of "com.shop." if the text begins with com.shop.Order, or 0. */
static size_t package_bytes(struct span s) {
    size_t n = 0;
    while (n < s.n && is_lower(s.p[n])) {
        while (n < s.n && (is_lower(s.p[n]) || is_digit(s.p[n]) || s.p[n] == '_'))
            n++;
        if (n == s.n || s.p[n++] != '.')
            return 0;
    }
    return n < s.n && is_upper(s.p[n]) ? n : 0;
}

static void add_without_packages(struct span s, struct buf *out) {
    s = title_without_anonymous_type(s);
    for (size_t i = 0; i < s.n; i++) {
        if (i == 0 || s.p[i - 1] == ' ')
            i += package_bytes(span_of(s.p + i, s.n - i));
        buf_add_byte(out, s.p[i]);
    }
}

/* A title keeps its packages if nothing else tells it from another. */
static bool needs_packages(const struct titles *t, const struct title *own) {
    for (const struct title *other = t->items; other < t->items + t->count; other++)
        if (span_equal(buf_span(&other->brief), buf_span(&own->brief)) &&
            !span_equal(buf_span(&other->full), buf_span(&own->full)))
            return true;
    return false;
}

/* -- words ------------------------------------------------------------------------------------- */

struct words {
    struct span text;
    size_t count;
    size_t starts[WORDS_MAX + 1];
    bool is_kept[WORDS_MAX];
};

/* A word includes the punctuation after it. Each part of a name in camel case is a word, and so is each CJK character. */
static void split(struct span s, struct words *ret) {
    *ret = (struct words){.text = s, .count = 1};
    for (size_t i = 1; i < s.n && ret->count < WORDS_MAX; i++)
        if (s.p[i - 1] == ' ' || (is_word(s.p[i]) && strchr("./:_-", s.p[i - 1]) != NULL) ||
            (is_upper(s.p[i]) && is_lower(s.p[i - 1])) || s.p[i] >= CJK_LEAD_BYTE_MIN)
            ret->starts[ret->count++] = i;
    ret->starts[ret->count] = s.n;
}

static void keep_first_difference(struct words *w, struct span other) {
    size_t common = 0, word = 0;
    while (common < w->text.n && common < other.n && w->text.p[common] == other.p[common])
        common++;
    while (word + 1 < w->count && w->starts[word + 1] <= common)
        word++;
    w->is_kept[word] |= !span_equal(w->text, other);
}

/* Replaces `out` with the kept words and an ellipsis for each gap. Returns their width. */
static size_t join(const struct words *w, struct buf *out) {
    buf_clear(out);
    for (size_t i = 0; i < w->count; i++) {
        if (w->is_kept[i])
            buf_add(out, w->text.p + w->starts[i], w->starts[i + 1] - w->starts[i]);
        else if (i == 0 || w->is_kept[i - 1])
            buf_add_str(out, "…");
    }
    return text_columns(buf_span(out));
}

static bool keep_if_it_fits(struct words *w, size_t word, size_t columns, struct buf *scratch) {
    w->is_kept[word] = true;
    w->is_kept[word] = join(w, scratch) <= columns;
    return w->is_kept[word];
}

/* Spends the remaining width on the first word, then on the words after the kept ones, then on those before them. */
static void add_context(struct words *w, size_t columns, struct buf *scratch) {
    if (!w->is_kept[0])
        (void)keep_if_it_fits(w, 0, columns, scratch);
    for (bool has_grown = true; has_grown;) {
        has_grown = false;
        for (size_t i = 1; i < w->count; i++)
            if (w->is_kept[i - 1] && !w->is_kept[i] && keep_if_it_fits(w, i, columns, scratch)) {
                has_grown = true;
                i++; /* one word for each run in a round */
            }
    }
    for (size_t i = w->count - 1; i-- > 0;)
        if (w->is_kept[i + 1] && !w->is_kept[i])
            (void)keep_if_it_fits(w, i, columns, scratch);
}

/* True if cutting off the end loses no kept word. */
static bool can_clip(const struct words *w, size_t columns) {
    size_t end = w->count;
    while (end > 0 && !w->is_kept[end - 1])
        end--;
    return text_columns(span_of(w->text.p, w->starts[end])) < columns;
}

/* -- the column -------------------------------------------------------------------------------- */

void titles_add(struct titles *t, struct span text) {
    t->items = mem_grow(t->items, (t->count + 1) * sizeof *t->items);
    struct title *title = &t->items[t->count++];
    buf_init(&title->full, TEXT_BYTES_MAX);
    buf_init(&title->brief, TEXT_BYTES_MAX);
    buf_add_span(&title->full, text);
    add_without_packages(text, &title->brief);
}

void titles_write(const struct titles *t, size_t index, size_t columns, struct buf *out) {
    const struct title *own = &t->items[index];
    const bool is_full = text_columns(buf_span(&own->full)) <= columns || needs_packages(t, own);
    const struct span text = buf_span(is_full ? &own->full : &own->brief);
    if (text_columns(text) <= columns) {
        buf_add_span(out, text);
        return;
    }
    struct words w;
    split(text, &w);
    for (const struct title *other = t->items; other < t->items + t->count; other++)
        keep_first_difference(&w, buf_span(is_full ? &other->full : &other->brief));
    if (can_clip(&w, columns)) {
        text_add_clipped(text, columns, out);
        return;
    }
    struct buf joined = {.max = TEXT_BYTES_MAX};
    add_context(&w, columns, &joined);
    (void)join(&w, &joined);
    text_add_clipped(buf_span(&joined), columns, out);
    buf_release(&joined);
}

void titles_release(struct titles *t) {
    for (size_t i = 0; i < t->count; i++) {
        buf_release(&t->items[i].full);
        buf_release(&t->items[i].brief);
    }
    free(t->items);
}
