/* Nixie's HTTP API: enqueue, claim, succeed. */
#include "cycle.h"
#include "turns.h"

#include "cli/bench/reply.h"

static void begin_request(struct buf *out, const char *path) {
    buf_add_str(out, "POST /queues/");
    buf_add_str(out, cycle.queue);
    buf_add_str(out, path);
}

static void end_head(struct buf *out, size_t body_bytes) {
    buf_add_str(out, " HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\n"
                     "Content-Length: ");
    buf_add_u64(out, body_bytes);
    buf_add_str(out, "\r\n\r\n");
}

/* The body is an object with one string member. */
static void end_request(struct buf *out, const char *name, struct span value) {
    end_head(out, strlen("{\"\":\"\"}") + strlen(name) + value.n);
    buf_add_str(out, "{\"");
    buf_add_str(out, name);
    buf_add_str(out, "\":\"");
    buf_add_span(out, value);
    buf_add_str(out, "\"}");
}

static void encode_enqueue(struct span payload, struct buf *out) {
    begin_request(out, "/messages");
    end_request(out, "payload", payload);
}

static void add_enqueue(struct buf *out) {
    buf_add_span(out, cycle_next_message());
}

static bool find_lease(struct span text, size_t at, struct span *ret) {
    return http_reply_find(text, "\"lease\":", &at) && http_reply_text(text, &at, ret);
}

static void add_succeed(struct span claim, struct buf *out) {
    size_t after = 0, at = 0;
    struct span before = turns_receive_json(claim, "\"payload\":", &after), lease;
    if (!http_reply_find(claim, "\"id\":", &at) ||
        !(find_lease(before, 0, &lease) || find_lease(claim, after, &lease)))
        cycle_fail("a claim has no id or lease", claim);
    begin_request(out, "/messages/");
    for (; at < claim.n && claim.p[at] >= '0' && claim.p[at] <= '9'; at++)
        buf_add_byte(out, claim.p[at]);
    buf_add_str(out, "/succeed");
    end_request(out, "lease", lease);
}

static bool on_reply(unsigned connection, enum step step, struct span bytes, struct buf *next) {
    (void)connection;
    struct span body;
    if (!turns_http_body(bytes, &body))
        return false;
    if (step == STEP_SEND) {
        begin_request(next, "/claim");
        end_head(next, 0);
    } else if (step == STEP_RECEIVE) {
        add_succeed(body, next);
    }
    return true;
}

void run_http(void) {
    cycle_require(cycle.batch == 1, "http does not support --batch");
    cycle_prepare(encode_enqueue, true);
    turns_run(&(struct turns){.send = add_enqueue, .reply = on_reply});
}
