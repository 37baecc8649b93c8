#include "http/stream.h"

#include <stddef.h>

bool stream_has_room(const struct stream *s) {
    return conn_has_room(s->conn);
}

void stream_add_piece(struct buf *out, struct span piece, bool is_chunked) {
    if (piece.n == 0)
        return; /* an empty chunk would be the end */
    if (is_chunked)
        buf_printf(out, "%zx\r\n", piece.n);
    buf_add_span(out, piece);
    if (is_chunked)
        buf_add_str(out, "\r\n");
}

void stream_write(struct stream *s, struct span piece) {
    if (piece.n == 0)
        return;
    struct buf *out = conn_out(s->conn);
    size_t before = out->n;
    stream_add_piece(out, piece, s->is_chunked);
    s->written += out->n - before;
    conn_flush(s->conn);
}

bool stream_is_stuck(struct stream *s) {
    size_t pending = conn_out_pending(s->conn);
    uint64_t taken = s->written > pending ? s->written - pending : 0;
    bool is_stuck = pending > 0 && taken == s->taken;
    s->taken = taken;
    return is_stuck;
}

void stream_end(struct stream *s, enum stream_ending ending) {
    if (s->is_chunked && ending != STREAM_BREAKS)
        buf_add_str(conn_out(s->conn), "0\r\n\r\n");
    connection_end_stream(s->connection, ending);
}
