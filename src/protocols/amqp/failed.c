/* The text of AMQP errors, and their entries in the server's own log (service/failures.h). */
#include "protocols/amqp/front.h"

#include "net/loop.h"
#include "service/failures.h"

#include <ctype.h>

/* "queue.declare", of librabbitmq's AMQP_QUEUE_DECLARE_METHOD; empty when it knows none. */
static size_t name_of_method(uint32_t method, char *out, size_t size) {
    static const char before[] = "AMQP_", behind[] = "_METHOD";
    const char *name = amqp_method_name(method);
    if (name == NULL || strlen(name) < sizeof before + sizeof behind)
        return 0;
    size_t n = strlen(name) - (sizeof before - 1) - (sizeof behind - 1);
    n = n < size ? n : size;
    memcpy(out, name + sizeof before - 1, n);
    bool is_class = true;
    for (size_t i = 0; i < n; i++) {
        if (out[i] == '_') {
            out[i] = is_class ? '.' : '-';
            is_class = false;
        } else {
            out[i] = (char)tolower((unsigned char)out[i]);
        }
    }
    return n;
}

void session_mend_text(char *text) {
    if (span_is_utf8(span_str(text)))
        return;
    for (; *text != 0; text++) {
        if (*text & 0x80)
            *text = '?';
    }
}

void session_tell_failed(const struct session *s, struct span user, enum code code, uint32_t method,
                         const char *why) {
    struct amqp *a = s->amqp;
    if (a->is_draining) /* it is the server that leaves */
        return;
    char name[48];
    const struct failed_request f = {
        .protocol = "amqp",
        .peer = conn_peer(s->conn),
        .user = user,
        .what = span_of(name, name_of_method(method, name, sizeof name)),
        .why = span_str(why),
        .code = (unsigned)code,
        .is_warning = s->phase != OPEN && code == CODE_ACCESS_REFUSED,
    };
    failures_tell(a->service->failures, loop_now(a->service->loop), &f);
}
