#include "model/filter/filter.h"

#include "base/glob.h"
#include "model/filter/filter_internal.h"
#include "model/metadata/death_attributes.h"

#include <assert.h>
#include <stdlib.h>

/* -- the table of words ---------------------------------------------------------------------- */

static const struct {
    const char *name;
    enum filter_kind kind;
    bool is_of_letters, is_of_groups, is_of_waiting;
} words[WORD_COUNT_ALL] = {
    [WORD_QUEUE] = {"queue", KIND_TEXT, true, true, true},
    [WORD_REASON] = {"reason", KIND_TEXT, true, true, false},
    [WORD_ERROR] = {"error", KIND_TEXT, true, true, true},
    [WORD_GROUP] = {"group", KIND_TEXT, true, true, true},
    [WORD_AGE] = {"age", KIND_DURATION, true, false, true},
    [WORD_DIED] = {"died", KIND_TIME, true, false, false},
    [WORD_REDRIVES] = {"redrives", KIND_NUMBER, true, false, true},
    [WORD_VERSION] = {"version", KIND_TEXT, true, true, true},
    [WORD_DELIVERIES] = {"deliveries", KIND_NUMBER, true, false, true},
    [WORD_ID] = {"id", KIND_NUMBER, true, false, true},
    [WORD_PRIORITY] = {"priority", KIND_NUMBER, true, false, true},
    [WORD_SIZE] = {"size", KIND_NUMBER, true, false, true},
    [WORD_EXPIRES] = {"expires", KIND_DURATION, true, false, false},
    [WORD_FIRST] = {"first", KIND_TIME, true, false, true},
    [WORD_JOB] = {"job", KIND_NUMBER, true, false, false},
    [WORD_EDITED] = {"edited", KIND_YES_NO, true, false, false},
    [WORD_ENQUEUED] = {"enqueued", KIND_TIME, true, false, true},
    [WORD_MESSAGE] = {"message", KIND_TEXT, true, true, true},
    [WORD_KEY] = {"key", KIND_TEXT, true, false, true},
    [WORD_WORKER] = {"worker", KIND_TEXT, true, false, true},
    [WORD_TRACE] = {"trace", KIND_TEXT, true, false, true},
    [WORD_PUBLISH_ID] = {"publish_id", KIND_NUMBER, true, false, true},
    [WORD_MESSAGE_ID] = {"message_id", KIND_TEXT, true, false, true},
    [WORD_CORRELATION_ID] = {"correlation_id", KIND_TEXT, true, false, true},
    [WORD_CONTENT_TYPE] = {"content_type", KIND_TEXT, true, false, true},
    [WORD_TEXT] = {"text", KIND_TEXT, true, false, true},
    [WORD_TOPIC] = {"topic", KIND_TEXT, true, false, true},
    [WORD_PARTITION] = {"partition", KIND_NUMBER, true, false, true},
    [WORD_OFFSET] = {"offset", KIND_NUMBER, true, false, true},
    [WORD_CONSUMER] = {"consumer", KIND_TEXT, true, false, true},
    [WORD_DUPLICATE] = {"possible_duplicate", KIND_YES_NO, true, false, false},
    [WORD_TIMESTAMP] = {"timestamp", KIND_TIME, true, false, false},
    [WORD_ROOT_CLASS] = {"root_class", KIND_TEXT, true, false, false},
    [WORD_HEADER] = {"header", KIND_JSON, true, false, true},
    [WORD_PAYLOAD] = {"payload", KIND_JSON, true, false, true},
    [WORD_STATE] = {"state", KIND_TEXT, false, true, false},
    [WORD_OWNER] = {"owner", KIND_TEXT, false, true, false},
    [WORD_COUNT] = {"count", KIND_NUMBER, false, true, false},
    [WORD_SEEN] = {"seen", KIND_TIME, false, true, false},
};

const char *filter_word_name(enum filter_word w) {
    assert((unsigned)w < WORD_COUNT_ALL);
    return words[w].name;
}

enum filter_kind filter_word_kind(enum filter_word w) {
    assert((unsigned)w < WORD_COUNT_ALL);
    return words[w].kind;
}

bool filter_word_allowed(enum filter_word w, enum filter_scope scope) {
    assert((unsigned)w < WORD_COUNT_ALL);
    return scope == FILTER_LETTERS  ? words[w].is_of_letters
           : scope == FILTER_GROUPS ? words[w].is_of_groups
                                    : words[w].is_of_waiting;
}

/* -- the tree -------------------------------------------------------------------------------- */

void filter_free(struct filter *f) {
    for (size_t i = 0; f != NULL && i < f->terms_n; i++)
        free(f->terms[i].path);
    if (f != NULL)
        buf_release(&f->needles);
    free(f);
}

static enum verdict verdict_not(enum verdict v) {
    return v == VERDICT_MAYBE ? v : v == VERDICT_YES ? VERDICT_NO : VERDICT_YES;
}

static enum verdict eval(const struct filter_node *node, filter_ask *ask, void *ctx) {
    enum verdict verdict;
    if (node->kind == NODE_TERM) {
        verdict = ask(ctx, node->term);
    } else {
        enum verdict decides = node->kind == NODE_AND ? VERDICT_NO : VERDICT_YES;
        verdict = verdict_not(decides);
        for (const struct filter_node *child = node->first; child != NULL; child = child->next) {
            enum verdict v = eval(child, ask, ctx);
            if (v == decides) {
                verdict = v;
                break;
            }
            if (v == VERDICT_MAYBE)
                verdict = v;
        }
    }
    return node->is_negated ? verdict_not(verdict) : verdict;
}

enum verdict filter_eval(const struct filter *f, filter_ask *ask, void *ctx) {
    return eval(f->root, ask, ctx);
}

struct range {
    int64_t low, high;
};

static const struct range range_all = {INT64_MIN, INT64_MAX}, range_none = {INT64_MAX, INT64_MIN};

static struct range range_both(struct range a, struct range b) {
    return (struct range){a.low > b.low ? a.low : b.low, a.high < b.high ? a.high : b.high};
}

static struct range range_either(struct range a, struct range b) {
    if (a.low > a.high)
        return b;
    if (b.low > b.high)
        return a;
    return (struct range){a.low < b.low ? a.low : b.low, a.high > b.high ? a.high : b.high};
}

static struct range died_range(const struct filter_node *node) {
    if (node->is_negated)
        return range_all;
    if (node->kind == NODE_TERM) {
        const struct filter_term *t = node->term;
        bool is_bound = t->word == WORD_AGE || t->word == WORD_DIED;
        return is_bound ? (struct range){t->low, t->high} : range_all;
    }
    struct range range = node->kind == NODE_AND ? range_all : range_none;
    for (const struct filter_node *child = node->first; child != NULL; child = child->next) {
        struct range r = died_range(child);
        range = node->kind == NODE_AND ? range_both(range, r) : range_either(range, r);
    }
    return range;
}

void filter_died_range(const struct filter *f, int64_t *ret_low, int64_t *ret_high) {
    struct range range = died_range(f->root);
    *ret_low = range.low;
    *ret_high = range.high;
}

/* Appends them to ret_ids, in any order. */
static size_t ids_of(const struct filter_node *node, uint64_t *ret_ids, size_t most) {
    size_t n = 0;
    if (node->is_negated)
        return FILTER_ANY_IDS;
    if (node->kind == NODE_TERM) {
        const struct filter_term *t = node->term;
        if (t->word != WORD_ID || t->low < 0 || t->high - t->low >= (int64_t)most)
            return FILTER_ANY_IDS;
        for (int64_t id = t->low; id <= t->high; id++)
            ret_ids[n++] = (uint64_t)id;
        return n;
    }
    bool is_and = node->kind == NODE_AND;
    for (const struct filter_node *child = node->first; child != NULL; child = child->next) {
        size_t more = ids_of(child, ret_ids + n, most - n);
        if (is_and && more != FILTER_ANY_IDS)
            return more; /* the others can only leave some out */
        if (!is_and && more == FILTER_ANY_IDS)
            return more;
        n += is_and ? 0 : more;
    }
    return is_and ? FILTER_ANY_IDS : n;
}

static int compare_ids(const void *a, const void *b) {
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

size_t filter_ids(const struct filter *f, uint64_t *ret_ids, size_t most) {
    size_t n = ids_of(f->root, ret_ids, most), kept = 0;
    if (n == FILTER_ANY_IDS)
        return n;
    qsort(ret_ids, n, sizeof *ret_ids, compare_ids);
    for (size_t i = 0; i < n; i++)
        if (kept == 0 || ret_ids[kept - 1] != ret_ids[i])
            ret_ids[kept++] = ret_ids[i];
    return kept;
}

size_t filter_term_index(const struct filter *f, const struct filter_term *t) {
    return (size_t)(t - f->terms);
}

bool filter_has(const struct filter *f, enum filter_word word) {
    for (size_t i = 0; i < f->terms_n; i++) {
        if (f->terms[i].word == word)
            return true;
    }
    return false;
}

bool filter_has_death_id(const struct filter *f) {
    for (size_t i = 0; i < f->terms_n; i++) {
        if (f->terms[i].word == WORD_MESSAGE_ID && death_message_id_parse(f->terms[i].pattern) != 0)
            return true;
    }
    return false;
}

/* -- answers --------------------------------------------------------------------------------- */

bool term_matches_text(const struct filter_term *t, struct span text) {
    return !t->is_numeric && glob_match_marked(t->pattern, t->wild, text);
}

bool term_matches_number(const struct filter_term *t, int64_t number) {
    return t->low <= number && number <= t->high;
}

static bool matches_real(const struct filter_term *t, double v) {
    return (t->low_open ? v > t->low_real : v >= t->low_real) &&
           (t->high_open ? v < t->high_real : v <= t->high_real);
}

static bool is_digits(struct span text) {
    for (size_t i = text.n > 0 && text.p[0] == '-'; i < text.n; i++)
        if (text.p[i] < '0' || text.p[i] > '9')
            return false;
    return true;
}

/* Whole numbers of more than 64 bits are equal when all their digits are. */
static bool matches_number(const struct filter_term *t, const struct json *value) {
    struct span written = json_real_text(value);
    if (!t->is_numeric && is_digits(written) && (t->has_wildcard || is_digits(t->pattern)))
        return !t->is_quoted && term_matches_text(t, written);
    return matches_real(t, json_number(value));
}

/* A number, true, false or null as JSON writes it. */
static bool matches_written(const struct filter_term *t, const struct json *value) {
    enum { WRITTEN_MAX = 64 };
    if (t->is_numeric || t->is_quoted)
        return false;
    struct buf text;
    buf_init(&text, WRITTEN_MAX);
    json_dump(value, &text);
    bool matches = term_matches_text(t, buf_span(&text));
    buf_release(&text);
    return matches;
}

/* Kafka, Pub/Sub and SQS carry the numbers in their headers as text. */
static bool matches_numeric_text(const struct filter_term *t, struct span text) {
    enum { NUMBER_BYTES_MAX = 64 };
    struct json *v = text.n <= NUMBER_BYTES_MAX ? json_parse(text, &(struct json_error){0}) : NULL;
    bool matches = (json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL)) && term_matches_json(t, v);
    json_free(v);
    return matches;
}

static bool matches_any(const struct filter_term *t, const struct json *array) {
    for (size_t i = 0, n = json_count(array); i < n; i++) {
        if (term_matches_json(t, json_at(array, i)))
            return true;
    }
    return false;
}

bool term_matches_json(const struct filter_term *t, const struct json *value) {
    if (value == NULL)
        return false;
    switch (json_kind_of(value)) {
    case JSON_NULL:
    case JSON_BOOL:
        return matches_written(t, value);
    case JSON_INTEGER:
        return term_matches_number(t, json_integer(value)) ||
               (t->has_wildcard && matches_written(t, value));
    case JSON_REAL:
        return matches_number(t, value) || (t->has_wildcard && matches_written(t, value));
    case JSON_STRING:
        return t->is_numeric && t->word == WORD_HEADER ? matches_numeric_text(t, json_string(value))
                                                       : term_matches_text(t, json_string(value));
    case JSON_ARRAY:
        return matches_any(t, value);
    case JSON_OBJECT:
        break;
    }
    return false;
}

bool filter_selects_by_cause(const struct filter *f) {
    static const enum filter_word cause_words[] = {WORD_GROUP,      WORD_ERROR,   WORD_MESSAGE,
                                                   WORD_ROOT_CLASS, WORD_VERSION, WORD_WORKER,
                                                   WORD_TEXT};
    for (size_t i = 0; f != NULL && i < sizeof cause_words / sizeof *cause_words; i++)
        if (filter_has(f, cause_words[i]))
            return true;
    return false;
}
