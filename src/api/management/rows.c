#include "api/management/rows.h"

#include "api/management/internal.h"
#include "api/parameters.h"
#include "base/json_merge.h"

#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

enum { TEXTS_BYTES_MAX = 64 * 1024 * 1024, PAGE_SIZE_DEFAULT = 100, PAGE_SIZE_MAX = 500 };

/* The sort key and then the JSON are at `offset` of the texts. */
struct row {
    double number;
    uint32_t offset, key_bytes, json_bytes;
};

static uint64_t read_number(const struct call *c, const char *name, uint64_t max,
                            uint64_t fallback) {
    struct span text = management_parameter(c, name, &c->api->scratch);
    return text.n > 0 ? parameter_number(text, name, 1, max, fallback, &c->api->errors) : fallback;
}

void rows_init(struct rows *r, const struct call *c) {
    *r = (struct rows){0};
    struct buf *const buffers[] = {&r->name,  &r->columns, &r->sort,
                                   &r->texts, &r->index,   &r->object};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++)
        buf_init(buffers[i], SIZE_MAX);
    r->page = read_number(c, "page", UINT32_MAX, 0);
    r->page_size = read_number(c, "page_size", PAGE_SIZE_MAX, PAGE_SIZE_DEFAULT);
    r->is_reversed = management_flag(c, "sort_reverse");
    (void)management_parameter(c, "columns", &r->columns);
    (void)management_parameter(c, "sort", &r->sort);
    if (management_parameter(c, "name", &r->name).n == 0 || !management_flag(c, "use_regex"))
        return;
    struct expression_error error;
    r->pattern = expression_new(buf_span(&r->name), &error);
    if (r->pattern == NULL)
        field_error_add(&c->api->errors, "", "name", "bad_regex", "%s", error.text);
}

void rows_release(struct rows *r) {
    struct buf *const buffers[] = {&r->name,  &r->columns, &r->sort,
                                   &r->texts, &r->index,   &r->object};
    for (size_t i = 0; i < sizeof buffers / sizeof buffers[0]; i++)
        buf_release(buffers[i]);
    expression_free(r->pattern);
    expression_memory_release(&r->pattern_memory);
}

bool rows_are_too_large(const struct rows *r) {
    return r->texts.n > TEXTS_BYTES_MAX;
}

static bool name_matches(struct rows *r, struct span name) {
    if (r->pattern != NULL)
        return expression_matches(r->pattern, name, &r->pattern_memory);
    for (size_t i = 0; r->name.n > 0 && i + r->name.n <= name.n; i++) {
        if (strncasecmp((const char *)name.p + i, (const char *)r->name.p, r->name.n) == 0)
            return true;
    }
    return r->name.n == 0;
}

bool rows_select_page(struct rows *r, size_t total, size_t *ret_first, size_t *ret_end) {
    if (r->page == 0 || r->name.n > 0 || r->sort.n > 0 || r->is_reversed)
        return false;
    r->selected_from = total;
    *ret_first = MIN((r->page - 1) * r->page_size, total);
    *ret_end = MIN(*ret_first + r->page_size, total);
    return true;
}

struct json_writer *rows_begin(struct rows *r, struct span name) {
    r->unfiltered_count++;
    if (rows_are_too_large(r) || !name_matches(r, name))
        return NULL;
    buf_clear(&r->object);
    json_writer_init(&r->writer, &r->object);
    return &r->writer;
}

/* Removes and returns the text before the first separator. */
static struct span take_until(struct span *rest, char separator) {
    const uint8_t *end = memchr(rest->p, separator, rest->n);
    struct span head = span_of(rest->p, end != NULL ? (size_t)(end - rest->p) : rest->n);
    size_t taken = head.n + (end != NULL);
    *rest = span_of(rest->p + taken, rest->n - taken);
    return head;
}

static const struct json *member_at_path(const struct json *v, struct span path) {
    while (path.n > 0 && json_is(v, JSON_OBJECT)) {
        struct span name = take_until(&path, '.');
        size_t i = 0;
        while (i < json_count(v) && !span_equal(json_name_at(v, i), name))
            i++;
        v = i < json_count(v) ? json_member_at(v, i) : NULL;
    }
    return v;
}

/* True if a column selects the whole member. Otherwise `nested` receives the columns within it. */
static bool is_selected(struct span columns, struct span name, struct buf *nested) {
    buf_clear(nested);
    while (columns.n > 0) {
        struct span column = take_until(&columns, ',');
        if (!span_equal(take_until(&column, '.'), name))
            continue;
        if (column.n == 0)
            return true;
        buf_add_span(nested, column);
        buf_add_byte(nested, ',');
    }
    return false;
}

/* Without columns, appends all members. */
static void add_columns(const struct json *object, struct span columns, struct buf *out) {
    struct buf nested;
    buf_init(&nested, SIZE_MAX);
    buf_add_byte(out, '{');
    for (size_t i = 0; i < json_count(object); i++) {
        struct span name = json_name_at(object, i);
        const struct json *member = json_member_at(object, i);
        bool is_whole = columns.n == 0 || is_selected(columns, name, &nested);
        if (!is_whole && nested.n == 0)
            continue;
        json_add_name(name, out);
        if (is_whole || !json_is(member, JSON_OBJECT))
            json_dump_exact(member, out);
        else
            add_columns(member, buf_span(&nested), out);
    }
    buf_add_byte(out, '}');
    buf_release(&nested);
}

void rows_end(struct rows *r) {
    struct json_error ignored;
    /* Lossy parsing repairs the texts of AMQP clients that are not UTF-8. */
    struct json *object = json_parse_lossy(buf_span(&r->object), &ignored);
    const struct json *keys[] = {member_at_path(object, buf_span(&r->sort)),
                                 json_get(object, "vhost"), json_get(object, "name")};
    struct row row = {.offset = (uint32_t)r->texts.n};
    if (json_is(keys[0], JSON_INTEGER) || json_is(keys[0], JSON_REAL))
        row.number = json_number(keys[0]);
    for (size_t i = 0; i < 3; i++) {
        if (json_is(keys[i], JSON_STRING))
            buf_add_span(&r->texts, json_string(keys[i]));
        buf_add_byte(&r->texts, '\0');
    }
    row.key_bytes = (uint32_t)r->texts.n - row.offset;
    add_columns(object, buf_span(&r->columns), &r->texts);
    row.json_bytes = (uint32_t)r->texts.n - row.offset - row.key_bytes;
    buf_add(&r->index, &row, sizeof row);
    json_free(object);
}

static int compare_rows(const void *left, const void *right, void *ctx) {
    const struct row *a = left, *b = right;
    const uint8_t *texts = ctx;
    if (a->number != b->number)
        return a->number < b->number ? -1 : 1;
    int order = span_compare(span_of(texts + a->offset, a->key_bytes),
                             span_of(texts + b->offset, b->key_bytes));
    return order != 0 ? order : (a->offset > b->offset) - (a->offset < b->offset);
}

static void write_rows(const struct rows *r, struct json_writer *w, size_t from, size_t to) {
    size_t count = r->index.n / sizeof(struct row);
    for (size_t i = from; i < to; i++) {
        struct row row;
        memcpy(&row, r->index.p + (r->is_reversed ? count - 1 - i : i) * sizeof row, sizeof row);
        json_put_raw(w, span_of(r->texts.p + row.offset + row.key_bytes, row.json_bytes));
    }
}

static void write_page(const struct rows *r, struct json_writer *w, size_t count) {
    size_t from = (r->page - 1) * r->page_size,
           to = from + r->page_size < count ? from + r->page_size : count;
    json_begin(w, '{');
    view_number(w, "total_count", MAX(r->unfiltered_count, r->selected_from));
    view_number(w, "filtered_count", count);
    view_number(w, "item_count", to - from);
    view_number(w, "page", r->page);
    view_number(w, "page_size", r->page_size);
    view_number(w, "page_count", (count + r->page_size - 1) / r->page_size);
    json_name(w, "items");
    json_begin(w, '[');
    size_t omitted = r->selected_from > 0 ? from : 0;
    write_rows(r, w, from - omitted, to - omitted);
    json_end(w, ']');
    json_end(w, '}');
}

void rows_reply(struct rows *r, bool is_single, struct reply *reply) {
    if (rows_are_too_large(r)) {
        reply_problem(reply, 400, "too large",
                      "the list exceeds 64 MiB; narrow it by vhost, name or columns");
        return;
    }
    size_t count = r->index.n / sizeof(struct row);
    if (count > 1)
        qsort_r(r->index.p, count, sizeof(struct row), compare_rows, r->texts.p);
    count = MAX(count, r->selected_from);
    struct json_writer w;
    json_writer_init(&w, reply->body);
    if (is_single && count == 0) {
        reply_problem(reply, 404, "not found", "Not Found");
    } else if (is_single) {
        write_rows(r, &w, 0, 1);
    } else if (r->page > 1 && (r->page - 1) * r->page_size >= count) {
        reply_problem(reply, 400, "invalid page", "the page is out of range");
    } else if (r->page > 0) {
        write_page(r, &w, count);
    } else {
        json_begin(&w, '[');
        write_rows(r, &w, 0, count);
        json_end(&w, ']');
    }
}
