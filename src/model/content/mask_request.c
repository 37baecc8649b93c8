#include "model/content/mask_request.h"

#include "base/glob.h"
#include "model/content/path.h"
#include "model/filter/filter.h"

#include <stdlib.h>

/* -- paths ------------------------------------------------------------------------------------- */

static struct span after_last_dot(struct span name) {
    const uint8_t *dot = name.n > 0 ? memrchr(name.p, '.', name.n) : NULL;
    return dot ? span_of(dot + 1, name.n - (size_t)(dot + 1 - name.p)) : name;
}

/* True for a step that selects by position, which another path may reach under another name. */
static bool is_positional(struct span step) {
    size_t digits = 0;
    while (digits < step.n && step.p[digits] >= '0' && step.p[digits] <= '9')
        digits++;
    return digits == step.n || span_equal_str(step, "args") || span_equal_str(step, "kwargs");
}

/* True if a masked value may be in or below a member of this name. A name may hold several steps. */
static bool may_hide_name(const struct mask_paths *paths, struct span name) {
    for (size_t i = 0; i < paths->count; i++) {
        const struct path *entry = paths->items[i];
        if (entry->count == 0)
            return true;
        const struct span last = after_last_dot(entry->steps[entry->count - 1].name);
        if (is_positional(last) || glob_match(last, name))
            return true;
        for (struct span rest = name; rest.n > 0;) {
            const struct span part = after_last_dot(rest);
            if (glob_match(last, part))
                return true;
            rest.n -= part.n + (part.n < rest.n);
        }
    }
    return false;
}

static const struct mask_paths *paths_of(const struct mask *m, const struct path *p) {
    return p->root == PATH_HEADER ? &m->headers : &m->payload;
}

static bool may_hide_path(const struct mask *m, const struct path *p) {
    const struct mask_paths *paths = paths_of(m, p);
    for (size_t i = 0; i < p->count; i++) {
        const struct span name = p->steps[i].name;
        const bool is_pattern = name.n > 0 && memchr(name.p, '*', name.n) != NULL;
        if ((is_pattern && paths->count > 0) || may_hide_name(paths, name) ||
            (m->payload.count > 0 && mask_is_summary(name)))
            return true;
    }
    return p->count == 0 && paths->count > 0;
}

/* -- filters ----------------------------------------------------------------------------------- */

struct hidden_terms {
    const struct mask *mask;
    uint16_t bytes_at[FILTER_BYTES_MAX]; /* the length of the hidden term that begins there, or 0 */
};

/* Answers "maybe", so that the evaluation visits every term. */
static enum verdict note_term(void *ctx, const struct filter_term *t) {
    struct hidden_terms *h = ctx;
    const bool is_free_text = t->word == WORD_TEXT || t->word == WORD_MESSAGE ||
                              t->word == WORD_KEY || t->word == WORD_MESSAGE_ID ||
                              t->word == WORD_CORRELATION_ID;
    const bool has_path = t->word == WORD_HEADER || t->word == WORD_PAYLOAD;
    if (is_free_text || (has_path && may_hide_path(h->mask, t->path)))
        h->bytes_at[t->at] = (uint16_t)t->bytes;
    return VERDICT_MAYBE;
}

/* The length of a term's word and path, with the colon. */
static size_t name_bytes(struct span term) {
    bool is_quoted = false;
    for (size_t i = 0; i < term.n; i++) {
        if (term.p[i] == ':' && !is_quoted)
            return i + 1;
        is_quoted ^= term.p[i] == '"';
        i += is_quoted && term.p[i] == '\\';
    }
    return 0;
}

bool mask_filter(const struct mask *m, struct span filter, struct buf *out) {
    if (mask_is_empty(m) || filter.n == 0 || filter.n > FILTER_BYTES_MAX)
        return false;
    struct filter *f = filter_parse_kept(filter, FILTER_LETTERS, 0);
    if (f == NULL && (f = filter_parse_kept(filter, FILTER_WAITING, 0)) == NULL)
        return false;
    struct hidden_terms h = {.mask = m};
    (void)filter_eval(f, note_term, &h);
    filter_free(f);
    bool is_masked = false;
    for (size_t at = 0; at < filter.n;) {
        const struct span term = span_of(filter.p + at, h.bytes_at[at]);
        if (term.n == 0) {
            buf_add_byte(out, filter.p[at++]);
            continue;
        }
        buf_add(out, term.p, name_bytes(term));
        buf_add_str(out, MASK_PLACEHOLDER);
        at += term.n;
        is_masked = true;
    }
    return is_masked;
}

/* -- patches ----------------------------------------------------------------------------------- */

static bool may_hide_within(const struct mask_paths *paths, const struct json *v) {
    for (size_t i = 0; i < json_count(v); i++)
        if ((json_is(v, JSON_OBJECT) && may_hide_name(paths, json_name_at(v, i))) ||
            may_hide_within(paths, json_item(v, i)))
            return true;
    if (paths->count == 0 || !json_is(v, JSON_STRING))
        return false;
    return mask_may_embed_object(v) || content_may_be_wrapped(json_string(v));
}

static bool may_hide_change(const struct mask *m, const struct json *change) {
    const char *error;
    const struct json *text = json_get(change, "path");
    struct path *p = json_is(text, JSON_STRING) ? path_parse(json_string(text), &error) : NULL;
    bool may = p == NULL || may_hide_path(m, p) ||
               may_hide_within(paths_of(m, p), json_get(change, "value"));
    free(p);
    return may;
}

bool mask_patch(const struct mask *m, struct span patch, struct buf *out) {
    struct json *changes = mask_is_empty(m) ? NULL : json_parse_container(patch);
    struct json_writer w;
    bool is_masked = false;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(changes); i++) {
        const struct json *change = json_item(changes, i);
        json_begin(&w, '{');
        for (size_t k = 0; k < json_count(change); k++) {
            const struct span name = json_name_at(change, k);
            json_name(&w, (const char *)name.p);
            if (span_equal_str(name, "value") && may_hide_change(m, change)) {
                json_put_str(&w, MASK_PLACEHOLDER);
                is_masked = true;
            } else {
                json_put_value(&w, json_member_at(change, k));
            }
        }
        json_end(&w, '}');
    }
    json_end(&w, ']');
    json_free(changes);
    return is_masked;
}
