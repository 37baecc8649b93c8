#include "cli/out.h"

#include "cli/text.h"
#include "cli/titles.h"
#include "cli/when.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

enum {
    GAP = 2,
    LAST_COLUMN_MIN = 12,
    LAST_COLUMN_GOOD = 32, /* it says most: others are left out for it */
    TEXT_COLUMN_MIN = 16,
    VALUE_COLUMNS_MAX = 1000,
    NAME_COLUMNS = 32,
    FACT_COLUMNS = 13,
    ROWS_MANY = 1000
};

/* Why standard output could not be written, the first time: stdio keeps only that it failed. */
static int write_errno;

static void flush(void) {
    if (fflush(stdout) != 0 && write_errno == 0)
        write_errno = errno;
}

static void write_span(struct span s) {
    if (s.n > 0)
        (void)fwrite(s.p, 1, s.n, stdout);
}

/* 0: standard output is no terminal. What COLUMNS says holds in any case: watch(1) reads from a pipe. */
static size_t terminal_columns(void) {
    struct winsize size;
    const char *given = getenv("COLUMNS");
    int64_t columns;
    if (given != NULL && text_number(span_str(given), 1, UINT16_MAX, &columns) == OK)
        return (size_t)columns;
    if (!isatty(STDOUT_FILENO))
        return 0;
    return ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0 ? size.ws_col : 80;
}

static const char *title_of(const struct column *c) {
    return c->piped_title != NULL && !isatty(STDOUT_FILENO) ? c->piped_title : c->title;
}

void out_begin(struct out *o, const struct cli *cli, bool is_list, const struct column *columns,
               size_t column_count) {
    assert(column_count <= OUT_COLUMNS_MAX);
    *o = (struct out){.cli = cli,
                      .is_list = is_list,
                      .columns = columns,
                      .column_count = column_count,
                      .terminal_columns = terminal_columns()};
    buf_init(&o->cells, TEXT_BYTES_MAX);
    for (size_t i = 0; i < column_count; i++) {
        o->widths[i] = text_columns(span_str(title_of(&columns[i])));
        if (columns[i].needs_terminal && o->terminal_columns == 0)
            o->hidden |= 1U << i;
    }
}

static void write_json_text(struct span json, bool is_indented, unsigned margin) {
    struct buf shown;
    buf_init(&shown, TEXT_BYTES_MAX);
    text_add_json(json, is_indented, margin, &shown);
    write_span(buf_span(&shown));
    buf_release(&shown);
}

static void write_json(const struct json *v, bool is_indented, unsigned margin) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    json_dump_exact(v, &text);
    write_json_text(buf_span(&text), is_indented, margin);
    buf_release(&text);
}

static void add_row(struct out *o, const struct json *item) {
    for (size_t i = 0; i < o->column_count; i++) {
        size_t before = o->cell_count;
        if (o->columns[i].member != NULL)
            out_cell_member(o, item, o->columns[i].member);
        else
            o->columns[i].cell(o, item);
        assert(o->cell_count == before + 1);
    }
}

void out_item(struct out *o, const struct json *item) {
    if (o->cli->format == FORMAT_TABLE) {
        add_row(o, item);
    } else if (o->cli->format == FORMAT_JSON) {
        if (o->is_list)
            (void)fputs(o->items == 0 ? "[\n  " : ",\n  ", stdout);
        write_json(item, true, o->is_list ? 2 : 0);
        if (!o->is_list)
            (void)fputc('\n', stdout);
    } else {
        write_json(item, false, 0);
        (void)fputc('\n', stdout);
    }
    o->items++;
}

size_t out_items(struct out *o, const struct json *items) {
    size_t n = json_is(items, JSON_ARRAY) ? json_count(items) : 0;
    for (size_t i = 0; i < n; i++)
        out_item(o, json_at(items, i));
    return n;
}

/* -- tables ---------------------------------------------------------------------------------- */

static bool has_titles(const struct out *o, size_t column) {
    return o->columns[column].is_title && o->terminal_columns > 0;
}

/* What stands in the cell is escaped already and clipped to its column. */
static void add_cell(struct out *o, struct span escaped) {
    size_t column = o->cell_count % o->column_count, start = o->cells.n;
    unsigned width_max = o->columns[column].width_max;
    bool is_last = column == o->column_count - 1;
    bool is_limited = width_max > 0 && !(is_last && o->terminal_columns > 0);
    if (is_limited && !has_titles(o, column))
        text_add_clipped(escaped, width_max, &o->cells);
    else
        buf_add_span(&o->cells, escaped);
    size_t columns = text_columns(span_of(o->cells.p + start, o->cells.n - start));
    if (is_limited && columns > width_max)
        columns = width_max;
    if (columns > o->widths[column])
        o->widths[column] = columns;
    buf_add_byte(&o->cells, '\0');
    o->cell_count++;
}

void out_cell(struct out *o, struct span text) {
    struct buf escaped;
    buf_init(&escaped, TEXT_BYTES_MAX);
    text_escape(text, TEXT_ONE_LINE, &escaped);
    add_cell(o, buf_span(&escaped));
    buf_release(&escaped);
}

/* Appends a value for people: strings without their quotes, times as they are where the reader is. */
static void add_value(const struct json *v, bool is_time, struct buf *out) {
    if (v == NULL || json_is(v, JSON_NULL)) {
        buf_add_byte(out, '-');
    } else if (json_is(v, JSON_STRING) && is_time) {
        struct buf time;
        buf_init(&time, TEXT_BYTES_MAX);
        when_add(json_string(v), &time);
        text_escape(buf_span(&time), TEXT_ONE_LINE, out);
        buf_release(&time);
    } else if (json_is(v, JSON_STRING)) {
        text_escape(json_string(v), TEXT_ONE_LINE, out);
    } else {
        struct buf text;
        buf_init(&text, TEXT_BYTES_MAX);
        json_dump_exact(v, &text);
        text_escape(buf_span(&text), TEXT_ONE_LINE, out);
        buf_release(&text);
    }
}

/* "counts.ready" is a member of a member. */
static const struct json *find_member(const struct json *v, const char *path) {
    char outer[32];
    const char *dot = strchr(path, '.');
    if (dot == NULL)
        return json_get(v, path);
    (void)snprintf(outer, sizeof outer, "%.*s", (int)(dot - path), path);
    return json_get(json_get(v, outer), dot + 1);
}

void out_cell_member(struct out *o, const struct json *v, const char *name) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    add_value(find_member(v, name), when_is_name(name), &text);
    add_cell(o, buf_span(&text));
    buf_release(&text);
}

void out_cell_pair(struct out *o, const struct json *v, const char *first, const char *before,
                   const char *second, const char *after) {
    struct buf text;
    const struct json *a = json_get(v, first), *b = json_get(v, second);
    buf_init(&text, TEXT_BYTES_MAX);
    if (json_is(a, JSON_STRING))
        buf_add_span(&text, json_string(a));
    if (json_is(a, JSON_STRING) && json_is(b, JSON_STRING))
        buf_add_str(&text, before);
    if (json_is(b, JSON_STRING)) {
        if (when_is_name(second))
            when_add(json_string(b), &text);
        else
            buf_add_span(&text, json_string(b));
        buf_add_str(&text, after);
    }
    out_cell(o, text.n > 0 ? buf_span(&text) : span_str("-"));
    buf_release(&text);
}

/* "sns, base64: {...}" */
static void add_decoded_cell(struct out *o, const struct json *decoded) {
    const struct json *wrappers = json_get(decoded, "wrappers");
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    for (size_t i = 0; json_is(wrappers, JSON_ARRAY) && i < json_count(wrappers); i++) {
        add_value(json_at(wrappers, i), false, &text);
        buf_add_str(&text, i + 1 < json_count(wrappers) ? ", " : ": ");
    }
    add_value(json_get(decoded, "value"), false, &text);
    add_cell(o, buf_span(&text));
    buf_release(&text);
}

void out_cell_payload(struct out *o, const struct json *message) {
    const struct json *decoded = json_get(message, "decoded");
    if (json_get(decoded, "value") != NULL) {
        add_decoded_cell(o, decoded);
        return;
    }
    const struct json *base64 = json_get(message, "payload_base64");
    if (!json_is(base64, JSON_STRING)) {
        out_cell_member(o, message, "payload");
        return;
    }
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_str(&text, "base64:");
    add_value(base64, false, &text);
    add_cell(o, buf_span(&text));
    buf_release(&text);
}

void out_cell_queue(struct out *o, struct span queue, struct span stored_in) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    buf_add_span(&text, queue);
    if (stored_in.n > 0 && !span_equal(stored_in, queue)) {
        buf_add_str(&text, " (in ");
        buf_add_span(&text, stored_in);
        buf_add_byte(&text, ')');
    }
    out_cell(o, buf_span(&text));
    buf_release(&text);
}

void out_cell_error(struct out *o, const struct json *message) {
    out_cell_pair(o, message, "error_class", ": ", "last_error", "");
}

static void write_padded(const struct column *column, size_t width, bool is_last,
                         struct span text) {
    size_t columns = text_columns(text), pad = width > columns ? width - columns : 0;
    enum colour colour =
        column->colour != NULL && colour_is_on() ? column->colour(text) : COLOUR_NONE;
    if (column->is_right)
        (void)printf("%*s", (int)pad, "");
    (void)fputs(colour_start(colour), stdout);
    write_span(text);
    (void)fputs(colour != COLOUR_NONE ? COLOUR_END : "", stdout);
    if (!column->is_right && !is_last)
        (void)printf("%*s", (int)pad, "");
    (void)fputs(is_last ? "\n" : "  ", stdout);
}

static bool is_hidden(const struct out *o, size_t column) {
    return (o->hidden & 1U << column) != 0;
}

/* What a column needs at least: texts may be clipped, the last one to last_least; names only where
 * is_last_resort. */
static size_t least_width(const struct out *o, size_t column, size_t last_least,
                          bool is_last_resort) {
    bool is_name = o->columns[column].is_name, is_text = o->columns[column].width_max > 0;
    size_t least = is_name && !is_last_resort      ? SIZE_MAX
                   : column == o->column_count - 1 ? last_least
                   : is_name || is_text            ? TEXT_COLUMN_MIN
                                                   : SIZE_MAX;
    return o->widths[column] < least ? o->widths[column] : least;
}

static unsigned spare_of(const struct column *c) {
    return c->spare;
}

static unsigned gives_way_of(const struct column *c) {
    return c->gives_way;
}

/* Leaves out columns, the highest of order() first, until the others fit the terminal. False when they
 * don't, though all were left out that may be. */
static bool hide_columns(struct out *o, size_t last_least,
                         unsigned (*order)(const struct column *c)) {
    for (;;) {
        size_t used = 0, first = 0;
        for (size_t i = 0; i < o->column_count; i++) {
            if (is_hidden(o, i))
                continue;
            used += least_width(o, i, last_least, false) + GAP;
            if (is_hidden(o, first) || order(&o->columns[i]) > order(&o->columns[first]))
                first = i;
        }
        if (used <= o->terminal_columns + GAP)
            return true;
        if (order(&o->columns[first]) == 0)
            return false;
        o->hidden |= 1U << first;
    }
}

static void choose_columns(struct out *o) {
    if (!hide_columns(o, LAST_COLUMN_GOOD, spare_of))
        (void)hide_columns(o, LAST_COLUMN_MIN, gives_way_of);
}

/* The widest text, or the column count when none can be narrower. */
static size_t widest_text(const struct out *o, const size_t *widths, bool is_last_resort) {
    size_t widest = o->column_count;
    for (size_t i = 0; i < o->column_count - 1; i++) {
        if (!is_hidden(o, i) && widths[i] > least_width(o, i, 0, is_last_resort) &&
            (widest == o->column_count || widths[i] > widths[widest]))
            widest = i;
    }
    return widest;
}

/* Clips texts, the widest first, until the last column has `wanted`. Returns what the others take. */
static size_t clip_texts(const struct out *o, size_t *widths, size_t used, size_t wanted,
                         bool is_last_resort) {
    size_t text;
    for (; used + wanted > o->terminal_columns &&
           (text = widest_text(o, widths, is_last_resort)) < o->column_count - 1;
         used--)
        widths[text]--;
    return used;
}

/* How wide each column is printed. On a terminal the last one takes what is left of the line. */
static void lay_out(struct out *o, size_t ret[static OUT_COLUMNS_MAX]) {
    size_t last = o->column_count - 1, used = 0;
    memcpy(ret, o->widths, sizeof o->widths);
    if (o->terminal_columns == 0) {
        ret[last] = SIZE_MAX;
        return;
    }
    if (!o->has_header)
        choose_columns(o);
    for (size_t i = 0; i < last; i++)
        used += is_hidden(o, i) ? 0 : ret[i] + GAP;
    used = clip_texts(o, ret, used, least_width(o, last, LAST_COLUMN_GOOD, false), false);
    used = clip_texts(o, ret, used, least_width(o, last, LAST_COLUMN_MIN, true), true);
    ret[last] =
        o->terminal_columns > used + LAST_COLUMN_MIN ? o->terminal_columns - used : LAST_COLUMN_MIN;
}

static void write_cell(const struct out *o, const size_t *widths, size_t column, struct span text) {
    struct buf clipped;
    if (is_hidden(o, column))
        return;
    buf_init(&clipped, TEXT_BYTES_MAX);
    text_add_clipped(text, widths[column], &clipped);
    write_padded(&o->columns[column], widths[column], column == o->column_count - 1,
                 buf_span(&clipped));
    buf_release(&clipped);
}

static void write_rows(const struct out *o, const size_t *widths) {
    struct titles titles = {0};
    struct buf title = {.max = TEXT_BYTES_MAX};
    const char *p = (const char *)o->cells.p;
    for (size_t i = 0; i < o->cell_count; i++, p += strlen(p) + 1)
        if (has_titles(o, i % o->column_count))
            titles_add(&titles, span_str(p));
    p = (const char *)o->cells.p;
    for (size_t i = 0; i < o->cell_count; i++, p += strlen(p) + 1) {
        const size_t column = i % o->column_count;
        buf_clear(&title);
        if (has_titles(o, column))
            titles_write(&titles, i / o->column_count, widths[column], &title);
        write_cell(o, widths, column, has_titles(o, column) ? buf_span(&title) : span_str(p));
    }
    buf_release(&title);
    titles_release(&titles);
}

void out_flush(struct out *o) {
    if (o->cell_count > 0) {
        const size_t columns = o->column_count;
        assert(columns > 0);
        size_t widths[OUT_COLUMNS_MAX];
        lay_out(o, widths);
        for (size_t i = 0; !o->has_header && i < columns; i++)
            write_cell(o, widths, i, span_str(title_of(&o->columns[i])));
        o->has_header = true;
        write_rows(o, widths);
        buf_clear(&o->cells);
        o->cell_count = 0;
    }
    flush();
}

void out_flush_many(struct out *o) {
    if (o->cell_count >= ROWS_MANY * o->column_count)
        out_flush(o);
}

/* -- one thing ------------------------------------------------------------------------------- */

enum { NESTED_NAME_MAX = 64 }; /* an object with a longer path is printed as JSON */

struct object_walk {
    bool is_foreign; /* what users wrote: nothing in it is a time of ours */
    char prefix[384];
    const char *const *without; /* paths of members, or NULL */
    size_t columns;             /* of a value */
};

/* Both are escaped already. */
static void write_fact(size_t name_columns, struct span name, struct span value) {
    const struct column column = {.title = ""};
    write_padded(&column, name_columns, false, name);
    write_padded(&column, 0, true, value);
}

static bool write_member(void *ctx, const char *name, const struct json *member) {
    const struct object_walk *walk = ctx;
    struct object_walk inner = {.columns = walk->columns,
                                .without = walk->without,
                                .is_foreign = walk->is_foreign || strcmp(name, "headers") == 0 ||
                                              strcmp(name, "decoded") == 0 ||
                                              strcmp(name, "properties") == 0};
    (void)snprintf(inner.prefix, sizeof inner.prefix, "%.80s%s%.255s", walk->prefix,
                   walk->prefix[0] != '\0' ? "." : "", name);
    if (walk->without != NULL && span_is_one_of(span_str(inner.prefix), walk->without))
        return true;
    if (json_is(member, JSON_OBJECT) && json_count(member) > 0 &&
        strlen(inner.prefix) < NESTED_NAME_MAX)
        return json_each(member, write_member, &inner);

    struct buf label, value, clipped;
    buf_init(&label, TEXT_BYTES_MAX);
    buf_init(&value, TEXT_BYTES_MAX);
    buf_init(&clipped, TEXT_BYTES_MAX);
    text_escape(span_str(inner.prefix), TEXT_ONE_LINE, &label);
    add_value(member, !walk->is_foreign && when_is_name(name), &value);
    text_add_clipped(buf_span(&value), walk->columns, &clipped);
    write_fact(NAME_COLUMNS, buf_span(&label), buf_span(&clipped));
    buf_release(&label);
    buf_release(&value);
    buf_release(&clipped);
    return true;
}

void out_object_without(const struct json *v, const char *const *names) {
    struct object_walk walk = {.columns = VALUE_COLUMNS_MAX, .without = names};
    if (json_is(v, JSON_OBJECT))
        (void)json_each(v, write_member, &walk);
}

void out_object(const struct json *v) {
    out_object_without(v, NULL);
}

void out_fact(const char *name, struct span value) {
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(value, TEXT_ONE_LINE, &text);
    write_fact(FACT_COLUMNS, span_str(name), buf_span(&text));
    buf_release(&text);
}

void out_line(struct span text) {
    struct buf escaped;
    buf_init(&escaped, TEXT_BYTES_MAX);
    text_escape(text, TEXT_ONE_LINE, &escaped);
    buf_add_byte(&escaped, '\n');
    write_span(buf_span(&escaped));
    buf_release(&escaped);
}

void out_lines(struct span text, unsigned indent) {
    while (text.n > 0) {
        const uint8_t *newline = memchr(text.p, '\n', text.n);
        size_t n = newline != NULL ? (size_t)(newline - text.p) : text.n;
        struct buf escaped;
        buf_init(&escaped, TEXT_BYTES_MAX);
        const bool is_crlf = newline != NULL && n > 0 && text.p[n - 1] == '\r';
        text_escape(span_of(text.p, n - is_crlf), TEXT_KEEP_LINES, &escaped);
        (void)printf("%*s", (int)indent, "");
        buf_add_byte(&escaped, '\n');
        write_span(buf_span(&escaped));
        buf_release(&escaped);
        n += newline != NULL;
        text = span_of(text.p + n, text.n - n);
    }
}

void out_document(const struct cli *cli, const struct json *v) {
    write_json(v, cli->format == FORMAT_JSON, 0);
    (void)fputc('\n', stdout);
}

void out_text(const struct cli *cli, struct span json) {
    write_json_text(json, cli->format == FORMAT_JSON, 0);
    (void)fputc('\n', stdout);
}

void out_bytes(struct span bytes) {
    if (!isatty(STDOUT_FILENO)) {
        write_span(bytes);
        return;
    }
    struct buf text;
    buf_init(&text, TEXT_BYTES_MAX);
    text_escape(bytes, TEXT_KEEP_LINES, &text);
    write_span(buf_span(&text));
    buf_release(&text);
    (void)fputc('\n', stdout);
}

/* -- the end --------------------------------------------------------------------------------- */

int out_check(const struct cli *cli, int code) {
    flush();
    if (ferror(stdout) == 0)
        return code;
    cli_error(cli, "standard output: %s", strerror(write_errno != 0 ? write_errno : EIO));
    return CLI_FAILED;
}

int out_only(const struct cli *cli, const struct json *v) {
    if (cli->format == FORMAT_TABLE)
        out_object(v);
    else
        out_document(cli, v);
    return out_check(cli, CLI_DONE);
}

int out_one(const struct cli *cli, const struct column *columns, size_t column_count,
            const struct json *item) {
    struct out o;
    out_begin(&o, cli, false, columns, column_count);
    out_item(&o, item);
    return out_finish(&o, CLI_DONE);
}

int out_finish(struct out *o, int code) {
    if (o->cli->format == FORMAT_TABLE)
        out_flush(o);
    else if (o->cli->format == FORMAT_JSON && o->is_list)
        (void)fputs(o->items == 0 ? "[]\n" : "\n]\n", stdout);
    buf_release(&o->cells);
    return out_check(o->cli, code);
}

int out_finish_list(struct out *o, int failure) {
    return out_finish(o, failure < 0 ? CLI_DONE : o->items > 0 ? CLI_PARTLY : failure);
}
