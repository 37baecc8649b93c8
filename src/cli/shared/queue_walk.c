#include "cli/shared/queue_walk.h"

#include "cli/input.h"

#include <string.h>

enum { PAGE = 1000 };

/* One page after the queue of that name, which becomes its last; *ret_more: there may be more. */
static int walk_page(struct remote *r, bool is_brief, char after[static LIMIT_QUEUE_NAME + 1],
                     bool (*f)(void *ctx, const struct json *queue), void *ctx, bool *ret_more) {
    remote_begin(r);
    buf_add_str(&r->path, "/queues");
    remote_query_number(r, "limit", PAGE);
    remote_query(r, "policy", is_brief ? "no" : NULL);
    if (after[0] != '\0')
        remote_query(r, "after", after);
    int code = remote_call(r, "GET", NULL);
    if (code >= 0)
        return code;
    const struct json *queues = json_get(r->reply, "queues");
    size_t n = json_is(queues, JSON_ARRAY) ? json_count(queues) : 0;
    bool goes_on = true;
    for (size_t i = 0; i < n && goes_on; i++)
        goes_on = f(ctx, json_at(queues, i));
    *ret_more = goes_on && n >= PAGE;
    if (!*ret_more)
        return -1;
    struct span last = reply_text(json_at(queues, n - 1), "queue");
    if (last.n == 0 || last.n > LIMIT_QUEUE_NAME || span_equal_str(last, after)) {
        cli_error(r->cli, "the server's list of queues does not advance");
        return CLI_FAILED;
    }
    memcpy(after, last.p, last.n);
    after[last.n] = '\0';
    return -1;
}

static int walk(struct remote *r, bool is_brief, bool (*f)(void *ctx, const struct json *queue),
                void *ctx) {
    char after[LIMIT_QUEUE_NAME + 1] = "";
    bool has_more = true;
    int code = -1;
    while (code < 0 && has_more)
        code = walk_page(r, is_brief, after, f, ctx, &has_more);
    return code;
}

int queue_walk(struct remote *r, bool (*f)(void *ctx, const struct json *queue), void *ctx) {
    return walk(r, false, f, ctx);
}

int queue_walk_brief(struct remote *r, bool (*f)(void *ctx, const struct json *queue), void *ctx) {
    return walk(r, true, f, ctx);
}

int queue_walk_named(struct remote *r, char **names, bool (*f)(void *ctx, const struct json *queue),
                     void *ctx) {
    int code = -1;
    if (names[0] == NULL)
        return queue_walk(r, f, ctx);
    for (size_t i = 0; names[i] != NULL && code < 0; i++)
        code = input_check_queue(r->cli, names[i]);
    for (size_t i = 0; names[i] != NULL && code < 0; i++) {
        remote_begin_queue(r, names[i]);
        code = remote_call(r, "GET", names[i]);
        if (code < 0 && !f(ctx, r->reply))
            break;
    }
    return code;
}
