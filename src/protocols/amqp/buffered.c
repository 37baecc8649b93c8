/* Accounts for the messages that a connection has buffered: incomplete ones, those that wait for space,
 * and those of open transactions. They count against the connection's own limit and against the server's
 * budget for request bodies (net/budget.h). */
#include "net/refusals.h"
#include "protocols/amqp/front.h"

#include <inttypes.h>

static void update_reservation(struct session *s) {
    size_t bytes = s->kept_bytes > LIMIT_BODY_UNRESERVED ? s->kept_bytes : 0;
    if (bytes != s->reservation.wanted)
        reservation_resize(&s->reservation, bytes);
}

/* One message of the maximum size always fits. */
static size_t connection_max(const struct service *s) {
    size_t one = s->limits.payload_bytes_most + 2 * (size_t)FRAME_MAX_MOST;
    return one > LIMIT_AMQP_KEPT ? one : LIMIT_AMQP_KEPT;
}

bool buffered_add(struct channel *c, size_t n) {
    struct session *s = c->session;
    size_t max = connection_max(s->amqp->service);
    if (s->kept_bytes + n > max) {
        channel_fail(
            c, CODE_PRECONDITION_FAILED, AMQP_BASIC_PUBLISH_METHOD,
            "this connection's incomplete messages and open transactions are larger than %zu bytes",
            max);
        return false;
    }
    if (s->reservation.wanted == 0)
        s->reservation.class = c->is_tx || n > LIMIT_BODY_SMALL ? BUDGET_LARGE : BUDGET_SMALL;
    s->kept_bytes += n;
    update_reservation(s);
    return true;
}

void buffered_remove(struct session *s, size_t n) {
    s->kept_bytes -= n;
    s->contended_since = s->amqp->awake_ms;
    update_reservation(s);
}

void buffered_check_timeout(struct session *s) {
    int64_t now = s->amqp->awake_ms, timeout_ms = s->amqp->service->limits.request_timeout_ms;
    if (!reservation_is_contended(&s->reservation) || session_waits_for_us(s)) {
        s->contended_since = now;
    } else if (now - s->contended_since > timeout_ms) {
        refusal_note(conn_loop(s->conn), SERVER_LIMIT_REQUEST_MEMORY, conn_peer(s->conn));
        session_fail(s, CODE_RESOURCE_ERROR, AMQP_BASIC_PUBLISH_METHOD,
                     "a message or transaction stayed incomplete for %" PRId64
                     " ms while other publishers were waiting for memory",
                     timeout_ms);
    }
}
