#include "cli/shared/story.h"

#include "cli/input.h"
#include "cli/shared/find_message.h"
#include "cli/text.h"
#include "model/excuse.h"
#include "model/webhook_id.h"

#include <stdio.h>
#include <string.h>

int story_read_id(const struct cli *cli, const char *arg, int64_t *ret_id) {
    uint64_t id;
    if (!input_parse_id(span_str(arg), &id))
        return cli_usage_error(cli, "%s: not an id (a whole number, 1 or more)", arg);
    *ret_id = (int64_t)id;
    return -1;
}

int story_read_args(const struct cli *cli, char **args, bool is_message_id, const char **ret_queue,
                    int64_t *ret_id) {
    *ret_queue = args[1] != NULL ? args[0] : NULL;
    const char *arg = args[*ret_queue != NULL];
    uint64_t tag, id;
    int code = *ret_queue != NULL ? input_check_queue(cli, *ret_queue) : -1;
    if (code >= 0)
        return code;
    if (!is_message_id && webhook_id_parse(span_str(arg), &tag, &id)) {
        *ret_queue = NULL; /* it may have moved to a dead-letter queue */
        *ret_id = (int64_t)id;
        return -1;
    }
    if (is_message_id || !input_parse_id(span_str(arg), &id)) {
        code = find_by_message_id(cli->remote, *ret_queue, arg, ret_id);
        *ret_queue = NULL; /* it may have moved to a dead-letter queue */
        if (code < 0 || is_message_id)
            return code;
    }
    return story_read_id(cli, arg, ret_id);
}

/* Runs the GET that was begun; the reply is the caller's. The queue's name may be the server's. */
static int take(struct remote *r, const char *queue, int64_t id, struct json **ret) {
    struct buf what;
    buf_init(&what, TEXT_BYTES_MAX);
    if (queue != NULL) {
        text_escape(span_str(queue), TEXT_ONE_LINE, &what);
        buf_add_byte(&what, ' ');
    }
    buf_printf(&what, "%lld", (long long)id);
    buf_add_byte(&what, '\0');
    int code = remote_take(r, "GET", (const char *)what.p, ret);
    buf_release(&what);
    return code;
}

int story_get_message(struct remote *r, const char *queue, int64_t id, struct json **ret_message) {
    if (queue != NULL)
        remote_begin_queue(r, queue);
    else
        remote_begin(r);
    buf_printf(&r->path, "/messages/%lld", (long long)id);
    return take(r, queue, id, ret_message);
}

static int copy_queue_name(const struct cli *cli, const struct json *message, const char *member,
                           char ret_queue[static LIMIT_QUEUE_NAME + 1]) {
    struct span name = reply_text(message, member);
    if (name.n == 0 || name.n > LIMIT_QUEUE_NAME || memchr(name.p, '\0', name.n) != NULL) {
        cli_error(cli, "%lld: the server's response does not name the queue",
                  (long long)reply_number(message, "id", 0));
        return CLI_FAILED;
    }
    (void)snprintf(ret_queue, LIMIT_QUEUE_NAME + 1, "%.*s", (int)name.n, (const char *)name.p);
    return -1;
}

int story_queue_of(const struct cli *cli, const struct json *message,
                   char ret_queue[static LIMIT_QUEUE_NAME + 1]) {
    int code = copy_queue_name(cli, message, "queue", ret_queue);
    if (code >= 0 || reply_text(message, "source_queue").n == 0)
        return code;
    /* A token may cover the queue where a dead letter failed, but not its dead-letter queue. */
    remote_begin_queue(cli->remote, ret_queue);
    remote_run(cli->remote, "GET", 0);
    return cli->remote->status == 403 ? copy_queue_name(cli, message, "source_queue", ret_queue)
                                      : -1;
}

int story_find_queue(struct remote *r, int64_t id, char ret_queue[static LIMIT_QUEUE_NAME + 1]) {
    struct json *message = NULL;
    int code = story_get_message(r, NULL, id, &message);
    if (code < 0)
        code = story_queue_of(r->cli, message, ret_queue);
    json_free(message);
    return code;
}

int story_get(struct remote *r, const char *queue, int64_t id, struct json **ret_story) {
    remote_begin_queue(r, queue);
    buf_printf(&r->path, "/messages/%lld/attempts", (long long)id);
    return take(r, queue, id, ret_story);
}

const struct json *story_lines(const struct json *story) {
    const struct json *lines = json_get(story, "attempts");
    return json_is(lines, JSON_ARRAY) ? lines : NULL;
}

void story_add_attempt(struct out *o, const struct json *line) {
    if (reply_number(line, "attempt", 0) > 0)
        out_cell_member(o, line, "attempt");
    else
        out_cell(o, span_str("-"));
}

void story_add_event(struct out *o, const struct json *line) {
    out_cell_pair(o, line, "event", " (free: ", "excuse", ")");
}

void story_note_excuses(const struct cli *cli, const struct json *lines) {
    bool is_noted[EXCUSE_COUNT] = {[EXCUSE_NONE] = true};
    for (size_t i = 0; lines != NULL && i < json_count(lines); i++) {
        const enum excuse excuse = excuse_parse(reply_text(json_at(lines, i), "excuse"));
        if (!is_noted[excuse])
            cli_note(cli, "%s: %s", excuse_name(excuse), excuse_summary(excuse));
        is_noted[excuse] = true;
    }
}

void story_add_who(struct out *o, const struct json *line) {
    out_cell_member(o, line, json_get(line, "actor") != NULL ? "actor" : "worker");
}

bool story_has_details(const struct json *lines) {
    for (size_t i = 0; lines != NULL && i < json_count(lines); i++) {
        if (reply_text(json_at(lines, i), "detail").n > 0)
            return true;
    }
    return false;
}

void story_print_details(const struct json *lines) {
    char title[64];
    for (size_t i = 0; i < json_count(lines); i++) {
        const struct json *line = json_at(lines, i);
        struct span detail = reply_text(line, "detail");
        if (detail.n == 0)
            continue;
        const long long attempt = reply_number(line, "attempt", 0);
        (void)snprintf(title, sizeof title, "Detail of attempt %lld:", attempt);
        out_line(span_str(""));
        out_line(span_str(attempt > 0 ? title : "Detail:"));
        out_lines(detail, 0);
    }
}

bool story_is_suspended(const struct json *message) {
    return span_equal_str(reply_text(json_get(message, "waiting"), "reason"), "suspended");
}
