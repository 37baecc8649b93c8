/* An AMQP 0-9-1 client connection (src/sources/README.md#rabbitmq). A call that returns false
 * or NULL has called source_fail(). One thread at a time. */
#pragma once

#include "sources/connector.h"
#include "wire/amqp/method.h"

#define RABBIT_NAME_MAX 255
#define RABBIT_TIMEOUT_MS 60000
#define RABBIT_FIRST_CHANNEL 1

struct rabbit_url {
    char address[272], user[RABBIT_NAME_MAX + 1], vhost[RABBIT_NAME_MAX + 1];
    bool uses_tls;
};

bool rabbit_url_parse(struct source_context *context, struct rabbit_url *ret);
/* Appends the secret, or RabbitMQ's default password if the option is not set. */
bool rabbit_password(struct source_context *context, struct buf *out);

struct rabbit_client {
    struct source_context *context;
    struct rabbit_url url;
    uint32_t frame_max;
    uint16_t channel_max;
    struct buf out;            /* frames for the next flush */
    uint64_t request_channels; /* a bit for each open channel of requests.h */
    bool is_blocked;           /* by a resource alarm, after it has published */
    bool outwaits_alarm;       /* rabbit_await then waits for up to an hour */

    /* Private. */
    struct source_stream *stream;
    struct method_pool *pool;
    struct buf in;
    size_t in_used;
    int64_t written_at, silent_since; /* silent_since is 0 unless the last read timed out */
    uint64_t generation;              /* of the token that the broker has; 0 with a password */
    char alarm[RABBIT_NAME_MAX + 1];  /* the broker's reason for blocking */
    bool has_heartbeats, is_open;
};

/* With heartbeats or a token, the caller must flush at least every few seconds. */
struct rabbit_client *rabbit_connect(struct source_context *context, bool has_heartbeats);
void rabbit_close(struct rabbit_client *c); /* accepts NULL */

/* Valid until the next read. */
struct rabbit_event {
    struct frame frame;   /* type 0: nothing has arrived */
    struct method method; /* id 0 unless it is a method frame */
};

/* Fails if the source's token has expired, because the broker would report that as a missing permission. Otherwise the
 * frames that follow use the current token. */
bool rabbit_require_token(struct rabbit_client *c);
/* Writes `out`, or a heartbeat if one is due, and passes a renewed token to the broker. */
bool rabbit_flush(struct rabbit_client *c);
/* Waits up to about wait_ms for a frame. A channel.close is answered, and its reason is left in the
 * context's error text. */
bool rabbit_read(struct rabbit_client *c, int wait_ms, struct rabbit_event *ret);
/* Flushes, and waits for a frame other than a heartbeat. */
bool rabbit_await(struct rabbit_client *c, struct rabbit_event *ret);
/* Sends a method and waits for its reply, on a connection without other traffic. */
bool rabbit_call(struct rabbit_client *c, uint16_t channel, uint32_t id, void *arguments);
