#include "cli/bench/queue_check.h"

#include "base/json_member.h"
#include "cli/bench/load.h"

static int refuse(const struct cli *cli, const char *queue, const char *reason) {
    cli_error(cli, "%s: the queue has %s; give the benchmark a queue of its own", queue, reason);
    return CLI_CONFLICT;
}

/* All payloads of the benchmark are prefixes of one text. An empty one could be anybody's. */
static bool is_from_benchmark(const struct json *message, struct buf *text) {
    const struct span payload = member_text(message, "payload");
    if (payload.n > text->n) {
        buf_clear(text);
        load_fill((char *)buf_reserve(text, payload.n), payload.n);
        text->n = payload.n;
    }
    return payload.n > 0 && span_equal(payload, span_of(text->p, payload.n));
}

static int check_messages(struct remote *r, const char *queue, const char *status) {
    struct buf text = {.max = SIZE_MAX};
    int code = -1;
    for (int64_t after = 0; code < 0;) {
        remote_begin_queue(r, queue);
        buf_printf(&r->path, "/messages?status=%s&limit=%d", status, LIMIT_BATCH);
        if (after > 0)
            remote_query_number(r, "after", after);
        code = remote_call(r, "GET", queue);
        const struct json *messages = code < 0 ? member_array(r->reply, "messages") : NULL;
        if (json_count(messages) == 0)
            break;
        for (size_t i = 0; code < 0 && i < json_count(messages); i++) {
            after = reply_number(json_at(messages, i), "id", 0);
            if (!is_from_benchmark(json_at(messages, i), &text))
                code = refuse(r->cli, queue, "unfinished messages");
        }
    }
    buf_release(&text);
    return code;
}

int bench_check_queue(struct remote *r, const char *queue) {
    static const char *const states[] = {"pending", "processing", "parked"};
    remote_begin_queue(r, queue);
    remote_run(r, "GET", 0);
    int code = r->status == 404 ? -1 : remote_check(r, queue);
    if (code >= 0 || r->status == 404)
        return code;
    const struct json *policy = json_get(r->reply, "policy");
    if (reply_number(r->reply, "consumers", 0) > 0 || json_get(policy, "push") != NULL ||
        json_get(policy, "forward_to") != NULL)
        return refuse(r->cli, queue, "a consumer");
    struct json *view = r->reply;
    r->reply = NULL;
    for (size_t i = 0; code < 0 && i < sizeof states / sizeof *states; i++)
        if (reply_number(json_get(view, "counts"), states[i], 0) > 0)
            code = check_messages(r, queue, states[i]);
    json_free(view);
    return code;
}
