#include "model/content/mask.h"

#include "base/base64.h"
#include "base/encoding.h"
#include "base/mem.h"
#include "model/content/path.h"

#include <ctype.h>
#include <stdlib.h>

enum { DEPTH_MAX = 32 }; /* deeper values on a masked path are hidden whole */

/* -- the policy member ----------------------------------------------------------------------- */

static bool is_path(struct span entry) {
    return !span_equal_str(entry, MASK_ERROR) && !span_equal_str(entry, MASK_RESULT);
}

void mask_check(const struct json *mask, struct field_errors *errors) {
    if (!json_is(mask, JSON_ARRAY) || json_count(mask) > MASK_PATHS_MAX) {
        field_error_add(errors, "", "mask", "wrong_type", "must be an array of at most %d paths",
                        MASK_PATHS_MAX);
        return;
    }
    for (size_t i = 0; i < json_count(mask); i++) {
        const struct json *entry = json_at(mask, i);
        const char *error = NULL;
        if (!json_is(entry, JSON_STRING) || json_string(entry).n > MASK_PATH_BYTES)
            field_error_add(errors, "", "mask", "out_of_range",
                            "entry %zu must be a path of at most %d bytes", i, MASK_PATH_BYTES);
        else if (is_path(json_string(entry)) &&
                 (error = path_check_mask(json_string(entry))) != NULL)
            field_error_add(errors, "", "mask", "out_of_range", "entry %zu: %s", i, error);
    }
}

static bool has_entry(const struct json *mask, struct span entry) {
    for (size_t i = 0; i < json_count(mask); i++)
        if (span_equal(json_string(json_at(mask, i)), entry))
            return true;
    return false;
}

bool mask_includes(const struct json *mask, const struct json *other) {
    for (size_t i = 0; i < json_count(other); i++)
        if (!has_entry(mask, json_string(json_at(other, i))))
            return false;
    return true;
}

static bool covers(const struct json *mask, struct span entry) {
    return has_entry(mask, entry) ||
           (is_path(entry) &&
            has_entry(mask, span_str(entry.p[0] == 'h' ? "header.*" : "payload")));
}

bool mask_merge(const struct json *mask, const struct json *other, struct buf *out) {
    size_t count = json_count(mask);
    for (size_t i = 0; i < json_count(other); i++)
        count += !covers(mask, json_string(json_at(other, i)));
    if (count == json_count(mask))
        return false;
    if (count > MASK_PATHS_MAX) {
        static const char *const words[] = {MASK_ERROR, MASK_RESULT};
        buf_add_str(out, "[\"payload\",\"header.*\"");
        for (size_t i = 0; i < sizeof words / sizeof *words; i++)
            if (has_entry(mask, span_str(words[i])) || has_entry(other, span_str(words[i])))
                buf_printf(out, ",\"%s\"", words[i]);
        buf_add_byte(out, ']');
        return true;
    }
    struct json_writer w;
    json_writer_init(&w, out);
    json_begin(&w, '[');
    for (size_t i = 0; i < json_count(mask); i++)
        json_put_string(&w, json_string(json_at(mask, i)));
    for (size_t i = 0; i < json_count(other); i++)
        if (!covers(mask, json_string(json_at(other, i))))
            json_put_string(&w, json_string(json_at(other, i)));
    json_end(&w, ']');
    return true;
}

/* -- compiled masks -------------------------------------------------------------------------- */

static void paths_add(struct mask_paths *paths, struct path *p) {
    paths->items = mem_grow(paths->items, (paths->count + 1) * sizeof(struct path *));
    paths->items[paths->count++] = p;
}

static void paths_release(struct mask_paths *paths) {
    for (size_t i = 0; i < paths->count; i++)
        free(paths->items[i]);
    free(paths->items);
}

void mask_add_entry(struct mask *m, struct span entry) {
    if (!is_path(entry)) {
        m->hides_errors |= span_equal_str(entry, MASK_ERROR);
        m->hides_results |= span_equal_str(entry, MASK_RESULT);
        return;
    }
    const char *error;
    struct path *p = path_parse(entry, &error);
    if (p == NULL) /* fail closed */
        p = path_parse(span_str("payload"), &error);
    struct mask_paths *paths = p->root == PATH_HEADER ? &m->headers : &m->payload;
    paths_add(paths, p);
    struct path *trimmed = path_trim(p); /* a stray space must not reveal the value */
    if (trimmed != NULL)
        paths_add(paths, trimmed);
}

void mask_add(struct mask *m, const struct json *entries) {
    for (size_t i = 0; i < json_count(entries); i++)
        mask_add_entry(m, json_string(json_at(entries, i)));
}

void mask_add_error_header(struct mask *m, struct span name) {
    const char *error;
    struct buf text = {.max = SIZE_MAX};
    buf_add_str(&text, "header.");
    buf_add_span(&text, name);
    struct path *p = path_parse(buf_span(&text), &error);
    paths_add(&m->error_headers, p != NULL ? p : path_parse(span_str("header.*"), &error));
    buf_release(&text);
}

void mask_release(struct mask *m) {
    paths_release(&m->payload);
    paths_release(&m->headers);
    paths_release(&m->error_headers);
    *m = (struct mask){0};
}

/* -- hidden values --------------------------------------------------------------------------- */

/* A UUID is also quoted without its dashes, and stored as 16 bytes. */
static void note_uuid(struct redactor *hidden, struct span text) {
    uint8_t bytes[16];
    if (text.n != 36 || text.p[8] != '-')
        return;
    for (size_t i = 0, at = 0; i < sizeof bytes; i++, at += 2) {
        at += at == 8 || at == 13 || at == 18 || at == 23;
        if (!isxdigit(text.p[at]) || !isxdigit(text.p[at + 1]))
            return;
        const char digits[] = {(char)text.p[at], (char)text.p[at + 1], '\0'};
        bytes[i] = (uint8_t)strtoul(digits, NULL, 16);
    }
    redactor_add(hidden, span_of(bytes, sizeof bytes));
}

/* Applications trim a value, remove the spaces of an account number, and cut a token from its scheme. */
static void note_respellings(struct redactor *hidden, struct span text) {
    enum { TOKEN_BYTES_MIN = 16 };
    if (memchr(text.p, ' ', text.n) == NULL)
        return;
    struct buf joined = {.max = SIZE_MAX};
    for (size_t at = 0, n; at < text.n; at += n + 1) {
        const uint8_t *space = memchr(text.p + at, ' ', text.n - at);
        n = space != NULL ? (size_t)(space - text.p) - at : text.n - at;
        buf_add(&joined, text.p + at, n);
        if (n >= TOKEN_BYTES_MIN)
            redactor_add(hidden, span_of(text.p + at, n));
    }
    redactor_add(hidden, buf_span(&joined));
    if (encoding_trim(text).n < text.n)
        redactor_add(hidden, encoding_trim(text));
    buf_release(&joined);
}

/* Stack traces indent the lines of a value, and an error message may be only one of them. */
static void note_lines(struct redactor *hidden, struct span text) {
    for (size_t at = 0, n; at < text.n; at += n + 1) {
        const uint8_t *end = memchr(text.p + at, '\n', text.n - at);
        n = end != NULL ? (size_t)(end - text.p) - at : text.n - at;
        if (n < text.n)
            redactor_add(hidden, encoding_trim(span_of(text.p + at, n)));
    }
}

/* SQL and CSV escape a quotation mark by doubling it. */
static void note_doubled(struct redactor *hidden, struct span text, uint8_t quote) {
    if (text.n < REDACT_BYTES_MIN || memchr(text.p, quote, text.n) == NULL)
        return;
    struct buf doubled = {.max = SIZE_MAX};
    for (size_t i = 0; i < text.n; i++) {
        buf_add_byte(&doubled, text.p[i]);
        if (text.p[i] == quote)
            buf_add_byte(&doubled, quote);
    }
    redactor_add(hidden, buf_span(&doubled));
    buf_release(&doubled);
}

/* Compressed data is left alone: each string could expand to the limit. */
static void note_embedded(struct redactor *hidden, struct span text) {
    struct buf decoded = {.max = SIZE_MAX};
    if (text.n > 0 && text.p[0] != '{' && base64_decode_lines(text, &decoded) == OK)
        text = buf_span(&decoded);
    if (span_is_utf8(buf_span(&decoded))) /* Avro's bytes are shown as base64 */
        redactor_add(hidden, buf_span(&decoded));
    struct json *embedded = json_parse_container(text);
    if (embedded != NULL)
        mask_note_value(hidden, embedded);
    json_free(embedded);
    buf_release(&decoded);
}

void mask_note_value(struct redactor *hidden, const struct json *v) {
    for (size_t i = 0; i < json_count(v); i++)
        mask_note_value(hidden, json_item(v, i));
    struct buf bytes = {.max = SIZE_MAX};
    const struct json *binary = json_is(v, JSON_OBJECT) ? json_get(v, "base64") : NULL;
    if (json_is(v, JSON_STRING)) {
        redactor_add(hidden, json_string(v));
        note_uuid(hidden, json_string(v));
        note_respellings(hidden, json_string(v));
        note_lines(hidden, json_string(v));
        note_doubled(hidden, json_string(v), '\'');
        note_doubled(hidden, json_string(v), '"');
        note_embedded(hidden, json_string(v));
    } else if (json_is(v, JSON_INTEGER) || json_is(v, JSON_REAL)) {
        json_dump_exact(v, &bytes);
    } else if (json_is(binary, JSON_STRING) && base64_decode(json_string(binary), &bytes) != OK) {
        buf_clear(&bytes);
    }
    redactor_add(hidden, buf_span(&bytes));
    buf_release(&bytes);
}

/* The length of the quoted string at the start of a text, or 0. */
static size_t quoted_bytes(struct span text) {
    for (size_t i = 1; text.p[0] == '"' && i < text.n; i += text.p[i] == '\\' ? 2 : 1)
        if (text.p[i] == '"')
            return i + 1;
    return 0;
}

static bool is_word_byte(uint8_t c) {
    return isalnum(c) || c >= 0x80;
}

/* An application quotes the fields of a form decoded. */
void mask_note_form(struct redactor *hidden, struct span text) {
    struct buf value = {.max = SIZE_MAX};
    bool is_value = false;
    for (size_t i = 0; i <= text.n; i++) {
        if (i == text.n || text.p[i] == '&') {
            redactor_add(hidden, buf_span(&value));
            buf_clear(&value);
            is_value = false;
        } else if (!is_value) {
            is_value = text.p[i] == '=';
        } else if (text.p[i] == '%' && i + 2 < text.n && isxdigit(text.p[i + 1]) &&
                   isxdigit(text.p[i + 2])) {
            const char digits[] = {(char)text.p[i + 1], (char)text.p[i + 2], '\0'};
            buf_add_byte(&value, (uint8_t)strtoul(digits, NULL, 16));
            i += 2;
        } else {
            buf_add_byte(&value, text.p[i] == '+' ? ' ' : text.p[i]);
        }
    }
    buf_release(&value);
}

/* The values of a text that is not JSON are its words. It may be truncated JSON, so strings count too, but not their names. */
static void note_words(struct redactor *hidden, struct span text) {
    redactor_add(hidden, text);
    mask_note_form(hidden, text);
    bool has_strings = true;
    for (size_t at = 0, n; at<text.n; at += n> 0 ? n : 1) {
        n = has_strings ? quoted_bytes(span_of(text.p + at, text.n - at)) : 0;
        if (n > 0 && at + n < text.n && text.p[at + n] == ':')
            continue;
        struct json *string =
            n > 0 ? json_parse_foreign(span_of(text.p + at, n), &(struct json_error){0}) : NULL;
        if (string != NULL) {
            mask_note_value(hidden, string);
            json_free(string);
            continue;
        }
        for (n = 0; at + n < text.n && is_word_byte(text.p[at + n]);)
            n++;
        has_strings &= text.p[at] != '"'; /* else each further quote would be scanned to the end */
        redactor_add(hidden, span_of(text.p + at, n));
    }
}

/* -- one JSON document ----------------------------------------------------------------------- */

struct masking {
    const struct mask_paths *paths;
    const struct json *root;
    struct path_state *states; /* one row of paths->count for each depth */
    const char *carrier;       /* a member of the root that is hidden, or NULL */
    const struct json *opened; /* the string that was masked as the next layer, or NULL */
    bool hides_summaries;
    bool is_numbered, is_celery;
    struct buf *out;
    struct redactor *hidden;
};

static struct path_state *states_at(const struct masking *k, unsigned depth) {
    return k->states + depth * k->paths->count;
}

static void state_join(struct path_state *to, struct path_state from) {
    to->open |= from.open;
    to->is_match |= from.is_match;
}

static struct path_state *states_begin(const struct mask_paths *paths) {
    struct path_state *states = mem_alloc(paths->count * sizeof *states + 1);
    for (size_t i = 0; i < paths->count; i++)
        states[i] = path_begin(paths->items[i]);
    return states;
}

/* Sets the states of the next depth for item i. True if the item is hidden whatever they are. */
static bool enter_item(const struct masking *k, const struct json *container, size_t i,
                       unsigned depth) {
    const struct span name =
        json_is(container, JSON_OBJECT) ? json_name_at(container, i) : (struct span){0};
    /* The options of a Celery task hold the arguments of the tasks that follow it. The member `task`
     * does not decide, because an edit can remove it. */
    const bool is_args = span_equal_str(name, "args");
    const bool is_signature = k->is_celery && (is_args || span_equal_str(name, "kwargs"));
    for (size_t p = 0; p < k->paths->count; p++) {
        const struct path *path = k->paths->items[p];
        struct path_state *next = &states_at(k, depth + 1)[p];
        *next = path_enter(path, states_at(k, depth)[p], container, i, PATH_ANY_INDEX);
        next->is_match |= k->is_numbered && next->open != 0;
        if (is_signature)
            state_join(next,
                       path_enter(path, k->states[p], k->root, is_args ? 0 : 1, PATH_ANY_INDEX));
    }
    return (depth == 0 && k->carrier != NULL && span_equal_str(name, k->carrier)) ||
           (k->hides_summaries && mask_is_summary(name));
}

static struct path_state states_sum(const struct path_state *states, size_t count) {
    struct path_state sum = {0};
    for (size_t i = 0; i < count; i++)
        state_join(&sum, states[i]);
    return sum;
}

bool mask_may_embed_object(const struct json *v) {
    struct span text = json_is(v, JSON_STRING) ? json_string(v) : (struct span){0};
    return text.n > 0 && (memchr(text.p, '{', text.n) != NULL || content_is_encoded_document(text));
}

/* True if the text has `name=` or `name>`, as a form or XML does. */
static bool has_field(struct span text, struct span name) {
    for (size_t i = name.n; i < text.n; i++)
        if ((text.p[i] == '=' || text.p[i] == '>') &&
            (i == name.n || !is_word_byte(text.p[i - name.n - 1])) &&
            span_equal(span_of(text.p + i - name.n, name.n), name))
            return true;
    return false;
}

/* True for a string that has the last name of an open path as a field of a form or of XML. */
static bool embeds_field(const struct masking *k, const struct json *v, unsigned depth) {
    for (size_t p = 0; json_is(v, JSON_STRING) && p < k->paths->count; p++) {
        const struct path *path = k->paths->items[p];
        if (states_at(k, depth)[p].open != 0 &&
            has_field(json_string(v), path->steps[path->count - 1].name))
            return true;
    }
    return false;
}

static void write_placeholder(struct buf *out) {
    buf_add_str(out, "\"" MASK_PLACEHOLDER "\"");
}

/* True if it hid anything. */
static bool write_masked(const struct masking *k, const struct json *v, unsigned depth) {
    const struct path_state sum = states_sum(states_at(k, depth), k->paths->count);
    if (sum.is_match ||
        (sum.open != 0 && (depth == DEPTH_MAX || (v != k->opened && mask_may_embed_object(v))))) {
        mask_note_value(k->hidden, v);
        write_placeholder(k->out);
        return true;
    }
    if (v != k->opened && embeds_field(k, v, depth)) {
        note_words(k->hidden, json_string(v));
        write_placeholder(k->out);
        return true;
    }
    const bool is_searched = sum.open != 0 || depth == 0 || k->is_celery || k->hides_summaries;
    if (!is_searched || depth == DEPTH_MAX || json_count(v) == 0) {
        json_dump_exact(v, k->out);
        return false;
    }
    const bool is_object = json_is(v, JSON_OBJECT);
    bool is_masked = false;
    for (size_t i = 0; i < json_count(v); i++) {
        buf_add_byte(k->out, i > 0 ? ',' : is_object ? '{' : '[');
        if (is_object) {
            struct json_writer w;
            json_writer_init(&w, k->out);
            json_put_string(&w, json_name_at(v, i));
            buf_add_byte(k->out, ':');
        }
        const bool is_hidden = enter_item(k, v, i, depth);
        if (is_hidden)
            write_placeholder(k->out);
        is_masked |= is_hidden || write_masked(k, json_item(v, i), depth + 1);
    }
    buf_add_byte(k->out, is_object ? '}' : ']');
    return is_masked;
}

static bool mask_document(struct masking *k, const struct path_state *start) {
    const size_t row_bytes = k->paths->count * sizeof *start;
    k->states = memcpy(mem_grow(NULL, (DEPTH_MAX + 1) * row_bytes + 1), start, row_bytes);
    k->is_celery = path_is_celery_body(k->root);
    bool is_masked = write_masked(k, k->root, 0);
    free(k->states);
    return is_masked;
}

bool mask_headers(const struct mask *m, struct span headers, bool hides_summaries, struct buf *out,
                  struct redactor *hidden) {
    if (headers.n == 0 || (m->headers.count == 0 && !hides_summaries))
        return false;
    struct json *root = json_parse_container(headers);
    if (root == NULL) {
        buf_add_str(out, "{\"*\":\"" MASK_PLACEHOLDER "\"}");
        return true;
    }
    struct path_state *start = states_begin(&m->headers);
    struct masking k = {.paths = &m->headers,
                        .root = root,
                        .hides_summaries = hides_summaries,
                        .out = out,
                        .hidden = hidden};
    bool is_masked = mask_document(&k, start);
    free(start);
    json_free(root);
    return is_masked;
}

/* -- layers ---------------------------------------------------------------------------------- */

/* Hides layer i whole, and removes the layers within it. */
static void hide_layer(struct layers *c, size_t i, struct redactor *hidden) {
    const struct layer *last = content_last(c);
    if (last->root != NULL)
        mask_note_value(hidden, last->root);
    else if (last->text.n <= MASK_PAYLOAD_BYTES && last->text.p != NULL)
        note_words(hidden, last->text);
    for (size_t k = i; k + 1 < c->count; k++) /* a redactor does not decompress */
        if (c->layers[k].root == NULL)
            redactor_add(hidden, c->layers[k].text);
    content_truncate(c, i + 1);
    layer_replace(&c->layers[i], span_str(MASK_PLACEHOLDER));
}

/* Within a wrapper, a path begins anew, and also continues if it leads through the wrapper's member. */
static struct path_state *states_within(const struct mask_paths *paths, const struct layer *l,
                                        const struct path_state *outer) {
    struct path_state *inner = states_begin(paths);
    const char *member = wrapper_member(l->wrapper);
    for (size_t p = 0; member == NULL && p < paths->count; p++)
        inner[p] = outer[p];
    for (size_t i = 0; member != NULL && i < json_count(l->root); i++)
        if (span_equal_str(json_name_at(l->root, i), member))
            for (size_t p = 0; p < paths->count; p++)
                state_join(&inner[p],
                           path_enter(paths->items[p], outer[p], l->root, i, PATH_ANY_INDEX));
    return inner;
}

static bool mask_layer(const struct mask_paths *paths, struct layers *c, size_t i,
                       const struct path_state *start, bool is_numbered, struct redactor *hidden) {
    struct layer *l = &c->layers[i];
    if (l->text.n == 0)
        return false;
    if (states_sum(start, paths->count).is_match || l->text.n > MASK_PAYLOAD_BYTES ||
        (l->root == NULL && l->wrapper == WRAPPER_NONE)) {
        hide_layer(c, i, hidden);
        return true;
    }
    bool is_inner_masked = false;
    if (l->wrapper != WRAPPER_NONE) {
        struct path_state *inner = states_within(paths, l, start);
        is_inner_masked = mask_layer(paths, c, i + 1, inner, false, hidden);
        free(inner);
    }
    if (l->root == NULL) {
        if (is_inner_masked) {
            redactor_add(hidden, l->text);
            layer_replace(l, span_str(MASK_PLACEHOLDER));
        }
        return is_inner_masked;
    }
    struct buf out = {.max = SIZE_MAX};
    struct masking k = {
        .paths = paths,
        .root = l->root,
        .carrier = is_inner_masked ? wrapper_member(l->wrapper) : NULL,
        .opened = l->wrapper != WRAPPER_NONE ? json_get(l->root, wrapper_member(l->wrapper)) : NULL,
        .hides_summaries = is_inner_masked,
        .is_numbered = is_numbered,
        .out = &out,
        .hidden = hidden};
    bool is_masked = mask_document(&k, start);
    if (is_masked)
        layer_replace(l, buf_span(&out));
    buf_release(&out);
    return is_masked;
}

static bool is_field_number(struct span name) {
    for (size_t i = 0; i < name.n; i++)
        if (name.p[i] < '0' || name.p[i] > '9')
            return span_equal_str(name, "*");
    return true;
}

bool mask_content(const struct mask *m, struct layers *c, bool is_numbered,
                  struct redactor *hidden) {
    if (m->payload.count == 0)
        return false;
    struct path_state *start = states_begin(&m->payload);
    for (size_t i = 0; is_numbered && i < m->payload.count; i++)
        start[i].is_match =
            start[i].is_match || !is_field_number(m->payload.items[i]->steps[0].name);
    bool is_masked = mask_layer(&m->payload, c, 0, start, is_numbered, hidden);
    free(start);
    return is_masked;
}

bool mask_has_placeholder(struct span text) {
    return text.n > 0 && memmem(text.p, text.n, MASK_PLACEHOLDER, strlen(MASK_PLACEHOLDER)) != NULL;
}

bool mask_is_placeholder(const struct json *value) {
    return json_is(value, JSON_STRING) && span_equal_str(json_string(value), MASK_PLACEHOLDER);
}

bool mask_is_summary(struct span name) {
    return span_equal_str(name, "argsrepr") || span_equal_str(name, "kwargsrepr");
}
