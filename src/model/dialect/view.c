/* Finds a letter's dialect, and the values at its locations. */
#include "base/base64.h"
#include "base/be.h"
#include "base/encoding.h"
#include "base/json_edit.h"
#include "base/number.h"
#include "model/dialect/table.h"
#include "model/dialect/text.h"
#include "model/metadata/header_table.h"

/* How well a dialect matches. On Kafka, a mark's position in the headers is added. */
enum { RANK_NONE, RANK_SIGN, RANK_MARK };

bool dialect_list_next(struct span *list, char separator, struct span *ret_item) {
    if (list->n == 0)
        return false;
    const uint8_t *end = memchr(list->p, separator, list->n);
    size_t n = end != NULL ? (size_t)(end - list->p) : list->n;
    *ret_item = separator == ',' ? encoding_trim(span_of(list->p, n)) : span_of(list->p, n);
    *list = text_skip(*list, n + (end != NULL));
    return true;
}

bool dialect_names_match(const char *names, struct span name) {
    for (struct span list = span_str(names), item; dialect_list_next(&list, '|', &item);)
        if (item.p[item.n - 1] == '*' ? text_starts_with(name, span_of(item.p, item.n - 1))
                                      : span_equal(name, item))
            return true;
    return false;
}

/* -- memory ---------------------------------------------------------------------------------- */

struct span dialect_keep(struct dialect_view *view, struct span bytes) {
    return bytes.n > 0 ? span_of(arena_copy(&view->memory, bytes.p, bytes.n), bytes.n)
                       : span_str("");
}

struct span dialect_take(struct dialect_view *view, struct buf *bytes) {
    const struct span kept = dialect_keep(view, buf_span(bytes));
    buf_release(bytes);
    return kept;
}

/* -- the body -------------------------------------------------------------------------------- */

const struct json *dialect_body(struct dialect_view *view) {
    struct json_error error;
    if (!view->is_body_parsed && view->body_text.n > 0)
        view->body = json_parse_foreign(view->body_text, &error);
    view->is_body_parsed = true;
    return view->body;
}

const struct json *dialect_own_body(struct dialect_view *view) {
    const struct dialect *d = view->dialect;
    return d != NULL && d->body_text != NULL && text_contains(view->body_text, d->body_text)
               ? dialect_body(view)
               : NULL;
}

struct span dialect_decode_json(struct dialect_view *view, struct span value) {
    struct buf text = {.max = SIZE_MAX};
    if (text_starts_with(value, span_str(JSON_IN_BASE64)) &&
        base64_decode_lines(value, &text) == OK)
        return dialect_take(view, &text);
    buf_release(&text);
    return value;
}

static struct span dialect_header_list(struct dialect_view *view, const struct json *object) {
    if (!json_is(object, JSON_OBJECT))
        return (struct span){0};
    struct buf table = {.max = SIZE_MAX};
    table_wire_from_json(object, &table);
    return text_skip(dialect_take(view, &table), 4);
}

static struct dialect_headers decode_headers(struct dialect_view *view, struct span list) {
    struct dialect_headers headers = {.count = headers_count(list)};
    if (headers.count == 0)
        return headers;
    struct typed_header *items = arena_alloc(&view->memory, headers.count * sizeof *items);
    for (size_t i = 0; i < headers.count; i++)
        (void)typed_header_next(&list, &items[i]);
    headers.items = items;
    return headers;
}

/* -- values ---------------------------------------------------------------------------------- */

/* An array is taken for the lines of a stack trace. */
static struct value json_value(struct dialect_view *view, const struct json *v) {
    if (v == NULL || json_is(v, JSON_NULL))
        return (struct value){.type = VALUE_NULL};
    if (json_is(v, JSON_STRING))
        return (struct value){.type = VALUE_STRING, .bytes = json_string(v)};
    struct buf text = {.max = SIZE_MAX};
    if (!json_is(v, JSON_ARRAY))
        json_dump_exact(v, &text);
    for (size_t i = 0; json_is(v, JSON_ARRAY) && i < json_count(v); i++) {
        if (text.n > 0 && text.p[text.n - 1] != '\n')
            buf_add_byte(&text, '\n');
        if (json_is(json_at(v, i), JSON_STRING))
            buf_add_span(&text, json_string(json_at(v, i)));
        else
            json_dump_exact(json_at(v, i), &text);
    }
    return (struct value){.type = VALUE_STRING, .bytes = dialect_take(view, &text)};
}

static struct value path_value(struct dialect_view *view, const struct json *body,
                               struct span path) {
    return json_value(view, body != NULL ? json_path_get(body, path) : NULL);
}

/* True if `name` is that of the header, or leads to a member of its table. */
static bool header_holds(const struct typed_header *h, size_t prefix_bytes, struct span name,
                         struct value *ret) {
    const struct span own = text_skip(h->name, prefix_bytes);
    if (span_equal(own, name)) {
        *ret = h->value;
        return true;
    }
    if (h->value.type != VALUE_TABLE || name.n <= own.n || name.p[own.n] != '.' ||
        !text_starts_with(name, own))
        return false;
    struct typed_header member;
    for (struct span rest = h->value.bytes; typed_header_next(&rest, &member);)
        if (header_holds(&member, 0, text_skip(name, own.n + 1), ret))
            return true;
    return false;
}

/* Returns the position of the newest header at a location, counted from 1, or 0. */
static size_t find_header(struct dialect_headers headers, struct span prefix, struct span name,
                          bool wants_first, struct value *ret) {
    for (size_t i = 0; i < headers.count; i++) {
        size_t at = wants_first ? i : headers.count - 1 - i;
        const struct typed_header *h = &headers.items[at];
        if ((h->name.n == prefix.n + name.n || h->value.type == VALUE_TABLE) &&
            text_starts_with(h->name, prefix) && header_holds(h, prefix.n, name, ret))
            return at + 1;
    }
    return 0;
}

struct value dialect_value(struct dialect_view *view, const char *prefix, const char *locations) {
    struct value newest = {.type = VALUE_NULL}, value;
    size_t newest_position = 0;
    bool wants_first = view->dialect != NULL && view->dialect->is_prepended;
    for (struct span list = span_str(locations), at; dialect_list_next(&list, '|', &at);) {
        if (at.p[0] == '$') {
            if (newest.type == VALUE_NULL)
                newest = path_value(view, dialect_own_body(view), text_skip(at, 2));
            continue;
        }
        size_t position = find_header(view->headers, span_str(prefix), at, wants_first, &value);
        if (position > newest_position) {
            newest_position = position;
            newest = value;
        }
    }
    return newest;
}

struct value dialect_mapped_value(struct dialect_view *view, enum dialect_field field) {
    const struct dialect_mapping *mapping = view->letter.mapping;
    struct value value = {.type = VALUE_NULL};
    if (mapping->headers[field].n > 0)
        find_header(view->headers, (struct span){0}, mapping->headers[field], false, &value);
    if (value.type == VALUE_NULL && mapping->paths[field].n > 0)
        value = path_value(view, dialect_body(view), mapping->paths[field]);
    return value;
}

struct span dialect_value_text(struct dialect_view *view, struct value value) {
    if (value.type == VALUE_NULL)
        return (struct span){0};
    if (value.type == VALUE_STRING || value.type == VALUE_BINARY)
        return value.bytes;
    struct buf text = {.max = SIZE_MAX};
    value_to_json(&value, &text);
    return dialect_take(view, &text);
}

struct span dialect_text(struct dialect_view *view, const char *locations) {
    return dialect_value_text(view, dialect_value(view, NULL, locations));
}

/* Four bytes can be text or binary; digits are taken as text. */
int64_t dialect_number(struct value value, int64_t max) {
    if (value.type == VALUE_INT32 || value.type == VALUE_INT64)
        return value.integer >= 0 && value.integer <= max ? value.integer : -1;
    const struct span bytes = value.bytes;
    uint64_t number = UINT64_MAX;
    if (value.type != VALUE_STRING && value.type != VALUE_BINARY)
        return -1;
    if (number_parse(bytes, (uint64_t)max, &number))
        return (int64_t)number;
    if (bytes.n == 0 || bytes.p[0] >= ' ') /* other text, such as "null" */
        return -1;
    if (bytes.n == 1)
        number = bytes.p[0];
    else if (bytes.n == 4)
        number = be_get32(bytes.p);
    else if (bytes.n == 8)
        number = be_get64(bytes.p);
    return number <= (uint64_t)max ? (int64_t)number : -1;
}

/* -- finding the dialect --------------------------------------------------------------------- */

/* The broker's headers come last, so they take precedence. */
static void select_dialect(struct dialect_view *view, const struct dialect *d) {
    view->dialect = d;
    view->headers = view->broker_headers;
    if (d == NULL ||
        (d->body_headers == NULL && d->json_header == NULL && d->wrapped_headers == NULL))
        return;
    struct buf list = {.max = SIZE_MAX};
    if (d->wrapped_headers != NULL)
        buf_add_span(&list, d->wrapped_headers(view));
    if (d->body_headers != NULL)
        buf_add_span(&list,
                     dialect_header_list(view, json_get(dialect_own_body(view), d->body_headers)));
    const struct span text = dialect_text(view, d->json_header);
    if (text.n > 0) {
        struct json_error error;
        struct json *object = json_parse_foreign(text, &error);
        buf_add_span(&list, dialect_header_list(view, object));
        json_free(object);
    }
    if (list.n > 0) {
        buf_add_span(&list, view->letter.headers);
        view->headers = decode_headers(view, dialect_take(view, &list));
    }
}

static bool is_mark(const struct dialect *d, struct span name) {
    if (d->marks != NULL)
        return dialect_names_match(d->marks, name);
    const struct span prefix = span_str(d->prefix);
    if (!text_starts_with(name, prefix))
        return false;
    for (size_t i = 0; i < DIALECT_FIELD_COUNT; i++)
        if (dialect_names_match(d->fields[i], text_skip(name, prefix.n)))
            return true;
    return false;
}

/* The result is only exact if it exceeds `best`. */
static size_t rank_of(struct dialect_view *view, size_t best) {
    const struct dialect *d = view->dialect;
    const struct span broker_dialect = view->letter.origin->dialect;
    if (d->needs_no_broker_origin && broker_dialect.n > 0 &&
        !span_equal_str(broker_dialect, d->name))
        return RANK_NONE;
    const struct dialect_headers headers = view->headers;
    if (d->is_prepended && headers.count > 0 && is_mark(d, headers.items[0].name))
        return SIZE_MAX;
    bool is_ordered = view->letter.broker == DIALECT_KAFKA;
    for (size_t i = headers.count; i-- > 0 && RANK_MARK + (is_ordered ? i : 0) > best;)
        if (is_mark(d, headers.items[i].name))
            return RANK_MARK + (is_ordered ? i : 0);
    if (best >= RANK_MARK)
        return RANK_NONE;
    if ((d->matches_value != NULL && d->matches_value(view->letter.value)) ||
        (d->marks != NULL && d->marks[0] == '$' && dialect_text(view, d->marks).p != NULL))
        return RANK_MARK;
    return dialect_value(view, NULL, d->signs).type != VALUE_NULL ? RANK_SIGN : RANK_NONE;
}

static bool is_mapping_older(const struct dialect_view *view, size_t rank) {
    const struct dialect_letter *letter = &view->letter;
    size_t newest = 0;
    struct value value;
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++) {
        const struct span name = letter->mapping->headers[i];
        size_t position =
            name.n > 0 ? find_header(view->broker_headers, (struct span){0}, name, false, &value)
                       : 0;
        newest = position > newest ? position : newest;
    }
    return letter->broker == DIALECT_KAFKA && newest > 0 && RANK_MARK + newest - 1 < rank;
}

void dialect_view_init(struct dialect_view *view, const struct dialect_letter *letter) {
    *view = (struct dialect_view){.letter = *letter};
    view->body_text = dialect_decode_json(view, letter->value);
    view->broker_headers = decode_headers(view, letter->headers);
    const struct dialect *best = NULL;
    size_t best_rank = RANK_NONE;
    for (const struct dialect *d = dialects; d < dialects + dialect_count; d++) {
        if (!(d->brokers & letter->broker) ||
            (best_rank >= RANK_MARK && letter->broker != DIALECT_KAFKA))
            continue;
        select_dialect(view, d);
        size_t rank = rank_of(view, best_rank);
        if (rank > best_rank) {
            best = d;
            best_rank = rank;
        }
    }
    select_dialect(view, best);
    view->is_mapping_stale = is_mapping_older(view, best_rank);
}

void dialect_view_release(struct dialect_view *view) {
    json_free(view->body);
    arena_release(&view->memory);
}

const char *dialect_framework(const struct dialect_view *view) {
    return view->dialect != NULL ? view->dialect->name : NULL;
}
