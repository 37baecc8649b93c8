/* One authenticated connection to a broker or proxy. It answers pings and authentication challenges
 * while it is read. A call that returns false or NULL has called source_fail(). */
#pragma once

#include "sources/pulsar/frame.h"
#include "sources/stream.h"

#define PULSAR_TIMEOUT_MS 60000

struct pulsar_connection {
    struct source_context *context;
    struct source_stream *stream;
    char *url;                   /* that it was opened with */
    uint64_t generation;         /* of the token that it sent last */
    size_t message_bytes_max;    /* the broker's limit */
    bool creates_unknown_topics; /* an older broker cannot be asked about one without that risk */
    int64_t read_at, written_at;

    /* The current frame, valid until the next read. */
    Pw__Command *command;
    struct span entry;
    bool is_truncated;

    struct buf in, out;
    size_t consumed; /* bytes of `in`; more than it has while an oversized frame is skipped */

    char *broker; /* for a pool: the URL and the next connection */
    struct pulsar_connection *next;
};

/* Tries the URL's hosts in order. `proxy_to` is NULL, or the HOST:PORT of a broker behind a proxy. */
struct pulsar_connection *pulsar_connect(struct source_context *context, const char *url,
                                         const char *proxy_to);
void pulsar_disconnect(struct pulsar_connection *c); /* and the rest of its pool; accepts NULL */

/* Appends to `out`, which pulsar_flush() sends. */
void pulsar_write(struct pulsar_connection *c, Pw__Command *command);
bool pulsar_flush(struct pulsar_connection *c);
/* Reads the next frame. `command` is NULL if none was complete within wait_ms. */
bool pulsar_read(struct pulsar_connection *c, int wait_ms);
/* Flushes and reads the next frame. A timeout is a failure. */
bool pulsar_await(struct pulsar_connection *c);
/* Invalidates `entry`, and frees the memory of a large one without waiting for the next read. */
void pulsar_discard_entry(struct pulsar_connection *c);
