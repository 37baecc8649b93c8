#include "model/content/content.h"

#include "base/ascii.h"
#include "base/base64.h"
#include "base/encoding.h"
#include "base/gzip.h"
#include "base/json_member.h"
#include "base/text_search.h"

enum { BASE64_SAMPLE_BYTES = 16, ENCODED_BYTES_MIN = 40 };

const char *wrapper_name(enum wrapper w) {
    static const char *const names[] = {NULL, "base64", "gzip", "zlib", "sns", "celery"};
    return names[w];
}

const char *wrapper_member(enum wrapper w) {
    return w == WRAPPER_SNS ? "Message" : w == WRAPPER_CELERY ? "body" : NULL;
}

/* -- recognizing wrappers -------------------------------------------------------------------- */

static enum wrapper compression_of(struct span text) {
    if (text.n >= 3 && memcmp(text.p, "\x1f\x8b\x08", 3) == 0)
        return WRAPPER_GZIP;
    /* The two-byte header of zlib with the usual window is a multiple of 31. */
    return text.n >= 2 && text.p[0] == 0x78 && (0x7800 + text.p[1]) % 31 == 0 ? WRAPPER_ZLIB
                                                                              : WRAPPER_NONE;
}

/* Tests only the first bytes. A backslash may escape a slash or a line break. */
static bool begins_like_base64(struct span text) {
    size_t n = 0;
    while (n < text.n && n < BASE64_SAMPLE_BYTES &&
           (is_letter(text.p[n]) || is_digit(text.p[n]) || memchr("+/=\\", text.p[n], 4) != NULL))
        n++;
    return n == BASE64_SAMPLE_BYTES || (n >= 4 && (n == text.n || memchr("\"\r\n", text.p[n], 3)));
}

static bool decode_base64(struct span text, struct buf *out) {
    return text.p != NULL && begins_like_base64(text) && base64_decode_lines(text, out) == OK;
}

/* Many plain words are valid base64, so the decoded bytes must have a known form. */
static bool has_known_form(struct span text) {
    struct json *root = json_parse_container(text);
    json_free(root);
    return root != NULL || compression_of(text) != WRAPPER_NONE;
}

bool content_is_encoded_document(struct span text) {
    struct buf decoded = {.max = SIZE_MAX};
    bool is_document = decode_base64(text, &decoded) && has_known_form(buf_span(&decoded));
    buf_release(&decoded);
    return is_document;
}

/* The marker members only add envelopes whose content has no known form. */
static enum wrapper envelope_of(const struct json *root) {
    struct span text = member_text(root, wrapper_member(WRAPPER_SNS));
    if (text.n > 0 && (json_get(root, "TopicArn") != NULL || has_known_form(text) ||
                       content_is_encoded_document(text)))
        return WRAPPER_SNS;
    text = member_text(root, wrapper_member(WRAPPER_CELERY));
    const struct span encoding = member_text(json_get(root, "properties"), "body_encoding");
    return text.n > 0 && (span_equal_str(encoding, "base64") || content_is_encoded_document(text))
               ? WRAPPER_CELERY
               : WRAPPER_NONE;
}

static struct span after(struct span text, const uint8_t *p) {
    return span_of(p, (size_t)(text.p + text.n - p));
}

/* The position after the first occurrence of the quoted name, or NULL. The quotes are not part of the needle,
 * because JSON has too many of them. */
static const uint8_t *find_name(struct span text, const char *name) {
    const struct span needle = span_str(name);
    for (const uint8_t *p; (p = text_find(text, needle)) != NULL;
         text = after(text, p + needle.n)) {
        const struct span rest = after(text, p + needle.n);
        if (p > text.p && p[-1] == '"' && rest.n > 0 && rest.p[0] == '"' &&
            memcmp(p, name, needle.n) == 0)
            return rest.p + 1;
    }
    return NULL;
}

bool content_may_be_wrapped(struct span payload) {
    if (compression_of(payload) != WRAPPER_NONE || begins_like_base64(payload) ||
        find_name(payload, wrapper_member(WRAPPER_SNS)) != NULL)
        return true;
    for (const uint8_t *p; (p = find_name(payload, wrapper_member(WRAPPER_CELERY))) != NULL;) {
        payload = after(payload, p);
        while (payload.n > 0 && memchr(": \t\r\n", payload.p[0], 5) != NULL)
            payload = after(payload, payload.p + 1);
        if (payload.n > 0 && payload.p[0] == '"' &&
            begins_like_base64(after(payload, payload.p + 1)))
            return true;
    }
    return false;
}

/* -- layers ---------------------------------------------------------------------------------- */

static void layer_parse(struct layer *l) {
    l->root = l->text.n > 0 ? json_parse_foreign(l->text, &(struct json_error){0}) : NULL;
}

static enum wrapper inflate(struct layers *c, struct span text, size_t *room, struct buf *out) {
    const enum wrapper format = compression_of(text);
    const enum err err = gzip_inflate(text, *room, out);
    c->cost_bytes += out->n;
    if (err == OK) {
        *room -= out->n;
        return format;
    }
    if (err == ERR_TOO_LARGE)
        c->error = "the decompressed payload exceeds 4 MiB";
    else if (format == WRAPPER_GZIP) /* plain text can begin like zlib */
        c->error = "the compressed payload is damaged";
    return WRAPPER_NONE;
}

/* Appends the text of the layer within the last one, and returns the wrapper. */
static enum wrapper unwrap(struct layers *c, size_t *room, struct buf *out) {
    const struct layer *l = content_last(c);
    if (l->root != NULL) {
        const enum wrapper envelope = envelope_of(l->root);
        if (envelope != WRAPPER_NONE)
            buf_add_span(out, member_text(l->root, wrapper_member(envelope)));
        return envelope;
    }
    if (compression_of(l->text) != WRAPPER_NONE)
        return inflate(c, l->text, room, out);
    const bool is_expected = c->count > 1 && l[-1].wrapper == WRAPPER_CELERY;
    return decode_base64(l->text, out) && (is_expected || has_known_form(buf_span(out)))
               ? WRAPPER_BASE64
               : WRAPPER_NONE;
}

void content_open_opaque(struct layers *c, struct span payload) {
    c->layers[0] = (struct layer){.text = payload, .storage.max = SIZE_MAX};
    c->count = 1;
    c->error = NULL;
    c->cost_bytes = 0;
}

void content_open(struct layers *c, struct span payload) {
    content_open_opaque(c, payload);
    layer_parse(&c->layers[0]);
    for (size_t room = CONTENT_INFLATED_BYTES_MAX;;) {
        struct buf inner = {.max = SIZE_MAX};
        const enum wrapper wrapper = unwrap(c, &room, &inner);
        if (wrapper != WRAPPER_NONE && c->count == CONTENT_LAYERS_MAX) {
            struct layer *last = &c->layers[c->count - 1];
            json_free(last->root);
            last->root = NULL; /* so that a mask hides it whole */
            c->error = "the payload has too many wrappers";
        }
        if (wrapper == WRAPPER_NONE || c->error != NULL) {
            buf_release(&inner);
            return;
        }
        c->layers[c->count - 1].wrapper = wrapper;
        c->layers[c->count] = (struct layer){.text = buf_span(&inner), .storage = inner};
        layer_parse(&c->layers[c->count++]);
        c->cost_bytes += inner.n;
    }
}

/* Such as base64 of a pickle, or with another alphabet. */
static bool looks_encoded(struct span text) {
    bool has_lower = false, has_upper = false;
    for (size_t i = 0; i < text.n; i++) {
        const uint8_t c = text.p[i];
        if (!is_letter(c) && !is_digit(c) && memchr("+/=-_\r\n", c, 7) == NULL)
            return false;
        has_lower |= is_lower(c);
        has_upper |= is_upper(c);
    }
    return text.n >= ENCODED_BYTES_MIN && has_lower && has_upper;
}

bool content_is_unreadable(struct span text) {
    return text.n > 0 && (text.p == NULL || !span_is_utf8(text) ||
                          memchr(text.p, '\0', text.n) != NULL || looks_encoded(text));
}

void content_truncate(struct layers *c, size_t count) {
    while (c->count > count) {
        struct layer *l = &c->layers[--c->count];
        json_free(l->root);
        buf_release(&l->storage);
    }
    if (count > 0)
        c->layers[count - 1].wrapper = WRAPPER_NONE;
}

void content_release(struct layers *c) {
    content_truncate(c, 0);
}

void layer_replace(struct layer *l, struct span text) {
    json_free(l->root);
    buf_clear(&l->storage);
    buf_add_span(&l->storage, text);
    l->text = buf_span(&l->storage);
    layer_parse(l);
}
