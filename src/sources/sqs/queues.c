#include "sources/sqs/queues.h"

#include "base/glob.h"
#include "sources/sqs/members.h"
#include "sources/sqs/message.h"

enum { PAGE_QUEUES = 1000, PAGES_MAX = 100 };

struct discovery {
    struct sqs_client *client;
    struct source_context *context;
    struct sqs_queues *list;
    bool is_live, has_match;
};

/* The result is empty if the URL is not that of a queue. */
static struct sqs_queue queue_from_url(struct span url) {
    struct sqs_queue q = {.messages = -1};
    const uint8_t *slash = url.n > 0 && url.n < sizeof q.url ? memrchr(url.p, '/', url.n) : NULL;
    size_t name_bytes = slash != NULL ? url.n - (size_t)(slash + 1 - url.p) : 0;
    if (name_bytes > 0 && name_bytes < sizeof q.name && memchr(url.p, 0, url.n) == NULL) {
        memcpy(q.name, slash + 1, name_bytes);
        memcpy(q.url, url.p, url.n);
    }
    return q;
}

bool sqs_check_fifo_fits(struct source_context *context, const char *name) {
    return context->value_bytes_max >= SQS_STORED_BYTES_MAX || !sqs_name_is_fifo(span_str(name)) ||
           source_fail(
               context,
               "%s is a FIFO queue, which needs a log with a segment-bytes of at least 4M: a message of more than about %zu KiB would block its group",
               name, context->value_bytes_max / 1024);
}

bool sqs_queue_find(struct sqs_client *c, struct span name, struct sqs_queue *ret) {
    struct rest_request *r = sqs_request_new(c, "GetQueueUrl", NULL);
    member_put_text(&r->parameters, "QueueName", name);
    bool ok = sqs_request_run(r) || sqs_request_lacks_queue(r) ||
              sqs_request_has_error(r, "InvalidParameterValue");
    if (ok)
        *ret = queue_from_url(member_text(r->reply, "QueueUrl"));
    rest_request_free(r);
    return ok;
}

bool sqs_queue_count(struct sqs_client *c, struct sqs_queue *q) {
    struct rest_request *r = sqs_request_new(c, "GetQueueAttributes", q->url);
    sqs_put_all(&r->parameters, "AttributeNames");
    bool ok = sqs_request_run(r) || sqs_request_is_rejected(r);
    const struct json *attributes = json_get(r->reply, "Attributes");
    int64_t visible = sqs_number(attributes, "ApproximateNumberOfMessages"),
            in_flight = sqs_number(attributes, "ApproximateNumberOfMessagesNotVisible"),
            delayed = sqs_number(attributes, "ApproximateNumberOfMessagesDelayed");
    q->messages = visible < 0 || in_flight < 0 || delayed < 0 ? -1 : visible + in_flight + delayed;
    q->has_redrive_policy = member_text(attributes, "RedrivePolicy").n > 0;
    rest_request_free(r);
    return ok;
}

size_t sqs_queues_index(const struct sqs_queues *list, const char *name) {
    size_t i = 0;
    while (i < list->count && strcmp(list->items[i].name, name) != 0)
        i++;
    return i;
}

static bool add_if_matching(struct discovery *d, const char *pattern, struct sqs_queue *q) {
    if (q->url[0] == '\0' || !glob_match(span_str(pattern), span_str(q->name)))
        return true;
    d->has_match = true;
    if (sqs_queues_index(d->list, q->name) < d->list->count)
        return true;
    if (d->list->count == SQS_QUEUES_MAX)
        return source_fail(d->context, "more than %d queues match; use several sources",
                           SQS_QUEUES_MAX);
    q->is_live = d->is_live;
    d->list->items[d->list->count++] = *q;
    return true;
}

/* Reads the page that `token` names, and replaces the token with that of the next page. */
static bool add_page(struct discovery *d, const char *pattern, struct buf *token) {
    struct rest_request *r = sqs_request_new(d->client, "ListQueues", NULL);
    member_put_number(&r->parameters, "MaxResults", PAGE_QUEUES);
    if (pattern[0] != '*')
        member_put_text(&r->parameters, "QueueNamePrefix", span_of(pattern, strcspn(pattern, "*")));
    if (token->n > 0)
        member_put_text(&r->parameters, "NextToken", buf_span(token));
    bool ok = sqs_request_run(r);
    const struct json *urls = member_array(r->reply, "QueueUrls");
    for (size_t i = 0; ok && i < json_count(urls); i++) {
        if (!json_is(json_at(urls, i), JSON_STRING))
            continue;
        struct sqs_queue q = queue_from_url(json_string(json_at(urls, i)));
        ok = add_if_matching(d, pattern, &q);
    }
    buf_clear(token);
    buf_add_span(token, member_text(r->reply, "NextToken"));
    rest_request_free(r);
    return ok;
}

static bool add_pattern(struct discovery *d, const char *pattern) {
    if (strchr(pattern, '*') == NULL) { /* needs no permission to list queues */
        struct sqs_queue q;
        return sqs_queue_find(d->client, span_str(pattern), &q) && add_if_matching(d, pattern, &q);
    }
    struct buf token;
    buf_init(&token, SIZE_MAX);
    bool ok = add_page(d, pattern, &token);
    for (int page = 1; ok && token.n > 0; page++)
        ok = page < PAGES_MAX
                 ? add_page(d, pattern, &token)
                 : source_fail(d->context, "too many queues to list; give %s a longer prefix",
                               pattern);
    buf_release(&token);
    return ok;
}

static bool add_patterns(struct discovery *d, struct source_names patterns, bool is_live) {
    d->is_live = is_live;
    for (size_t i = 0; i < patterns.count; i++) {
        d->has_match = false;
        if (!add_pattern(d, patterns.items[i]))
            return false;
        if (!d->has_match)
            d->list->unmatched = patterns.items[i];
    }
    return true;
}

bool sqs_queues_discover(struct sqs_client *c, struct source_context *context,
                         struct sqs_queues *list) {
    struct discovery d = {.client = c, .context = context, .list = list};
    list->count = 0;
    list->unmatched = NULL;
    /* A queue that matches both kinds holds dead letters. */
    return add_patterns(&d, context->config->dead, false) &&
           add_patterns(&d, context->config->live, true);
}
