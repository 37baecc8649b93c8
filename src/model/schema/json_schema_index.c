#include "model/schema/json_schema_index.h"

#include "base/mem.h"
#include "model/schema/decode_limits.h"

#include <ctype.h>
#include <stdlib.h>

enum { DEFAULT_DRAFT = 7, URI_BYTES_MAX = 2048 }; /* the default is that of Confluent's registry */

/* A document, a subschema with `$id`, or an anchor. */
struct schema_entry {
    char *uri;
    struct subschema schema;
};

static const char *text_of(const struct json *object, const char *name) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_STRING) ? (const char *)json_string(v).p : NULL;
}

/* -- URIs (RFC 3986, section 5.2) ------------------------------------------------------------ */

/* The length of "scheme:" and of "//authority", as far as the URI has them. */
static size_t origin_bytes(const char *uri, bool with_authority) {
    size_t n = strcspn(uri, ":/?#");
    n = uri[n] == ':' ? n + 1 : 0;
    return with_authority && strncmp(uri + n, "//", 2) == 0 ? n + 2 + strcspn(uri + n + 2, "/?#")
                                                            : n;
}

static void remove_last_segment(struct buf *uri, size_t origin) {
    while (uri->n > origin && uri->p[uri->n - 1] != '/')
        uri->n--;
}

/* The result has no fragment. The caller frees it. */
static char *uri_resolve(const char *base, const char *reference) {
    struct buf uri;
    buf_init(&uri, SIZE_MAX);
    const char *end = reference + strcspn(reference, "#");
    size_t origin = origin_bytes(base, reference[0] != '/' || reference[1] != '/');
    if (origin_bytes(reference, false) == 0)
        buf_add(&uri, base, *reference == '/' ? origin : strlen(base));
    if (reference < end)
        remove_last_segment(&uri, origin);
    if (reference < end && *reference != '/' && uri.n == origin &&
        origin > origin_bytes(base, false))
        buf_add_byte(&uri, '/');
    for (const char *p = reference; p < end;) {
        size_t n = strcspn(p, "/#");
        n += p[n] == '/';
        if (strncmp(p, "../", 3) == 0 && uri.n > origin + 1) {
            uri.n--;
            remove_last_segment(&uri, origin);
        } else if (strncmp(p, "./", 2) != 0 && strncmp(p, "../", 3) != 0) {
            buf_add(&uri, p, n);
        }
        p += n;
    }
    buf_add_byte(&uri, '\0');
    return (char *)uri.p;
}

/* -- indexing -------------------------------------------------------------------------------- */

static unsigned draft_of(const struct json *schema, unsigned inherited) {
    static const struct {
        const char *path;
        unsigned draft;
    } drafts[] = {{"draft-04/", 4},         {"draft-06/", 6},         {"draft-07/", 7},
                  {"draft/2019-09/", 2019}, {"draft/2020-12/", 2020}, {"schema", DEFAULT_DRAFT}};
    static const char site[] = "//json-schema.org/";
    const char *uri = text_of(schema, "$schema");
    if (uri == NULL)
        return inherited;
    const char *path = strstr(uri, site);
    for (size_t i = 0; path != NULL && i < sizeof drafts / sizeof drafts[0]; i++)
        if (strncmp(path + strlen(site), drafts[i].path, strlen(drafts[i].path)) == 0)
            return drafts[i].draft;
    return 0;
}

/* Up to draft 7, `$ref` disables the keywords beside it. */
static const char *id_of(struct subschema s) {
    if (s.draft <= 7 && json_get(s.json, "$ref") != NULL)
        return NULL;
    return text_of(s.json, s.draft == 4 ? "id" : "$id");
}

/* Takes ownership of the URI. */
static bool add_entry(struct schema_index *x, char *uri, struct subschema s) {
    x->entries = mem_grow(x->entries, (x->count + 1) * sizeof *x->entries);
    x->entries[x->count++] = (struct schema_entry){uri, s};
    return x->count <= SCHEMA_NAMED_TYPES_MAX && strlen(uri) <= URI_BYTES_MAX;
}

static bool add_anchor(struct schema_index *x, struct subschema s, const char *name) {
    if (name == NULL || *name == '\0')
        return true;
    struct buf uri;
    buf_init(&uri, SIZE_MAX);
    buf_printf(&uri, "%s#%s", s.base, name);
    buf_add_byte(&uri, '\0');
    return add_entry(x, (char *)uri.p, s);
}

static bool add_subschemas(struct schema_index *x, struct subschema *s, unsigned depth);

static bool add_items(struct schema_index *x, struct subschema outer, const struct json *container,
                      unsigned depth) {
    for (size_t i = 0; i < json_count(container); i++) {
        struct subschema item = {json_item(container, i), outer.base, outer.draft};
        if (!add_subschemas(x, &item, depth + 1))
            return false;
    }
    return true;
}

/* Also completes `s` with its own draft and base. */
static bool add_subschemas(struct schema_index *x, struct subschema *s, unsigned depth) {
    static const char *const data[] = {"const", "default", "enum", "examples", NULL};
    static const char *const maps[] = {"$defs",
                                       "definitions",
                                       "properties",
                                       "dependencies",
                                       "dependentSchemas",
                                       "patternProperties",
                                       NULL};
    if (depth > 2 * DECODE_DEPTH_MAX)
        return false;
    if (!json_is(s->json, JSON_OBJECT))
        return add_items(x, *s, s->json, depth);
    s->draft = draft_of(s->json, s->draft);
    const char *id = id_of(*s), *fragment = id != NULL ? strchr(id, '#') : NULL;
    if (id != NULL && id != fragment) {
        char *uri = uri_resolve(s->base, id);
        s->base = uri;
        if (!add_entry(x, uri, *s))
            return false;
    }
    bool ok = add_anchor(x, *s, fragment != NULL ? fragment + 1 : NULL) &&
              add_anchor(x, *s, text_of(s->json, "$anchor")) &&
              add_anchor(x, *s, text_of(s->json, "$dynamicAnchor"));
    for (size_t i = 0; ok && i < json_count(s->json); i++) {
        struct subschema inner = {json_member_at(s->json, i), s->base, s->draft};
        if (span_is_one_of(json_name_at(s->json, i), maps))
            ok = add_items(x, *s, inner.json, depth);
        else if (!span_is_one_of(json_name_at(s->json, i), data))
            ok = add_subschemas(x, &inner, depth + 1);
    }
    return ok;
}

static bool add_document(struct schema_index *x, const char *name, struct subschema *s) {
    size_t i = x->count;
    char *uri = uri_resolve("", name);
    s->base = uri;
    bool ok = add_entry(x, uri, *s) && add_subschemas(x, s, 0);
    x->entries[i].schema = *s;
    return ok;
}

bool schema_index_init(struct schema_index *x, struct span text) {
    struct json_error ignored;
    *x = (struct schema_index){
        .documents = text.n <= SCHEMA_BYTES_MAX ? json_parse_foreign(text, &ignored) : NULL};
    size_t count = json_is(x->documents, JSON_ARRAY) ? json_count(x->documents) : 0;
    if (count % 2 == 0)
        return false;
    x->root = (struct subschema){.json = json_at(x->documents, count - 1), .draft = DEFAULT_DRAFT};
    bool ok = add_document(x, "", &x->root);
    for (size_t i = 0; ok && i + 1 < count; i += 2) {
        const struct json *name = json_at(x->documents, i);
        struct subschema s = {.json = json_at(x->documents, i + 1), .draft = x->root.draft};
        ok = json_is(name, JSON_STRING) && add_document(x, (const char *)json_string(name).p, &s);
    }
    return ok;
}

void schema_index_release(struct schema_index *x) {
    for (size_t i = 0; i < x->count; i++)
        free(x->entries[i].uri);
    free(x->entries);
    json_free(x->documents);
}

/* -- resolving ------------------------------------------------------------------------------- */

struct subschema schema_index_enter(const struct schema_index *x, struct subschema outer,
                                    const struct json *json) {
    struct subschema s = {json, outer.base, draft_of(json, outer.draft)};
    size_t count = id_of(s) != NULL ? x->count : 0;
    for (size_t i = 0; i < count; i++)
        if (x->entries[i].schema.json == json)
            return x->entries[i].schema;
    return s;
}

/* An empty `anchor` finds the resource itself. */
static struct subschema find(const struct schema_index *x, const char *uri, const char *anchor) {
    size_t n = strlen(uri);
    for (size_t i = 0; i < x->count; i++)
        if (strncmp(x->entries[i].uri, uri, n) == 0 && strcmp(x->entries[i].uri + n, anchor) == 0)
            return x->entries[i].schema;
    return (struct subschema){0};
}

static struct subschema find_resource(const struct schema_index *x, const char *base,
                                      const char *reference) {
    char *uri = uri_resolve(base, reference);
    struct subschema s = find(x, uri, "");
    free(uri);
    return s;
}

/* Decodes one token of a JSON Pointer in a URI, and returns its end. */
static const char *read_token(const char *p, struct buf *token) {
    buf_clear(token);
    for (; *p != '\0' && *p != '/'; p++) {
        if (*p == '%' && isxdigit((uint8_t)p[1]) && isxdigit((uint8_t)p[2])) {
            buf_add_byte(token, (uint8_t)strtoul((const char[]){p[1], p[2], '\0'}, NULL, 16));
            p += 2;
        } else if (*p == '~' && (p[1] == '0' || p[1] == '1')) {
            buf_add_byte(token, *++p == '0' ? '~' : '/');
        } else {
            buf_add_byte(token, (uint8_t)*p);
        }
    }
    buf_add_byte(token, '\0');
    return p;
}

static struct subschema follow_pointer(const struct schema_index *x, struct subschema s,
                                       const char *pointer) {
    struct buf token;
    buf_init(&token, SIZE_MAX);
    while (s.json != NULL && *pointer == '/') {
        pointer = read_token(pointer + 1, &token);
        const char *name = (const char *)token.p;
        char *end;
        size_t index = strtoul(name, &end, 10);
        bool is_item =
            json_is(s.json, JSON_ARRAY) && end > name && *end == '\0' && index < json_count(s.json);
        s = schema_index_enter(x, s, is_item ? json_at(s.json, index) : json_get(s.json, name));
    }
    buf_release(&token);
    return s;
}

struct subschema schema_index_resolve(const struct schema_index *x, struct subschema from,
                                      const char *reference) {
    struct subschema s = find_resource(x, from.base, reference);
    if (s.json == NULL) /* a registry names a reference as it is written */
        s = find_resource(x, "", reference);
    const char *fragment = strchr(reference, '#');
    if (s.json == NULL || fragment == NULL || fragment[1] == '\0')
        return s;
    return fragment[1] == '/' ? follow_pointer(x, s, fragment + 1) : find(x, s.base, fragment);
}
