#include "diagnosis/fingerprint/validation.h"

#include "base/ascii.h"
#include "base/hash.h"
#include "diagnosis/fingerprint/identifier.h"
#include "diagnosis/fingerprint/issue_list.h"
#include "diagnosis/fingerprint/lexer.h"
#include "diagnosis/fingerprint/pattern.h"
#include "model/dialect/text.h"

#include <stdio.h>

enum { ISSUES_MAX = 32 };

/* -- paths ------------------------------------------------------------------------------------- */

enum segment_kind { SEGMENT_INDEX, SEGMENT_FIELD, SEGMENT_ID };

/* A path does not tell a field from the key of a map. Only a segment that has the form of an ID or an address counts as such a key. */
static enum segment_kind segment_kind_of(struct span segment) {
    size_t digits = 0, last_word = 0;
    bool is_address = false;
    for (size_t i = 0; i < segment.n; i++) {
        digits += is_digit(segment.p[i]);
        is_address |= i > 0 && (segment.p[i] == '@' || segment.p[i] == '/');
        last_word = is_word(segment.p[i]) ? last_word : i + 1;
    }
    if (digits == segment.n)
        return SEGMENT_INDEX;
    return digits > 1 || is_address || identifier_is_random(text_skip(segment, last_word))
               ? SEGMENT_ID
               : SEGMENT_FIELD;
}

/* Removes the next segment of the path, and then the unknown key. */
static bool next_segment(struct issue *issue, struct span *ret_segment) {
    if (issue_path_next(&issue->path, ret_segment))
        return true;
    *ret_segment = issue->unknown_key;
    issue->unknown_key.n = 0;
    return ret_segment->n > 0;
}

/* -- distinct issues --------------------------------------------------------------------------- */

/* These codes only say that a check of the application has failed. Its message says which. */
static bool has_own_message(const struct issue *issue) {
    static const char *const codes[] = {"value_error", "assertion_error", "custom", NULL};
    return span_is_one_of(issue->code, codes);
}

static uint64_t hash_without_values(struct span text, uint64_t seed) {
    uint8_t bytes[PATTERN_BYTES_MAX];
    struct buf pattern = {.p = bytes, .cap = sizeof bytes, .max = sizeof bytes};
    (void)pattern_write(text, false, &pattern);
    return hash64(buf_span(&pattern), seed);
}

static uint64_t hash_path_and_code(struct issue issue) {
    uint64_t hash = hash64(issue.code, issue.option);
    for (struct span segment; next_segment(&issue, &segment);) {
        const enum segment_kind kind = segment_kind_of(segment);
        if (kind != SEGMENT_INDEX)
            hash = kind == SEGMENT_ID ? hash_without_values(segment, hash) : hash64(segment, hash);
    }
    return hash;
}

struct distinct_issue {
    struct issue issue;
    uint64_t hash, message_hash;
};

/* Ordered by their hashes, so that the order in the message does not count, even if there are too many. */
struct issue_set {
    struct distinct_issue items[ISSUES_MAX];
    size_t count;
};

static bool precedes(const struct distinct_issue *a, const struct distinct_issue *b) {
    return a->hash != b->hash ? a->hash < b->hash : a->message_hash < b->message_hash;
}

static void add_issue(void *ctx, const struct issue *issue) {
    struct issue_set *set = ctx;
    const struct distinct_issue item = {
        .issue = *issue,
        .hash = hash_path_and_code(*issue),
        .message_hash = has_own_message(issue) ? hash_without_values(issue->message, 0) : 0};
    size_t i = 0;
    while (i < set->count && precedes(&set->items[i], &item))
        i++;
    if (i == ISSUES_MAX || (i < set->count && !precedes(&item, &set->items[i])))
        return;
    set->count += set->count < ISSUES_MAX;
    memmove(&set->items[i + 1], &set->items[i], (set->count - 1 - i) * sizeof item);
    set->items[i] = item;
}

/* -- the summary ------------------------------------------------------------------------------- */

static void add_fitting(struct span text, struct buf *out) {
    buf_add_span(out, span_cut_utf8(text, out->max - out->n));
}

static void add_word(const char *word, struct buf *out) {
    add_fitting(span_str(word), out);
}

static void add_public(struct span text, struct buf *out) {
    struct lexer l = lexer_begin(text, false);
    for (struct lexeme x; lexer_next(&l, &x);)
        add_fitting(lexeme_is_always_hidden(&x) ? span_str(x.placeholder) : x.text, out);
}

/* An ID gets brackets and quotes, so that a title can lose it and keep the fields. */
static void add_path(struct issue issue, struct buf *out) {
    const size_t start = out->n;
    for (struct span segment; next_segment(&issue, &segment);) {
        const enum segment_kind kind = segment_kind_of(segment);
        if (kind == SEGMENT_FIELD) {
            add_word(out->n > start ? "." : "", out);
            add_fitting(segment, out);
        } else if (kind == SEGMENT_ID) {
            add_word("['", out);
            add_public(segment, out);
            add_word("']", out);
        }
    }
    add_word(out->n > start ? " " : "", out);
}

static void add_description(const struct issue *issue, struct buf *out) {
    add_path(*issue, out);
    add_word("(", out);
    add_fitting(issue->code, out);
    if (issue->option > 0) {
        char option[sizeof " in option 4294967295"];
        (void)snprintf(option, sizeof option, " in option %u", issue->option);
        add_word(option, out);
    }
    if (has_own_message(issue)) {
        add_word(": ", out);
        add_public(issue->message, out);
    }
    add_word(")", out);
}

bool validation_reduce(struct span message, struct validation *ret) {
    struct issue_set set;
    set.count = 0;
    const struct issue_list list = issue_list_read(message, add_issue, &set);
    if (set.count == 0)
        return false;
    const size_t max = FINGERPRINT_MESSAGE_MAX;
    struct buf summary = {.p = ret->summary_bytes, .cap = max, .max = max},
               free_text = {.p = ret->free_text_bytes, .cap = max, .max = max};
    add_public(list.prefix, &summary);
    add_fitting(list.prefix, &free_text);
    add_fitting(list.model, &summary);
    add_word(list.model.n > 0 ? ": " : "", &summary);
    ret->hash = hash64(list.model, 0);
    for (size_t i = 0; i < set.count; i++) {
        const struct distinct_issue *item = &set.items[i];
        if (i == 0 || item->hash != item[-1].hash)
            ret->hash += item->hash;
        add_word(i > 0 ? ", " : "", &summary);
        add_description(&item->issue, &summary);
        if (has_own_message(&item->issue)) {
            add_word("; ", &free_text);
            add_fitting(item->issue.message, &free_text);
        }
    }
    ret->summary = buf_span(&summary);
    ret->free_text = buf_span(&free_text);
    return true;
}

/* -- lists that lack their codes --------------------------------------------------------------- */

static uint64_t hash_path(struct span path) {
    uint64_t hash = 0;
    for (size_t start = 0, end; start < path.n; start = end + 1) {
        size_t digits = 0;
        for (end = start; end < path.n && (is_word(path.p[end]) || path.p[end] == '-'); end++)
            digits += is_digit(path.p[end]);
        if (end > start && !is_digit(path.p[start]) && digits <= 1)
            hash = hash64(span_of(path.p + start, end - start), hash);
    }
    return hash;
}

uint64_t validation_hash_field(struct span message) {
    const struct span list = text_after(message, " validation error");
    const struct span tuple = text_after(list, "'loc': ("),
                      array = text_after(message, "\"path\": [");
    if (tuple.n > 0)
        return hash_path(text_before(tuple, ")"));
    if (array.n > 0)
        return hash_path(text_before(array, "]"));
    /* pydantic prints the path on a line of its own, and indents the description. */
    const struct span lines = text_after(list, "\n");
    const bool is_path = span_starts_with(text_after(lines, "\n"), "  ") && lines.p[0] != ' ';
    return is_path ? hash_path(text_before(lines, "\n")) : 0;
}
