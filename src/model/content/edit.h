/* Makes the headers and the payload of a message's edited copy (docs/protocols/http-api/dead-letters.md#patches). Single edits, their
 * dry runs, plans and jobs all use it, through engine_edit_content. Pure functions; any thread. */
#pragma once

#include "model/content/reader.h"

/* Either a patch, or replacements in which placeholders stand for masked values. */
struct content_edit {
    struct span patch;
    bool has_headers, has_payload;
    bool is_decoded; /* `payload` replaces the decoded value instead of the stored bytes */
    struct span headers, payload;
};

struct edit_source {
    const struct message_view *original; /* with `decoded` if it has a schema, and not masked */
    const struct message_view *shown;    /* masked */
    struct message_reader *reader;       /* has `shown` open */
    struct span record_schema;           /* the Avro schema of a JSON payload, or empty */
};

struct edited_content {
    struct buf headers, payload;
    bool is_new_payload; /* it has no part of the original */
    /* After a failure: */
    const char *field; /* the member of the request */
    char error[352];   /* contains no masked data */
};

/* The payload may be as large as `payload_bytes_max` or the original. */
void edited_content_init(struct edited_content *c, const struct message_view *original,
                         size_t payload_bytes_max);
void edited_content_release(struct edited_content *c);

/* ERR_INVALID or ERR_TOO_LARGE, with `field` and `error` set. */
enum err content_edit_apply(const struct content_edit *edit, const struct edit_source *source,
                            struct edited_content *out) MUST_CHECK;
/* Sets the error and returns ERR_INVALID. */
enum err edited_content_refuse(struct edited_content *c, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
