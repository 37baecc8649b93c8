/* Internal declarations: session.c has the connections, request.c a stream's input, and response.c its output. */
#pragma once

#include "base/byte_queue.h"
#include "net/send_window.h"
#include "protocols/grpc/server.h"
#include "protocols/grpc/wire.h"

#include <nghttp2/nghttp2.h>
#include <sys/queue.h>

#define STREAM_WINDOW_BYTES (256 * 1024)

enum header {
    HEADER_METHOD,
    HEADER_PATH,
    HEADER_AUTHORITY,
    HEADER_CONTENT_TYPE,
    HEADER_TIMEOUT,
    HEADER_USER_AGENT,
    HEADER_AUTHORIZATION,
    HEADER_ENCODING,
    HEADER_HOST,
    HEADER_ORIGIN,
    HEADER_FETCH_SITE,
    HEADERS
};

struct grpc_stream {
    struct grpc_session *session;
    LIST_ENTRY(grpc_stream) link;
    int32_t id;
    void *user; /* NULL before `opened` and after grpc_stream_finish */

    bool is_reading, is_delivering, is_gzip, is_prioritized;
    struct deframer deframer;
    struct reservation reservation; /* for the message in the deframer */
    size_t unreserved_bytes;        /* in the deframer without a granted reservation */
    size_t withheld_bytes;          /* received, but not yet returned to the stream's window */
    int64_t input_since;            /* when the request that is due began; 0 if none is due */

    /* Positions count all response bytes: sent <= released <= sent + the size of `out`. */
    struct byte_queue out;
    uint64_t sent, released;
    struct send_window window;
    struct reply_account account; /* for `out` */
    int64_t output_since;         /* the last progress of a finished stream */
    bool has_responded, is_deferred, is_finished, is_blocked;
    TAILQ_ENTRY(grpc_stream) blocked_link;
    enum grpc_code code;
    struct buf status; /* the encoded text, then the encoded details */
    size_t text_bytes;
};

struct grpc_session {
    struct grpc_server *server;
    struct conn *conn;
    nghttp2_session *h2;
    LIST_ENTRY(grpc_session) link, dirty_link;
    LIST_HEAD(stream_list, grpc_stream) streams;
    TAILQ_HEAD(stream_queue, grpc_stream) blocked; /* waiting for `writable` */
    unsigned stream_count;
    bool is_dirty, is_paused, is_closing;
    int64_t opened_at, active_at;
    size_t unreserved_bytes, unsent_bytes; /* of all streams */
    /* Of the header block being received; blocks do not interleave. */
    nghttp2_rcbuf *headers[HEADERS];
    size_t header_bytes;
    int32_t headers_id;
    int64_t headers_since; /* 0 between blocks */
    char user_agent[96];
};

struct grpc_server {
    struct http_server *http;
    const struct grpc_handler *handler;
    void *self;
    nghttp2_session_callbacks *callbacks;
    nghttp2_option *options;
    LIST_HEAD(session_list, grpc_session) sessions;
    struct session_list dirty;
    unsigned session_count;
    size_t unreserved_bytes;
};

/* session.c */
void grpc_session_schedule(struct grpc_session *s); /* for the next grpc_server_flush */
int64_t grpc_session_now(const struct grpc_session *s);

/* request.c */
void grpc_request_set_callbacks(nghttp2_session_callbacks *callbacks);
void grpc_request_forget_headers(struct grpc_session *s);
void grpc_request_check_timeout(struct grpc_stream *s);
void grpc_stream_free(struct grpc_stream *s);

/* response.c */
void grpc_response_set_callbacks(nghttp2_session_callbacks *callbacks);
void grpc_response_refuse_protocol(struct grpc_stream *s);
void grpc_response_wake_writers(struct grpc_session *s);
void grpc_response_check_timeout(struct grpc_stream *s);
void grpc_response_release(struct grpc_stream *s);
