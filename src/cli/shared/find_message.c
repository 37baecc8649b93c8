#include "cli/shared/find_message.h"
#include "cli/shared/search.h"

#include "model/arn.h"
#include "model/filter/filter_queue.h"
#include "model/metadata/metadata.h"

enum { MATCHES_SHOWN = 10 };

struct lookup {
    struct remote *remote;
    const char *queue; /* NULL: any */
    struct buf filter; /* ends with NUL */
    struct buf ids;    /* the first matches, as text */
    size_t count;
    int64_t newest;
};

static bool add_match(void *ctx, const struct json *m) {
    struct lookup *s = ctx;
    if (s->queue != NULL && !span_equal_str(reply_text(m, "queue"), s->queue) &&
        !span_equal_str(reply_text(m, "origin_queue"), s->queue))
        return true;
    int64_t id = reply_number(m, "id", 0);
    if (s->count++ < MATCHES_SHOWN)
        buf_printf(&s->ids, " %lld", (long long)id);
    if (id > s->newest)
        s->newest = id;
    return true;
}

static int search_in(struct lookup *s, const char *queue, unsigned states) {
    struct subject subject;
    struct search search = {.subject = &subject, .states = states, .visit = add_match, .ctx = s};
    int code = subject_set(&subject, s->remote->cli, queue, (const char *)s->filter.p);
    if (code < 0)
        code = search_run(&search, s->remote);
    subject_release(&subject);
    return code;
}

/* Widens the search until it has a match. `id`: restricts it to one message, unless it is 0. */
static int search(struct lookup *s, const char *message_id, uint64_t id) {
    const unsigned discarded = SEARCH_STATE(STATE_DISCARDED),
                   others = SEARCH_ALL_STATES & ~discarded;
    buf_clear(&s->filter);
    filter_add_term("message_id", span_str(message_id), &s->filter);
    if (id != 0)
        buf_printf(&s->filter, " id:%llu", (unsigned long long)id);
    buf_add_byte(&s->filter, '\0');
    int code = s->queue != NULL ? search_in(s, s->queue, others) : -1;
    if (code < 0 && s->count == 0)
        code = search_in(s, NULL, others);
    if (code < 0 && s->count == 0)
        code = search_in(s, NULL, discarded);
    return code;
}

int find_by_message_id(struct remote *r, const char *queue, const char *message_id,
                       int64_t *ret_id) {
    if (strlen(message_id) > STANDARD_PROPERTY_BYTES_MAX)
        return cli_usage_error(r->cli, "a message_id has at most %d bytes",
                               STANDARD_PROPERTY_BYTES_MAX);
    struct lookup s = {.remote = r, .queue = queue};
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
