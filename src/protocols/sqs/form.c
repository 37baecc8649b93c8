/* Names are paths: "MessageAttribute.2.Value.StringValue". Sorted, those of one branch stand side by side, and each
 * level of the tree is a run of them. */
#include "protocols/sqs/form.h"

#include "base/encoding.h"
#include "base/json.h"
#include "base/mem.h"
#include "http/query.h"

#include <stdlib.h>

enum { DEPTH_MAX = 6 };

/* Lists and maps have a name of their own in JSON. */
static const struct branch {
    const char *name, *json;
    const char *key; /* of a map: which member of an entry is its name; NULL: it is a list */
} branches[] = {
    {"AWSAccountId", "AWSAccountIds", NULL},
    {"ActionName", "Actions", NULL},
    {"Attribute", "Attributes", "Name"},
    {"AttributeName", "AttributeNames", NULL},
    {"ChangeMessageVisibilityBatchRequestEntry", "Entries", NULL},
    {"DeleteMessageBatchRequestEntry", "Entries", NULL},
    {"MessageAttribute", "MessageAttributes", "Name"},
    {"MessageAttributeName", "MessageAttributeNames", NULL},
    {"MessageSystemAttribute", "MessageSystemAttributes", "Name"},
    {"MessageSystemAttributeName", "MessageSystemAttributeNames", NULL},
    {"SendMessageBatchRequestEntry", "Entries", NULL},
    {"Tag", "Tags", "Key"},
    {"TagKey", "TagKeys", NULL},
};

struct parameter {
    struct span path, value; /* decoded; the path loses what its level has used */
    size_t place;            /* as it came: the sort keeps the order of equals */
};

/* -- reading ----------------------------------------------------------------------------------- */

static struct span head_of(struct span path) {
    const uint8_t *dot = path.n > 0 ? memchr(path.p, '.', path.n) : NULL;
    return dot == NULL ? path : span_of(path.p, (size_t)(dot - path.p));
}

static struct span rest_of(struct span path) {
    size_t n = head_of(path).n;
    return n == path.n ? span_of(NULL, 0) : span_of(path.p + n + 1, path.n - n - 1);
}

static bool is_number(struct span s) {
    size_t i = 0;
    while (i < s.n && s.p[i] >= '0' && s.p[i] <= '9')
        i++;
    return s.n > 0 && i == s.n;
}

/* Numbers by their value: 10 stands behind 9. */
static int compare_heads(struct span a, struct span b) {
    if (is_number(a) && is_number(b) && a.n != b.n)
        return a.n < b.n ? -1 : 1;
    return span_compare(a, b);
}

static int compare(const void *a, const void *b) {
    const struct parameter *x = a, *y = b;
    struct span p = x->path, q = y->path;
    while (p.n > 0 && q.n > 0) {
        int order = compare_heads(head_of(p), head_of(q));
        if (order != 0)
            return order;
        p = rest_of(p);
        q = rest_of(q);
    }
    if (p.n != q.n)
        return p.n < q.n ? -1 : 1;
    return x->place < y->place ? -1 : 1;
}

/* How many parameters; they point into `memory`, which has room for all. -1: malformed. */
static int read_parameters(struct span form, struct parameter *all, struct buf *memory) {
    struct span name, value;
    int n = 0;
    while (query_next(&form, &name, &value)) {
        if (name.n == 0)
            continue;
        size_t at = memory->n;
        if (!percent_decode(name, true, memory))
            return -1;
        size_t value_at = memory->n;
        if (!percent_decode(value, true, memory))
            return -1;
        all[n] = (struct parameter){.path = span_of(memory->p + at, value_at - at),
                                    .value = span_of(memory->p + value_at, memory->n - value_at),
                                    .place = (size_t)n};
        n++;
    }
    return n;
}

/* -- writing ----------------------------------------------------------------------------------- */

static void put_text(struct json_writer *w, struct span text) {
    if (span_is_utf8(text)) {
        json_put_string(w, text);
        return;
    }
    struct buf mended;
    buf_init(&mended, 3 * text.n);
    encoding_repair(text, &mended);
    json_put_string(w, buf_span(&mended));
    buf_release(&mended);
}

static void put_name(struct json_writer *w, struct span name) {
    put_text(w, name);
    buf_add_byte(w->out, ':');
    w->after_name = true;
}

/* The run at the front with the same head, without it. */
static size_t cut_run(struct parameter *all, size_t n, struct span *ret_head) {
    struct span head = head_of(all[0].path);
    size_t i = 0;
    while (i < n && span_equal(head_of(all[i].path), head)) {
        all[i].path = rest_of(all[i].path);
        i++;
    }
    *ret_head = head;
    return i;
}

static void put_members(struct json_writer *w, struct parameter *all, size_t n, unsigned depth);

/* Of a run without its head: a text where no path is left, else an object. */
static void put_value(struct json_writer *w, struct parameter *all, size_t n, unsigned depth) {
    if (all[n - 1].path.n == 0 || depth >= DEPTH_MAX)
        put_text(w, all[n - 1].value);
    else
        put_members(w, all, n, depth + 1);
}

/* An entry of a map: its name is one of its members, its value another. */
static void put_entry(struct json_writer *w, struct parameter *all, size_t n, const char *key,
                      unsigned depth) {
    struct span name = {0};
    for (size_t i = 0; i < n; i++) {
        if (span_equal_str(all[i].path, key))
            name = all[i].value;
    }
    put_name(w, name);
    while (n > 0) {
        struct span head;
        size_t run = cut_run(all, n, &head);
        if (span_equal_str(head, "Value")) {
            put_value(w, all, run, depth);
            return;
        }
        all += run;
        n -= run;
    }
    json_put_null(w);
}

/* Like cut_run, for one item of a list or map. A single item may lack its number: "Attribute.Name=a". */
static size_t cut_item(struct parameter *all, size_t n) {
    struct span number;
    size_t unnumbered = 0;
    while (unnumbered < n && !is_number(head_of(all[unnumbered].path)))
        unnumbered++;
    return unnumbered > 0 ? unnumbered : cut_run(all, n, &number);
}

static void put_branch(struct json_writer *w, const struct branch *b, struct parameter *all,
                       size_t n, unsigned depth) {
    json_name(w, b->json);
    json_begin(w, b->key != NULL ? '{' : '[');
    while (n > 0) {
        size_t run = cut_item(all, n);
        if (b->key != NULL) {
            put_entry(w, all, run, b->key, depth + 1);
        } else {
            put_value(w, all, run, depth + 1);
        }
        all += run;
        n -= run;
    }
    json_end(w, b->key != NULL ? '}' : ']');
}

static const struct branch *branch_find(struct span name) {
    for (size_t i = 0; i < sizeof branches / sizeof branches[0]; i++) {
        if (span_equal_str(name, branches[i].name))
            return &branches[i];
    }
    return NULL;
}

/* An empty list comes by the name that it has in JSON: "Entries=". */
static bool is_empty_list(const struct parameter *p, struct span name) {
    if (p->path.n > 0 || p->value.n > 0)
        return false;
    for (size_t i = 0; i < sizeof branches / sizeof branches[0]; i++) {
        if (branches[i].key == NULL && span_equal_str(name, branches[i].json))
            return true;
    }
    return false;
}

static void put_members(struct json_writer *w, struct parameter *all, size_t n, unsigned depth) {
    json_begin(w, '{');
    while (n > 0) {
        struct span head;
        size_t run = cut_run(all, n, &head);
        bool has_items = all[run - 1].path.n > 0 || all[run - 1].value.n > 0;
        const struct branch *b = has_items ? branch_find(head) : NULL;
        if (b != NULL && depth < DEPTH_MAX) {
            put_branch(w, b, all, run, depth);
        } else if (is_empty_list(&all[run - 1], head)) {
            put_name(w, head);
            json_begin(w, '[');
            json_end(w, ']');
        } else {
            put_name(w, head);
            put_value(w, all, run, depth);
        }
        all += run;
        n -= run;
    }
    json_end(w, '}');
}

bool form_to_json(struct span form, struct buf *out) {
    size_t most = 1;
    for (size_t i = 0; i < form.n; i++)
        most += form.p[i] == '&';
    if (most > FORM_PARAMETERS)
        return false;
    struct parameter *all = mem_alloc(most * sizeof *all);
    struct buf memory;
    buf_init(&memory, form.n + 1);
    (void)buf_reserve(&memory, form.n + 1); /* stays put */
    int n = read_parameters(form, all, &memory);
    if (n >= 0) {
        qsort(all, (size_t)n, sizeof *all, compare);
        struct json_writer w;
        json_writer_init(&w, out);
        put_members(&w, all, (size_t)n, 0);
    }
    buf_release(&memory);
    free(all);
    return n >= 0;
}

struct span form_find(struct span form, const char *name) {
    struct span given, value;
    while (query_next(&form, &given, &value)) {
        if (span_equal_str(given, name))
            return value.p != NULL ? value : span_str("");
    }
    return span_of(NULL, 0);
}
