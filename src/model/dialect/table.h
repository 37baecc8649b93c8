/* The table of dialects, and what its rows share. Private to the model. */
#pragma once

#include "model/dialect/dialect.h"
#include "model/metadata/value.h"

#define DIALECT_CUSTOM "custom"
#define JSON_IN_BASE64 "eyJ" /* {" and a letter */

/* A location is a header's name, with dots for the members of a table, or "$." and a path in a JSON body. Lists of
 * locations are separated by '|'. A name that ends with '*' is a prefix. */
struct dialect {
    const char *name;
    unsigned brokers; /* enum dialect_broker */
    bool is_stable;   /* as in docs/reference/stability.md */

    /* Locations that show a failure. NULL: any of `fields`. */
    const char *marks;
    /* Locations that show only the framework. Another row's marks take precedence. */
    const char *signs;
    bool (*matches_value)(struct span value);
    const char *body_text;    /* the body is only parsed if it contains this */
    const char *body_headers; /* the member of the body that holds further headers */
    const char *json_header;  /* the header that holds further headers as a JSON object */
    struct span (*wrapped_headers)(struct dialect_view *view); /* further headers, as a list */
    bool is_prepended; /* the first of repeated headers is the newest */
    /* A producer may use the same names, so `reset` applies only to letters of this dialect. */
    bool is_generic;
    /* The broker's proof that a record was taken also covers all of its retries. */
    bool is_proof_final;
    bool needs_no_broker_origin; /* never applies to what the broker itself dead-lettered */

    const char *prefix; /* of the headers in `fields` */
    const char *fields[DIALECT_FIELD_COUNT];
    void (*parse_error)(struct dialect_failure *f); /* only narrows and moves texts */
    void (*read)(struct dialect_view *view, struct dialect_failure *f);

    const char *reset;   /* headers that a redrive removes */
    const char *counter; /* a header that a redrive sets to 0 */
    /* The location of a count of retries that a source cannot observe, which a job's sample therefore keeps. The framework
     * must still run a message whose retries are used up. */
    const char *retry_count;
    /* Further members of the body that `prepare` resets, or that a retry writes. Paths without "$.". */
    const char *body_state;
    const char *unwrap; /* the path of the original message in the body */
    bool wraps_json;    /* that message is a JSON value, so a string keeps its quotes */
    void (*prepare)(struct dialect_view *view, struct dialect_message *m);

    /* The paths that identify a message whose body also holds retry state. The first must exist. */
    const char *content;
    bool (*digest)(struct dialect_view *view, uint64_t *ret);
};

extern const struct dialect dialects[];
extern const size_t dialect_count;
/* x-error and its companions, which supply the error if the dialect has none. */
extern const struct dialect dialect_plain;

bool dialect_is_proof_final(struct span name);
bool dialect_names_match(const char *names, struct span name);
/* Of the view's dialect; VALUE_NULL or a NULL pointer if there is none. */
struct value dialect_value(struct dialect_view *view, const char *prefix, const char *locations);
struct span dialect_text(struct dialect_view *view, const char *locations);
/* Of the user's mapping. */
struct value dialect_mapped_value(struct dialect_view *view, enum dialect_field field);
struct span dialect_value_text(struct dialect_view *view, struct value value);
/* Decimal text, an integer or its big-endian bytes; -1 if it is invalid. */
int64_t dialect_number(struct value value, int64_t max);

const struct json *dialect_body(struct dialect_view *view); /* NULL unless it is JSON */
/* The same, but only if it contains the dialect's `body_text`. */
const struct json *dialect_own_body(struct dialect_view *view);
/* Decodes JSON in base64, and returns any other value itself. */
struct span dialect_decode_json(struct dialect_view *view, struct span value);

/* Copies the bytes into the view. */
struct span dialect_keep(struct dialect_view *view, struct span bytes);
/* The same for a buffer, which is released. */
struct span dialect_take(struct dialect_view *view, struct buf *bytes);
/* Replaces the JSON value at a path. False, with the text unchanged, if that is impossible. */
bool dialect_set_json(struct dialect_view *view, struct span *text, const char *path,
                      struct span value);
