/* A blocking TCP or TLS connection to a broker, configured by TRANSPORT_OPTIONS. A call that fails has
 * called source_fail(). One thread at a time. */
#pragma once

#include "sources/transport.h"

struct source_stream;

/* `address` is HOST:PORT, with an IPv6 address in brackets. */
struct source_stream *source_stream_open(struct source_context *context, const char *address,
                                         bool uses_tls);
void source_stream_close(struct source_stream *s); /* accepts NULL */
/* For poll(), after a read has returned no data. */
int source_stream_socket(const struct source_stream *s);

/* Waits up to wait_ms for data and appends at most 64 KiB. A timeout is not a failure. */
bool source_stream_read(struct source_stream *s, int wait_ms, struct buf *in);
/* Writes all bytes. Fails if the broker accepts none for a minute. */
bool source_stream_write(struct source_stream *s, struct span bytes);
