#include "wire/atom/xml.h"

#include "base/encoding.h"

#include <assert.h>
#include <expat.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>

#if XML_MAJOR_VERSION == 2 && XML_MINOR_VERSION < 9
#define XML_GetCurrentLineNumber64(parser) ((uint64_t)XML_GetCurrentLineNumber(parser))
#define XML_GetCurrentColumnNumber64(parser) ((uint64_t)XML_GetCurrentColumnNumber(parser))
#endif

#define REPLACEMENT "\xEF\xBF\xBD"

bool xml_fail(struct xml_error *error, const char *format, ...) {
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(error->text, sizeof error->text, format, arguments);
    va_end(arguments);
    return false;
}

/* -- reading --------------------------------------------------------------------------------- */

struct reader {
    XML_Parser parser;
    struct arena *arena;
    struct xml_error *error;
    struct xml *open;
    struct xml **link[XML_DEPTH_MAX + 1]; /* where each level's next element goes */
    unsigned depth, count;
    struct buf text;
    bool has_failed; /* expat may call further handlers after it is stopped */
};

static void stop(struct reader *r) {
    r->has_failed = true;
    (void)XML_StopParser(r->parser, XML_FALSE);
}

static const char *local_name(const char *name) {
    const char *colon = strrchr(name, ':');
    return colon != NULL ? colon + 1 : name;
}

static const char *keep_local_name(struct reader *r, const char *name) {
    name = local_name(name);
    return arena_copy(r->arena, name, strlen(name) + 1);
}

static void on_start(void *ctx, const char *name, const char **attributes) {
    struct reader *r = ctx;
    if (r->has_failed)
        return;
    if (r->depth == XML_DEPTH_MAX || r->count++ == XML_ELEMENTS_MAX) {
        xml_fail(r->error, "The XML may have at most %d elements and %d levels.", XML_ELEMENTS_MAX,
                 XML_DEPTH_MAX);
        stop(r);
        return;
    }
    struct xml *x = arena_alloc(r->arena, sizeof *x);
    *x = (struct xml){.name = keep_local_name(r, name), .type = "", .parent = r->open};
    bool is_nil = false;
    for (; attributes[0] != NULL; attributes += 2) {
        if (strcmp(local_name(attributes[0]), "type") == 0)
            x->type = keep_local_name(r, attributes[1]);
        is_nil |=
            strcmp(local_name(attributes[0]), "nil") == 0 && strcmp(attributes[1], "true") == 0;
    }
    if (!is_nil || r->depth == 0) {
        *r->link[r->depth] = x;
        r->link[r->depth] = &x->next;
    }
    r->link[++r->depth] = &x->children;
    r->open = x;
    buf_clear(&r->text);
}

static void on_end(void *ctx, const char *name) {
    (void)name;
    struct reader *r = ctx;
    if (r->has_failed)
        return;
    if (r->open->children == NULL && r->text.n > 0)
        r->open->text = span_of(arena_copy(r->arena, r->text.p, r->text.n), r->text.n);
    buf_clear(&r->text);
    r->open = r->open->parent;
    r->depth--;
}

static void on_text(void *ctx, const char *text, int n) {
    buf_add(&((struct reader *)ctx)->text, text, (size_t)n);
}

static void on_doctype(void *ctx, const char *name, const char *system_id, const char *public_id,
                       int has_subset) {
    (void)name;
    (void)system_id;
    (void)public_id;
    (void)has_subset;
    struct reader *r = ctx;
    xml_fail(r->error, "The XML must not have a document type declaration.");
    stop(r);
}

const struct xml *xml_parse(struct span text, struct arena *arena, struct xml_error *error) {
    if (text.n == 0 || text.n > XML_BYTES_MAX) {
        xml_fail(error, "The XML must have 1 to %d bytes.", XML_BYTES_MAX);
        return NULL;
    }
    /* .NET declares UTF-16 in texts that it then sends as UTF-8. */
    const char *encoding = encoding_read(text).error == NULL ? "UTF-8" : NULL;
    struct reader r = {.parser = XML_ParserCreate(encoding), .arena = arena, .error = error};
    assert(r.parser != NULL);
    struct xml *root = NULL;
    r.link[0] = &root;
    buf_init(&r.text, SIZE_MAX);
    XML_SetUserData(r.parser, &r);
    XML_SetElementHandler(r.parser, on_start, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    bool is_good =
        XML_Parse(r.parser, (const char *)text.p, (int)text.n, XML_TRUE) == XML_STATUS_OK;
    if (!is_good && !r.has_failed)
        xml_fail(error, "The XML is invalid at line %" PRIu64 ", column %" PRIu64 ": %s.",
                 XML_GetCurrentLineNumber64(r.parser), XML_GetCurrentColumnNumber64(r.parser) + 1,
                 XML_ErrorString(XML_GetErrorCode(r.parser)));
    XML_ParserFree(r.parser);
    buf_release(&r.text);
    return is_good ? root : NULL;
}

const struct xml *xml_child(const struct xml *parent, const char *name) {
    const struct xml *x = parent != NULL ? parent->children : NULL;
    while (x != NULL && strcmp(x->name, name) != 0)
        x = x->next;
    return x;
}

struct span xml_child_text(const struct xml *parent, const char *name) {
    const struct xml *x = xml_child(parent, name);
    return x != NULL ? x->text : (struct span){0};
}

/* -- writing --------------------------------------------------------------------------------- */

static void add_utf8(struct buf *out, struct span text) {
    for (size_t i = 0; i < text.n; i++) {
        uint8_t c = text.p[i];
        if (c == 0xEF && text.p[i + 1] == 0xBF && text.p[i + 2] >= 0xBE) { /* U+FFFE, U+FFFF */
            buf_add_str(out, REPLACEMENT);
            i += 2;
        } else if (c == '<' || c == '>' || c == '&') {
            buf_add_str(out, c == '<' ? "&lt;" : c == '>' ? "&gt;" : "&amp;");
        } else if (c == '"' || c == '\r') {
            buf_printf(out, "&#%d;", c);
        } else if (c < ' ' && c != '\n' && c != '\t') {
            buf_add_str(out, REPLACEMENT);
        } else {
            buf_add_byte(out, c);
        }
    }
}

void xml_add_text(struct buf *out, struct span text) {
    struct buf repaired;
    buf_init(&repaired, SIZE_MAX);
    if (!span_is_utf8(text)) {
        encoding_repair(text, &repaired);
        text = buf_span(&repaired);
    }
    add_utf8(out, text);
    buf_release(&repaired);
}

void xml_add_element(struct buf *out, const char *name, struct span text) {
    buf_printf(out, "<%s>", name);
    xml_add_text(out, text);
    buf_printf(out, "</%s>", name);
}

void xml_add_number(struct buf *out, const char *name, uint64_t n) {
    buf_printf(out, "<%s>%llu</%s>", name, (unsigned long long)n, name);
}
