/* What frameworks record in a dead letter, and what must change before they can handle it again (docs/sources/frameworks.md).
 * Letters are untrusted. Pure functions; any thread. */
#pragma once

#include "base/arena.h"
#include "model/message.h"
#include "model/metadata/value.h"
#include "model/source_record.h"

enum dialect_broker {
    DIALECT_KAFKA = 1 << 0,
    DIALECT_RABBITMQ = 1 << 1,
    DIALECT_SQS = 1 << 2,
    DIALECT_OTHER_BROKER = 1 << 3,
};

enum dialect_field {
    DIALECT_TOPIC,
    DIALECT_PARTITION,
    DIALECT_OFFSET,
    DIALECT_TIMESTAMP,
    DIALECT_CONSUMER,
    DIALECT_ATTEMPTS,
    DIALECT_ERROR_CLASS,
    DIALECT_ERROR,
    DIALECT_TRACE,
    /* Users can map the fields above. */
    DIALECT_CAUSE_CLASS,
    DIALECT_TASK, /* stands in for the error class if there is no error */
    DIALECT_EXCHANGE,
    DIALECT_ROUTING_KEY,
    DIALECT_HANDLER, /* the application's name for a consumer, which the broker does not know */
    DIALECT_FIELD_COUNT,
};
#define DIALECT_MAPPED_COUNT DIALECT_CAUSE_CLASS

/* A user's own dialect. What is not set is empty. */
struct dialect_mapping {
    struct span headers[DIALECT_MAPPED_COUNT]; /* names */
    struct span paths[DIALECT_MAPPED_COUNT];   /* in a JSON body (base/json_edit.h) */
    struct span unwrap;                        /* the path of the original message */
    bool is_base64;                            /* the original message is encoded */
    struct span reset;                         /* header patterns, separated by commas */
};

struct dialect_letter {
    enum dialect_broker broker;
    const struct dialect_mapping *mapping;
    struct span headers; /* a header list (model/metadata/value.h) */
    struct span key, value;
    /* What the broker recorded, or what was stored. */
    const struct source_origin *origin;
    enum reason reason;
    struct span routing_key; /* with which it reached the dead-letter queue, if known */
};

struct dialect_headers {
    const struct typed_header *items;
    size_t count;
};

/* A letter with its dialect. Results borrow from the view and from the letter. */
struct dialect_view {
    struct dialect_letter letter;
    const struct dialect *dialect; /* NULL: none */
    struct dialect_headers broker_headers;
    /* Also those that the dialect keeps in the body or in one header. */
    struct dialect_headers headers;
    /* On Kafka, the dialect's headers are newer than the mapped ones. */
    bool is_mapping_stale;
    bool
        keeps_retry_count; /* set by the caller of dialect_prepare: a failure must return at once */

    struct span body_text; /* the value, decoded if it is JSON in base64 */
    struct json *body;
    bool is_body_parsed;
    struct arena memory;
};

void dialect_view_init(struct dialect_view *view, const struct dialect_letter *letter);
void dialect_view_release(struct dialect_view *view);
/* The name of the framework that the content shows, or NULL. */
const char *dialect_framework(const struct dialect_view *view);

/* The newest failure. Unknown texts have a NULL pointer, and unknown numbers are -1. Texts may be invalid UTF-8. */
struct dialect_failure {
    const char *name; /* NULL: no dialect */
    /* The framework or the application moved the letter, so the broker's origin does not apply. */
    bool is_republished;
    bool is_topic_inferred; /* from a naming convention */
    struct span texts[DIALECT_FIELD_COUNT];
    int64_t partition, offset, timestamp, attempts;
    struct span root_class; /* the innermost cause */
    bool is_error_weak;     /* a task's name or a header that the producer may have set */
};

struct dialect_failure dialect_read(struct dialect_view *view);

/* What a redrive sends. */
struct dialect_message {
    struct span headers, key, value;
    struct span properties; /* of AMQP 0-9-1, with unfiltered headers, if the body wrapped them */
    /* Clauses for the operator, or NULL: why a second failure would be lost; a change in meaning. */
    const char *obstacle, *note;
    /* Why the original cannot be restored (static), or NULL. The letter is then unchanged, and must not be sent. */
    const char *refusal;
};

struct dialect_message dialect_prepare(struct dialect_view *view);
/* True if the letter has used retries that `keeps_retry_count` would not give back. */
bool dialect_has_retry_count(struct dialect_view *view);

/* The refusal for a body in a local error queue. */
const char *dialect_unwrap_refusal(const struct dialect_mapping *mapping, struct span body);
#define DIALECT_PREFIX_BYTES 1024
/* False if a body that begins with these bytes has no such refusal without a mapping. */
bool dialect_may_wrap(struct span prefix);

/* A hash of the application's message, without envelopes and retry state. */
uint64_t dialect_digest(const struct dialect_letter *letter);

/* True if the header holds failure or retry state in a letter of the named dialect. */
bool dialect_is_failure_header(enum dialect_broker broker, const struct dialect_mapping *mapping,
                               struct span dialect, struct span name);

/* True if a redrive of this message resets the field, or if the framework's retries write it. `path` is the name of a header or of a
 * member of the JSON body, with dots between nested names. */
bool dialect_is_failure_field(struct dialect_view *view, bool is_in_body, struct span path);

/* Takes the next item of a list such as "a, b", without spaces around it. False at the end. */
bool dialect_list_next(struct span *list, char separator, struct span *ret_item);
