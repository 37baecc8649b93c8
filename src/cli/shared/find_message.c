#include "cli/shared/find_message.h"
#include "cli/shared/queue_walk.h"

#include "model/arn.h"
#include "model/filter/filter_queue.h"
#include "model/metadata/metadata.h"

enum { MATCHES_SHOWN = 10 };

struct search {
    struct remote *remote;
    const char *queue; /* NULL: any */
    struct buf filter; /* ends with NUL */
    struct buf ids;    /* the first matches, as text */
    size_t count;
    int64_t newest;
};

static void add_matches(struct search *s, const struct json *messages) {
    for (size_t i = 0; json_is(messages, JSON_ARRAY) && i < json_count(messages); i++) {
        const struct json *m = json_at(messages, i);
        if (s->queue != NULL && !span_equal_str(reply_text(m, "queue"), s->queue) &&
            !span_equal_str(reply_text(m, "origin_queue"), s->queue))
            continue;
        int64_t id = reply_number(m, "id", 0);
        if (s->count++ < MATCHES_SHOWN)
            buf_printf(&s->ids, " %lld", (long long)id);
        if (id > s->newest)
            s->newest = id;
    }
}

static int search_queue(struct search *s, const char *queue, const char *status) {
    struct remote *r = s->remote;
    int64_t after = 0;
    do {
        remote_begin_queue(r, queue);
        buf_add_str(&r->path, "/messages");
        remote_query(r, "q", (const char *)s->filter.p);
        remote_query(r, "status", status);
        remote_query_number(r, "after", after);
        int code = remote_call(r, "GET", NULL);
        if (code >= 0)
            return code;
        add_matches(s, json_get(r->reply, "messages"));
        after = reply_number(r->reply, "next", 0);
    } while (after > 0);
    return -1;
}

static bool add_name(void *names, const struct json *queue) {
    buf_add_span(names, reply_text(queue, "queue"));
    buf_add_byte(names, '\0');
    return true;
}

static int search_all_queues(struct search *s, const char *status) {
    struct buf names;
    buf_init(&names, SIZE_MAX);
    int code = queue_walk_brief(s->remote, add_name, &names);
    for (size_t at = 0; code < 0 && at < names.n;) {
        const char *name = (const char *)names.p + at;
        code = search_queue(s, name, status);
        at += strlen(name) + 1;
    }
    buf_release(&names);
    return code;
}

/* Widens the search until it has a match. `id`: restricts it to one message, unless it is 0. */
static int search(struct search *s, const char *message_id, uint64_t id) {
    buf_clear(&s->filter);
    filter_add_term("message_id", span_str(message_id), &s->filter);
    if (id != 0)
        buf_printf(&s->filter, " id:%llu", (unsigned long long)id);
    buf_add_byte(&s->filter, '\0');
    int code = s->queue != NULL ? search_queue(s, s->queue, NULL) : -1;
    if (code < 0 && s->count == 0)
        code = search_all_queues(s, NULL);
    if (code < 0 && s->count == 0)
        code = search_all_queues(s, "discarded");
    return code;
}

int find_by_message_id(struct remote *r, const char *queue, const char *message_id,
                       int64_t *ret_id) {
    if (strlen(message_id) > STANDARD_PROPERTY_BYTES_MAX)
        return cli_usage_error(r->cli, "a message_id has at most %d bytes",
                               STANDARD_PROPERTY_BYTES_MAX);
    struct search s = {.remote = r, .queue = queue};
    buf_init(&s.filter, SIZE_MAX);
    buf_init(&s.ids, SIZE_MAX);
    /* An SQS MessageId contains the id, which saves disk reads unless an import changed it. */
    uint64_t id;
    int code = id_of_message_uuid(span_str(message_id), &id) ? search(&s, message_id, id) : -1;
    if (code < 0 && s.count == 0)
        code = search(&s, message_id, 0);
    if (code < 0 && s.count == 0) {
        cli_error(r->cli, "%s: no message has this message_id", message_id);
        code = CLI_NOT_FOUND;
    }
    if (code < 0 && s.count > 1)
        cli_note(r->cli, "%zu messages match:%.*s%s; showing the newest", s.count, (int)s.ids.n,
                 (const char *)s.ids.p, s.count > MATCHES_SHOWN ? " ..." : "");
    if (code < 0)
        *ret_id = s.newest;
    buf_release(&s.ids);
    buf_release(&s.filter);
    return code;
}
