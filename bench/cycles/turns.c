#include "turns.h"

#include "cycle.h"

#include "base/mem.h"
#include "cli/bench/reply.h"

#include <stdlib.h>
#include <unistd.h>

static const struct turns *turns;
static struct buf *requests; /* by connection */

static struct span on_request(void *ctx, unsigned connection, unsigned step) {
    (void)ctx;
    if (step == STEP_SEND) {
        buf_clear(&requests[connection]);
        turns->send(&requests[connection]);
    }
    return buf_span(&requests[connection]);
}

static enum load_verdict on_reply(void *ctx, unsigned connection, unsigned step, struct span bytes,
                                  struct load_reply *ret) {
    (void)ctx, (void)ret;
    buf_clear(&requests[connection]);
    if (!turns->reply(connection, step, bytes, &requests[connection]))
        return LOAD_MORE;
    return step == STEP_ACKNOWLEDGE ? LOAD_TURN : LOAD_STEP;
}

void turns_run(const struct turns *protocol) {
    static struct load_result result;
    const struct load_script script = {
        .step_count = 3, .units_per_turn = cycle.batch, .request = on_request, .reply = on_reply};
    const struct load_options options = {.host = "127.0.0.1",
                                         .port = cycle.port,
                                         .connections = (unsigned)cycle.connections,
                                         .units = cycle.messages,
                                         .duration_ms =
                                             cycle.messages > 0 ? 0 : (int64_t)cycle.duration_ms};
    turns = protocol;
    requests = mem_alloc(cycle.connections * sizeof *requests);
    for (unsigned i = 0; i < cycle.connections; i++)
        buf_init(&requests[i], SIZE_MAX);
    cycle_start();
    cycle_require(load_run(&options, &script, &result) == OK, result.trouble);
    cycle_report();
    for (unsigned i = 0; i < cycle.connections; i++)
        buf_release(&requests[i]);
    free(requests);
}

void turns_request_once(struct span request, bool (*is_complete)(struct span reply)) {
    char reply[2048];
    int fd = load_dial("127.0.0.1", cycle.port, reply, sizeof reply);
    cycle_require(fd >= 0, reply);
    cycle_require(write(fd, request.p, request.n) == (ssize_t)request.n, "cannot send");
    size_t bytes = 0;
    do {
        ssize_t n = read(fd, reply + bytes, sizeof reply - bytes);
        cycle_require(n > 0, "cannot read the reply");
        bytes += (size_t)n;
    } while (!is_complete(span_of(reply, bytes)));
    close(fd);
}

bool turns_http_body(struct span bytes, struct span *ret_body) {
    struct http_reply reply;
    enum load_verdict verdict = http_reply_parse(bytes, &reply);
    if (verdict == LOAD_MORE)
        return false;
    if (verdict != LOAD_TURN)
        cycle_fail("cannot parse a response", bytes);
    if (!http_reply_is_good(&reply))
        cycle_fail("a request failed", reply.body);
    *ret_body = reply.body;
    return true;
}

struct span turns_receive_json(struct span body, const char *quoted_name, size_t *at) {
    size_t from = *at;
    if (!http_reply_find(body, quoted_name, at) || *at == body.n)
        cycle_fail("a response has too few messages", body);
    struct span before = span_of(body.p + from, *at - from);
    struct span rest = span_of(body.p + *at + 1, body.n - *at - 1);
    size_t length = cycle_stamped_length(rest);
    if (length >= rest.n || rest.p[length] != '"')
        cycle_fail("a received payload has the wrong length", rest);
    cycle_receive(span_of(rest.p, length));
    *at += length + 2;
    return before;
}
