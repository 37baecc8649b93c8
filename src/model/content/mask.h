/* Masks hide payload fields and headers from people (docs/operations/security.md#masking). A queue's mask is a JSON array
 * of paths (model/content/path.h). Content that cannot be inspected is hidden whole.
 * Pure functions; any thread. */
#pragma once

#include "base/redact.h"
#include "model/content/content.h"
#include "model/fields.h"

#define MASK_PLACEHOLDER "[masked]"
#define MASK_ERROR "error"   /* the entry that reduces errors to their classes and frames */
#define MASK_RESULT "result" /* the entry that hides the results of successes */
#define MASK_PATHS_MAX 32
#define MASK_PATH_BYTES 200
#define MASK_PAYLOAD_BYTES (256 * 1024) /* a larger payload is not parsed */

/* Validates the policy member. */
void mask_check(const struct json *mask, struct field_errors *errors);
/* True if `mask` has every entry of `other`. NULL is an empty mask. */
bool mask_includes(const struct json *mask, const struct json *other);
/* Appends a mask that hides everything that either does; if it would have too many entries, one that hides all content.
 * False, with nothing appended, if `mask` is enough. */
bool mask_merge(const struct json *mask, const struct json *other, struct buf *out);

struct mask_paths {
    struct path **items;
    size_t count;
};

/* The compiled entries of one or more queues. Starts as zeros, which is the empty mask. */
struct mask {
    struct mask_paths payload, headers;
    bool hides_errors, hides_results;
    /* The places from which a source's own mapping reads errors. */
    struct mask_paths error_headers;
    bool has_errors_in_payload;
};

void mask_add(struct mask *m, const struct json *entries); /* NULL adds nothing */
void mask_add_entry(struct mask *m, struct span entry);
void mask_add_error_header(struct mask *m, struct span name);
void mask_release(struct mask *m);

static inline bool mask_is_empty(const struct mask *m) {
    return m->payload.count + m->headers.count == 0 && !m->hides_errors;
}

/* Both return true if they hid anything, and add the hidden strings and numbers to `hidden`. */

/* Masks every layer in place. With `is_numbered`, members are Protobuf field numbers: nested types are only
 * inferred and names are unknown, so a path hides its whole first field, or everything. */
bool mask_content(const struct mask *m, struct layers *c, bool is_numbered,
                  struct redactor *hidden);
/* Appends the masked headers; ignore `out` if the result is false. `hides_summaries` also hides the
 * headers in which a framework repeats the payload. */
bool mask_headers(const struct mask *m, struct span headers, bool hides_summaries, struct buf *out,
                  struct redactor *hidden);

/* Adds the strings and numbers of `v` to `hidden`, with the spellings in which errors quote them. */
void mask_note_value(struct redactor *hidden, const struct json *v);
/* The same for the decoded fields of a text such as "a=1&b=2". */
void mask_note_form(struct redactor *hidden, struct span text);

/* True for a header in which a framework repeats the payload. */
bool mask_is_summary(struct span name);
/* True for a string that may be an encoded object, which may contain a masked field. */
bool mask_may_embed_object(const struct json *value);
bool mask_is_placeholder(const struct json *value);
bool mask_has_placeholder(struct span text);
