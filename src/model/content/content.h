/* A payload as a sequence of layers: the stored bytes, then the contents of each wrapper
 * (docs/guides/payloads.md#wrappers). Wrappers are recognized by their bytes alone, so no edit of a header or
 * of another member can change how a value is read. Pure functions; any thread. */
#pragma once

#include "base/json.h"

#define CONTENT_LAYERS_MAX 8
#define CONTENT_INFLATED_BYTES_MAX (4 * 1024 * 1024) /* for all layers together */

enum wrapper {
    WRAPPER_NONE,
    WRAPPER_BASE64,
    WRAPPER_GZIP,
    WRAPPER_ZLIB,
    WRAPPER_SNS,    /* the string member `Message` of a JSON object */
    WRAPPER_CELERY, /* the string member `body` of a JSON object; the next layer is base64 */
};

const char *wrapper_name(enum wrapper w);
/* The member that holds the next layer, or NULL if the wrapper is no JSON object. */
const char *wrapper_member(enum wrapper w);

struct layer {
    struct span text;
    struct json *root;    /* NULL if the text is not JSON */
    enum wrapper wrapper; /* how it holds the next layer; WRAPPER_NONE in the last one */
    struct buf storage;
};

/* The result of content_open. */
struct layers {
    struct layer layers[CONTENT_LAYERS_MAX];
    size_t count;      /* at least 1 */
    const char *error; /* why the last layer could not be unwrapped, or NULL; has no payload data */
    size_t cost_bytes; /* a measure of the work, for callers that limit theirs */
};

/* The first layer borrows `payload`. */
void content_open(struct layers *c, struct span payload);
/* A single layer that is not parsed. The payload is never dereferenced. */
void content_open_opaque(struct layers *c, struct span payload);
void content_release(struct layers *c);
/* Keeps the first `count` layers. */
void content_truncate(struct layers *c, size_t count);
/* Replaces the layer's text with a copy of `text`, and parses it. Inner layers stay as they are. */
void layer_replace(struct layer *l, struct span text);

static inline const struct layer *content_last(const struct layers *c) {
    return &c->layers[c->count - 1];
}

/* True for base64 of JSON or of compressed data. */
bool content_is_encoded_document(struct span text);
/* True if the text of a last layer may hold values in a form that Nixie cannot read: it is binary, in another
 * character encoding, or one run of base64. */
bool content_is_unreadable(struct span text);

/* A quick test without parsing. If it is false, the payload has a single layer, unless the name of a
 * wrapper's member is written with escapes. */
bool content_may_be_wrapped(struct span payload);
