/* The JSON bodies of requests, read into the structs the engine takes. Pure functions: JSON in,
 * structs or errors out; nothing here asks the engine. One at a time for each struct. Any thread.
 */
#pragma once

#include "base/json.h"
#include "base/limits.h"
#include "engine/messages.h"
#include "model/fields.h"
#include "model/metadata/message_json.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum body_verdict {
    BODY_GOOD,
    BODY_INVALID,   /* errors say why: 422 */
    BODY_TOO_LARGE, /* a payload is over the limit, the first of errors says which: 413 */
};

/* -- enqueue --------------------------------------------------------------------------------- */

struct enqueue_limits {
    size_t payload_bytes_max;
    bool is_for_topic;      /* messages may have a routing key */
    struct span header_key; /* of the header Idempotency-Key; p is NULL when not given */
};

/* Items borrow from the JSON tree and from `bytes`. */
struct enqueue_body {
    bool is_batch;
    size_t count;
    struct message_new items[LIMIT_BATCH];
    struct content contents[LIMIT_BATCH];
    struct buf bytes;
};

void enqueue_body_init(struct enqueue_body *b, size_t body_bytes_max);
void enqueue_body_release(struct enqueue_body *b);
enum body_verdict enqueue_body_read(struct enqueue_body *b, const struct json *v,
                                    const struct enqueue_limits *limits,
                                    struct field_errors *errors);

/* -- claim ----------------------------------------------------------------------------------- */

/* Borrows from the JSON tree. */
struct claim_body {
    struct claim claim;
    bool has_count; /* the reply is a list */
    int64_t wait_ms;
};

/* v may be NULL: all defaults. Errors are added with the prefix; none: the result is good. */
void claim_body_read(struct claim_body *b, const struct json *v, const char *prefix,
                     struct field_errors *errors);

/* -- settle ---------------------------------------------------------------------------------- */

/* The body of one verb on the message `id`; v may be NULL. */
void settle_verb_read(struct settle *s, enum settle_action action, uint64_t id,
                      const struct json *v, struct field_errors *errors);

struct settle_body {
    size_t count;
    struct settle items[LIMIT_BATCH];
    bool has_claim;
    struct claim_body claim;
};

struct item_outcome {
    enum err error;
    enum state state;  /* right after it was settled */
    bool is_uncounted; /* a failure that used no retry */
};

/* A request, and how far it has been carried out. */
struct settle_batch {
    struct settle_body body;
    size_t settled;
    uint8_t queue[LIMIT_QUEUE_NAME]; /* only while it waits for a time slice */
    size_t queue_bytes;
    struct item_outcome outcomes[LIMIT_BATCH];
};

void settle_body_read(struct settle_body *b, const struct json *v, struct field_errors *errors);
