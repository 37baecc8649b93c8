/* The attributes of a message. They are carried in its headers, so that other protocols see them: a String is a text,
 * a Number that is a whole one is a number, a Binary is {"base64": "..."} as bytes of AMQP are. Any other type is named
 * in the header AWS.DataTypes, the trace in AWS.TraceHeader, a deduplication id in AWS.DeduplicationId: no attribute may
 * have such a name. */
#pragma once

#include "model/metadata/metadata.h"
#include "sqs/call.h"

struct attribute {
    struct span name, type, value;
};

struct attributes {
    struct attribute *items; /* by name */
    size_t n;
    struct json *memory; /* where texts lie: this, or who gave them */
    struct buf bytes;
    size_t size;               /* of names, types and values: what counts as a message's */
    struct span trace;         /* AWSTraceHeader; empty: none */
    struct span deduplication; /* MessageDeduplicationId, if it was given; the same */
};

void attributes_release(struct attributes *a);

/* Those that an entry of the request sends. False: the call failed. In any case attributes_release. */
bool attributes_read(struct call *c, const struct json *entry, struct attributes *a);
/* Appends them as JSON headers, except the standard properties; nothing when there are none. */
void attributes_put_headers(const struct attributes *a, struct buf *out);
/* Appends an envelope with the standard properties; nothing when there are none. */
void attributes_put_envelope(const struct attributes *a, struct buf *out);

/* The headers and standard properties of a message that `names` ask for: "All", "*", ".*", a name, or a prefix
 * "foo.*". Spans may point into the message. */
void attributes_of_message(const struct message_view *m, const struct json *names,
                           struct attributes *a);
/* Adds the attribute that marks a base64-encoded body, if `names` ask for it. */
void attributes_mark_base64(const struct json *names, struct attributes *a);
/* Says them, and their MD5, when there are any. */
void attributes_answer(const struct attributes *a, struct answer *out);
void attributes_md5(const struct attributes *a, char ret[static 33]);
/* That of the system attributes, which is the trace's. */
void attributes_trace_md5(const struct attributes *a, char ret[static 33]);
