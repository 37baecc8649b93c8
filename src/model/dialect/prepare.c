/* Turns a dead letter back into the message that its framework expects. */
#include "base/base64.h"
#include "base/glob.h"
#include "base/hash.h"
#include "base/json_edit.h"
#include "model/dialect/table.h"
#include "model/dialect/text.h"
#include "model/metadata/header_table.h"

/* -- which headers --------------------------------------------------------------------------- */

static bool is_mapped(const struct dialect_mapping *mapping, struct span name) {
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++)
        if (mapping->headers[i].n > 0 && span_equal(name, mapping->headers[i]))
            return true;
    return false;
}

bool dialect_is_failure_header(enum dialect_broker broker, const struct dialect_mapping *mapping,
                               struct span dialect, struct span name) {
    for (const struct dialect *d = dialects; d < dialects + dialect_count; d++)
        if ((d->brokers & broker) && (!d->is_generic || span_equal_str(dialect, d->name)) &&
            dialect_names_match(d->reset, name))
            return true;
    for (struct span list = mapping->reset, pattern; dialect_list_next(&list, ',', &pattern);)
        if (glob_match(pattern, name))
            return true;
    return is_mapped(mapping, name);
}

/* What a redrive removes from one letter. */
struct filter {
    struct dialect_view *view;
    struct dialect_mapping mapping;
    bool removes_plain;
};

static struct filter filter_of(struct dialect_view *view) {
    const struct span stored = view->letter.origin->dialect;
    /* Brokers and frameworks add no x-error, so in their letters it is the producer's. On Kafka, a letter without a
     * dialect may be Kafka Connect's. */
    struct filter filter = {.view = view,
                            .mapping = *view->letter.mapping,
                            .removes_plain = stored.n == 0 && view->dialect == NULL &&
                                             view->letter.broker != DIALECT_KAFKA};
    if (view->is_mapping_stale && !span_equal_str(stored, DIALECT_CUSTOM))
        filter.mapping = (struct dialect_mapping){.reset = filter.mapping.reset};
    return filter;
}

static bool is_kept(const struct dialect_view *view, struct span name) {
    return view->keeps_retry_count && view->dialect != NULL &&
           dialect_names_match(view->dialect->retry_count, name);
}

static bool is_removed(const struct filter *filter, struct span name) {
    const struct dialect_view *view = filter->view;
    if (is_kept(view, name))
        return false;
    return (view->dialect != NULL && dialect_names_match(view->dialect->reset, name)) ||
           (filter->removes_plain && dialect_names_match(dialect_plain.reset, name)) ||
           dialect_is_failure_header(view->letter.broker, &filter->mapping,
                                     view->letter.origin->dialect, name);
}

static bool is_counter(const struct filter *filter, struct span name) {
    const struct dialect *d = filter->view->dialect;
    return d != NULL && dialect_names_match(d->counter, name) && !is_kept(filter->view, name);
}

bool dialect_has_retry_count(struct dialect_view *view) {
    return view->dialect != NULL &&
           dialect_number(dialect_value(view, NULL, view->dialect->retry_count), INT32_MAX) > 0;
}

/* The part of `path` below `parent`, which may be NULL. Empty if the path is elsewhere. */
static struct span path_below(struct span path, const char *parent) {
    const struct span prefix = span_str(parent);
    return prefix.n > 0 && path.n > prefix.n && path.p[prefix.n] == '.' &&
                   text_starts_with(path, prefix)
               ? text_skip(path, prefix.n + 1)
               : (struct span){0};
}

static bool is_body_location(const char *location, struct span path) {
    return path.n > 0 && span_equal(path_below(span_str(location), "$"), path);
}

static bool is_reset_header(struct dialect_view *view, struct span name) {
    const struct filter filter = filter_of(view);
    return name.n > 0 && (is_removed(&filter, name) || is_counter(&filter, name));
}

bool dialect_is_failure_field(struct dialect_view *view, bool is_in_body, struct span path) {
    const struct dialect *d = view->dialect;
    if (!is_in_body)
        return is_reset_header(view, path) ||
               (d != NULL && is_reset_header(view, path_below(path, d->json_header)));
    if (path.n > 0 && span_equal(path, view->letter.mapping->paths[DIALECT_ATTEMPTS]))
        return true;
    return d != NULL && (is_body_location(d->retry_count, path) ||
                         is_body_location(d->fields[DIALECT_ATTEMPTS], path) ||
                         dialect_names_match(d->body_state, path) ||
                         is_reset_header(view, path_below(path, d->body_headers)));
}

/* -- headers in JSON ------------------------------------------------------------------------- */

/* The object without failure and retry state; empty if it has none. */
static struct span filter_object(const struct filter *filter, const struct json *object) {
    struct buf text = {.max = SIZE_MAX};
    bool is_changed = false;
    buf_add_byte(&text, '{');
    for (size_t i = 0; json_is(object, JSON_OBJECT) && i < json_count(object); i++) {
        const struct span name = json_name_at(object, i);
        bool removes = is_removed(filter, name), zeroes = is_counter(filter, name);
        is_changed |= removes || zeroes;
        if (removes)
            continue;
        buf_add_str(&text, text.n > 1 ? "," : "");
        struct json_writer w;
        json_writer_init(&w, &text);
        json_put_string(&w, name);
        buf_add_str(&text, zeroes ? ":0" : ":");
        if (!zeroes)
            json_dump_exact(json_member_at(object, i), &text);
    }
    buf_add_byte(&text, '}');
    if (!is_changed)
        buf_clear(&text);
    return dialect_take(filter->view, &text);
}

bool dialect_set_json(struct dialect_view *view, struct span *text, const char *path,
                      struct span value) {
    struct buf edited = {.max = SIZE_MAX};
    bool ok = json_edit_set(*text, span_str(path), value, &edited) == OK;
    if (ok)
        *text = dialect_keep(view, buf_span(&edited));
    buf_release(&edited);
    return ok;
}

static void filter_body(const struct filter *filter, struct dialect_message *m) {
    struct dialect_view *view = filter->view;
    const char *member = view->dialect->body_headers;
    const struct span object = filter_object(filter, json_get(dialect_own_body(view), member));
    struct span text = view->body_text;
    if (object.n == 0)
        return;
    if (!dialect_set_json(view, &text, member, object)) {
        m->obstacle = "their retry state cannot be removed from the body";
    } else if (view->body_text.p == view->letter.value.p) {
        m->value = text;
    } else {
        struct buf encoded = {.max = SIZE_MAX};
        base64_encode(text, &encoded);
        m->value = dialect_take(view, &encoded);
    }
}

static struct span filter_json_header(const struct filter *filter, struct span text) {
    struct json_error error;
    struct json *object = json_parse_foreign(text, &error);
    const struct span filtered = filter_object(filter, object);
    json_free(object);
    return filtered.n > 0 ? filtered : text;
}

/* -- header lists ---------------------------------------------------------------------------- */

/* A table's members are matched as "table.member". */
static struct span filter_table(const struct filter *filter, const struct typed_header *table) {
    struct buf kept = {.max = SIZE_MAX}, name = {.max = SIZE_MAX};
    buf_add_span(&name, table->name);
    buf_add_byte(&name, '.');
    struct table_item member;
    for (struct span rest = table->value.bytes; table_next(&rest, &member);) {
        name.n = table->name.n + 1;
        buf_add_span(&name, member.key);
        if (!is_removed(filter, buf_span(&name)))
            buf_add_span(&kept, member.whole);
    }
    buf_release(&name);
    return dialect_take(filter->view, &kept);
}

/* Unchanged headers keep their bytes, and so the width of their integers. */
static struct span filter_headers(const struct filter *filter, struct span list) {
    const struct dialect *d = filter->view->dialect;
    struct buf kept = {.max = SIZE_MAX};
    struct typed_header h;
    for (struct span rest = list, before = list; typed_header_next(&rest, &h); before = rest) {
        if (is_removed(filter, h.name))
            continue;
        if (is_counter(filter, h.name)) {
            h.value = (struct value){.type = VALUE_INT32};
        } else if (h.value.type == VALUE_TABLE) {
            h.value.bytes = filter_table(filter, &h);
        } else if (h.value.type == VALUE_STRING && d != NULL &&
                   dialect_names_match(d->json_header, h.name)) {
            h.value.bytes = filter_json_header(filter, h.value.bytes);
        } else {
            buf_add(&kept, before.p, before.n - rest.n);
            continue;
        }
        typed_header_encode(&h, &kept);
    }
    return list.p != NULL ? dialect_take(filter->view, &kept) : list;
}

/* -- envelopes ------------------------------------------------------------------------------- */

/* A message that was unwrapped before may have a member of the same name, but none of the mapped fields. */
static bool has_mapped_envelope(struct dialect_view *view) {
    const struct dialect_mapping *mapping = view->letter.mapping;
    if (mapping->unwrap.n == 0 || dialect_body(view) == NULL)
        return false;
    bool has_paths = false;
    for (size_t i = 0; i < DIALECT_MAPPED_COUNT; i++) {
        has_paths |= mapping->paths[i].n > 0;
        if (mapping->paths[i].n > 0 && json_path_get(view->body, mapping->paths[i]) != NULL)
            return true;
    }
    return !has_paths;
}

/* False if the letter has no envelope. */
static bool unwrap(struct dialect_view *view, struct dialect_message *m) {
    const struct dialect *d = view->dialect;
    const struct json *inner = NULL;
    if (has_mapped_envelope(view))
        inner = json_path_get(view->body, view->letter.mapping->unwrap);
    const bool is_built_in = inner == NULL && d != NULL && d->unwrap != NULL;
    if (is_built_in)
        inner = json_get(dialect_own_body(view), d->unwrap);
    if (inner == NULL)
        return false;
    if (view->letter.broker == DIALECT_KAFKA && json_is(inner, JSON_NULL)) {
        m->value = (struct span){0}; /* a tombstone */
        return true;
    }
    struct buf bytes = {.max = SIZE_MAX};
    if (!json_is(inner, JSON_STRING) || (is_built_in && d->wraps_json))
        json_dump_exact(inner, &bytes);
    else if (!view->letter.mapping->is_base64)
        buf_add_span(&bytes, json_string(inner));
    else if (base64_decode_lines(json_string(inner), &bytes) != OK) {
        buf_add_span(&bytes, json_string(inner)); /* for the digest */
        m->refusal = "the wrapped message is not in base64, contrary to the option unwrap-encoding";
    }
    m->value = dialect_take(view, &bytes);
    return true;
}

struct dialect_message dialect_prepare(struct dialect_view *view) {
    const struct dialect *d = view->dialect;
    const struct filter filter = filter_of(view);
    struct dialect_message unchanged = {
        .headers = view->letter.headers, .key = view->letter.key, .value = view->letter.value};
    struct dialect_message m = unchanged;
    if (!unwrap(view, &m) && d != NULL && d->body_headers != NULL)
        filter_body(&filter, &m);
    if (m.refusal == NULL && d != NULL && d->prepare != NULL)
        d->prepare(view, &m);
    if (m.refusal != NULL) {
        unchanged.refusal = m.refusal;
        return unchanged;
    }
    m.headers = filter_headers(&filter, m.headers);
    return m;
}

/* Only EasyNetQ wraps a message there. It writes four texts first, and the exception is the only long one. */
bool dialect_may_wrap(struct span prefix) {
    return text_contains(prefix, "\"Exception\"");
}

const char *dialect_unwrap_refusal(const struct dialect_mapping *mapping, struct span body) {
    if (!mapping->is_base64 && !dialect_may_wrap(body))
        return NULL;
    const struct source_origin origin = SOURCE_ORIGIN_UNKNOWN;
    struct dialect_view view;
    dialect_view_init(&view, &(struct dialect_letter){.broker = DIALECT_RABBITMQ,
                                                      .mapping = mapping,
                                                      .value = body,
                                                      .origin = &origin});
    const char *refusal = dialect_prepare(&view).refusal;
    dialect_view_release(&view);
    return refusal;
}

/* -- digests --------------------------------------------------------------------------------- */

static bool digest_content(struct dialect_view *view, uint64_t *ret) {
    const struct json *body = dialect_own_body(view);
    struct span paths = span_str(view->dialect->content), path;
    struct buf text = {.max = SIZE_MAX};
    while (body != NULL && dialect_list_next(&paths, '|', &path)) {
        const struct json *member = json_path_get(body, path);
        if (member == NULL && text.n == 0)
            break;
        if (member != NULL && !json_is(member, JSON_NULL))
            json_dump_exact(member, &text);
        buf_add_byte(&text, '\n');
    }
    bool has_content = text.n > 0;
    if (has_content)
        *ret = hash64(buf_span(&text), 0);
    buf_release(&text);
    return has_content;
}

static bool may_have_envelope(const struct dialect_letter *letter) {
    if (letter->mapping->unwrap.n > 0 || text_starts_with(letter->value, span_str(JSON_IN_BASE64)))
        return true;
    for (const struct dialect *d = dialects; d < dialects + dialect_count; d++)
        if ((d->brokers & letter->broker) &&
            ((d->body_text != NULL && text_contains(letter->value, d->body_text)) ||
             (d->matches_value != NULL && d->matches_value(letter->value))))
            return true;
    return false;
}

uint64_t dialect_digest(const struct dialect_letter *letter) {
    if (!may_have_envelope(letter))
        return hash64(letter->value, 0);
    /* Headers differ between a letter and its next death, so only the value may decide. */
    struct dialect_letter bare = *letter;
    bare.headers = (struct span){0};
    struct dialect_view view;
    dialect_view_init(&view, &bare);
    const struct dialect *d = view.dialect;
    uint64_t digest;
    struct dialect_message m = {.value = letter->value};
    if (unwrap(&view, &m) || d == NULL ||
        !(d->digest != NULL ? d->digest(&view, &digest) : digest_content(&view, &digest)))
        digest = hash64(m.value, 0);
    dialect_view_release(&view);
    return digest;
}
