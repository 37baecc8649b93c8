#include "sources/sqs/queues.h"

#include "base/glob.h"
#include "base/json_member.h"
#include "model/arn.h"
#include "sources/sqs/members.h"
#include "sources/sqs/message.h"

#include <assert.h>
#include <stdio.h>
#include <sys/param.h>

enum { PAGE_QUEUES = 1000, PAGES_MAX = 100, RECEIVES_MAX = 1000, VISIBILITY_SECONDS_MAX = 43200 };

struct discovery {
    struct sqs_client *client;
    struct source_context *context;
    struct sqs_queues *list;
    bool is_live, has_match;
};

static const struct sqs_attributes unknown = {.messages = -1, .in_flight = -1, .retention_ms = -1};

const char *sqs_name_hint(struct span name) {
    return glob_match(span_str("*:*"), name) ? " Use the queue's name, not its URL or ARN." : "";
}

void sqs_queue_init(struct sqs_queue *q, struct span name) {
    *q = (struct sqs_queue){.attributes = unknown};
    if (name.n > 0 && name.n < sizeof q->name && rest_is_visible_ascii(name))
        memcpy(q->name, name.p, name.n); /* otherwise, no queue is found */
}

/* The result is empty if the URL is not that of a queue. */
static struct sqs_queue queue_from_url(struct span url) {
    struct sqs_queue q = {.attributes = unknown};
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

bool sqs_queue_check(struct sqs_queue *q, const struct rest_request *r) {
    q->error[0] = '\0';
    if (sqs_request_check(r))
        return true;
    q->failure = sqs_request_failure(r);
    memcpy(q->error, r->client->context->error, sizeof q->error);
    return false;
}

void sqs_queues_find(struct sqs_client *c, struct sqs_queue *queues, size_t count) {
    struct rest_request *requests[SQS_CONCURRENT_REQUESTS] = {0};
    assert(count <= SQS_CONCURRENT_REQUESTS);
    const char *account = sqs_client_account(c);
    for (size_t i = 0; i < count; i++) {
        requests[i] = sqs_request_new(c, "GetQueueUrl", NULL);
        member_put_text(&requests[i]->parameters, "QueueName", span_str(queues[i].name));
        if (account != NULL)
            member_put_text(&requests[i]->parameters, "QueueOwnerAWSAccountId", span_str(account));
    }
    sqs_requests_run(requests, count);
    for (size_t i = 0; i < count; i++) {
        struct sqs_queue *q = &queues[i];
        const struct sqs_queue found = queue_from_url(member_text(requests[i]->reply, "QueueUrl"));
        memcpy(q->url, found.url, sizeof q->url);
        if (sqs_queue_check(q, requests[i]) ? q->url[0] == '\0' : q->failure == SQS_INVALID) {
            q->failure = SQS_NO_QUEUE;
            if (q->error[0] == '\0')
                snprintf(q->error, sizeof q->error, "GetQueueUrl: the reply has no queue URL");
        }
        rest_request_free(requests[i]);
    }
}

static void read_redrive_policy(const struct json *all, struct sqs_attributes *a) {
    const struct span text = member_text(all, "RedrivePolicy");
    struct json *policy = json_parse_stored(text);
    struct span name;
    if (queue_of_arn(member_text(policy, "deadLetterTargetArn"), &name)) {
        snprintf(a->dead_letter_queue, sizeof a->dead_letter_queue, "%.*s", (int)name.n, name.p);
        const struct json *limit = json_get(policy, "maxReceiveCount");
        int64_t receives = json_is(limit, JSON_INTEGER) ? json_integer(limit)
                                                        : sqs_number(policy, "maxReceiveCount");
        int64_t visibility = sqs_number(all, "VisibilityTimeout"),
                delay = sqs_number(all, "DelaySeconds");
        a->retry_ms = 1000 * (MAX(delay, 0) + MIN(MAX(receives, 1), RECEIVES_MAX) *
                                                  MIN(MAX(visibility, 0), VISIBILITY_SECONDS_MAX));
    }
    json_free(policy);
}

static struct sqs_attributes read_attributes(const struct json *all) {
    struct sqs_attributes a = unknown;
    int64_t delayed = sqs_number(all, "ApproximateNumberOfMessagesDelayed"),
            retention = sqs_number(all, "MessageRetentionPeriod");
    a.in_flight = sqs_number(all, "ApproximateNumberOfMessagesNotVisible");
    const int64_t visible = sqs_number(all, "ApproximateNumberOfMessages");
    if (visible >= 0 && a.in_flight >= 0 && delayed >= 0)
        a.messages = visible + a.in_flight + delayed;
    if (retention > 0)
        a.retention_ms = retention * 1000;
    read_redrive_policy(all, &a);
    return a;
}

void sqs_queues_describe(struct sqs_client *c, struct sqs_queue *queues, size_t count) {
    struct rest_request *requests[SQS_CONCURRENT_REQUESTS] = {0};
    assert(count <= SQS_CONCURRENT_REQUESTS);
    size_t n = 0;
    for (const struct sqs_queue *q = queues; q < queues + count; q++) {
        if (q->url[0] == '\0')
            continue;
        requests[n] = sqs_request_new(c, "GetQueueAttributes", q->url);
        sqs_put_all(&requests[n++]->parameters, "AttributeNames");
    }
    sqs_requests_run(requests, n);
    for (size_t i = 0, next = 0; i < count && next < n; i++) {
        if (queues[i].url[0] == '\0')
            continue;
        struct rest_request *r = requests[next++];
        (void)sqs_queue_check(&queues[i], r);
        queues[i].attributes = read_attributes(json_get(r->reply, "Attributes"));
        rest_request_free(r);
    }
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

/* One forbidden queue must not stop the others. */
static bool tolerate(struct discovery *d, const char *pattern, enum sqs_failure failure) {
    if (failure != SQS_DENIED)
        return failure == SQS_NO_QUEUE;
    snprintf(d->list->denied, sizeof d->list->denied, "%.80s: %.420s", pattern, d->context->error);
    d->has_match = true;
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
    bool ok = sqs_request_run(r) || tolerate(d, pattern, sqs_request_failure(r));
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
        sqs_queue_init(&q, span_str(pattern));
        sqs_queues_find(d->client, &q, 1);
        return q.error[0] == '\0' ? add_if_matching(d, pattern, &q)
                                  : tolerate(d, pattern, q.failure);
    }
    if (sqs_client_account(d->client) != NULL) /* ListQueues shows only the caller's own queues */
        return true;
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

static struct discovery begin(struct sqs_client *c, struct source_context *context,
                              struct sqs_queues *list) {
    list->count = 0;
    list->unmatched = NULL;
    list->denied[0] = '\0';
    return (struct discovery){.client = c, .context = context, .list = list};
}

bool sqs_queues_discover(struct sqs_client *c, struct source_context *context,
                         struct sqs_queues *list) {
    struct discovery d = begin(c, context, list);
    /* A queue that matches both kinds holds dead letters. */
    return add_patterns(&d, context->config->dead, false) &&
           add_patterns(&d, context->config->live, true) &&
           (list->count > 0 || list->denied[0] == '\0' || source_fail(context, "%s", list->denied));
}

bool sqs_queues_discover_allowed(struct sqs_client *c, struct source_context *context,
                                 struct sqs_queues *list) {
    struct discovery d = begin(c, context, list);
    return add_patterns(&d, context->config->allow, false);
}
