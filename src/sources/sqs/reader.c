/* 1. A message is deleted only once it is durable. If the deletion fails or SQS delivers the message
 *    again, the runner recognizes its MessageId.
 * 2. Every receive counts towards a queue's maxReceiveCount, so a poll starts only on demand, and its
 *    reply is kept until there is room for it.
 * 3. A queue has at most one poll. If there are more queues than polls, they take turns.
 * 4. SQS limits a reply by count, not by size. A message can take 3 MiB as JSON and 1 MiB more once
 *    parsed, so the polls share a budget of messages, which goes to the queues that use it. */
#include "sources/sqs/reader.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/sqs/members.h"
#include "sources/sqs/message.h"
#include "sources/sqs/queues.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    POLLS = 4,
    REQUESTED_MAX = SQS_BATCH_ENTRIES + POLLS - 1,
    TURN_MS = 5000, /* a queue with messages keeps its poll this long */
    DISCOVERY_MS = 10000,
    COUNT_MS = 1000,
    WARNING_MS = 60000,
    VISIBILITY_SECONDS = 60,
    VISIBILITY_SECONDS_MAX = 43200,
};

struct poll {
    struct rest_request *request; /* NULL: unused */
    struct sqs_queue queue;
    size_t requested, taken; /* messages */
    int64_t turn_ends_at;
};

struct reader {
    struct source_context *context;
    struct sqs_client *client;
    uint64_t visibility_seconds;
    struct sqs_queues queues;
    struct {
        bool is_suspended, is_counted;
    } states[SQS_QUEUES_MAX]; /* reset by each discovery */
    size_t next_polled, next_counted;
    struct poll polls[POLLS];
    int64_t discovery_at, count_at, warning_ends_at, lag;
    char warning[SOURCE_TEXT_MAX];
};

bool sqs_visibility_timeout(struct source_context *context, uint64_t *ret_seconds) {
    const char *text = source_option(context->config, "visibility-timeout");
    uint64_t seconds = VISIBILITY_SECONDS;
    if (text != NULL &&
        (!number_parse(span_str(text), VISIBILITY_SECONDS_MAX, &seconds) || seconds == 0))
        return source_fail(context, "visibility-timeout must be 1 to %d seconds",
                           VISIBILITY_SECONDS_MAX);
    *ret_seconds = seconds;
    return true;
}

/* Reports the last error without stopping the reader. */
static void warn(struct reader *r, const char *queue) {
    snprintf(r->warning, sizeof r->warning, "%.80s: %.420s", queue, r->context->error);
    r->warning_ends_at = clock_awake_ms() + WARNING_MS;
}

/* -- queues ---------------------------------------------------------------------------------- */

static bool discover(struct reader *r) {
    if (!sqs_queues_discover(r->client, r->context, &r->queues))
        return false;
    memset(r->states, 0, sizeof r->states);
    for (size_t i = 0; i < r->queues.count; i++) {
        r->states[i].is_suspended = !sqs_check_fifo_fits(r->context, r->queues.items[i].name);
        if (r->states[i].is_suspended)
            warn(r, r->queues.items[i].name);
    }
    /* The interval leaves time to count every queue. */
    r->discovery_at =
        clock_awake_ms() + DISCOVERY_MS + (int64_t)r->queues.count * 2 * COUNT_MS / POLLS;
    return true;
}

/* Counts a few of the queues that were read or discovered since their last count. */
static bool update_lag(struct reader *r) {
    for (size_t seen = 0, counted = 0; seen < r->queues.count && counted < POLLS; seen++) {
        size_t i = r->next_counted++ % r->queues.count;
        if (r->states[i].is_counted)
            continue;
        if (!sqs_queue_count(r->client, &r->queues.items[i]))
            return false;
        if (r->queues.items[i].messages < 0)
            r->lag = -1;
        r->states[i].is_counted = true;
        counted++;
    }
    r->count_at = clock_awake_ms() + COUNT_MS;
    int64_t sum = 0;
    for (size_t i = 0; i < r->queues.count; i++) {
        if (r->queues.items[i].messages < 0)
            return true;
        sum += r->queues.items[i].messages;
    }
    r->lag = sum;
    return true;
}

/* -- polls ----------------------------------------------------------------------------------- */

static size_t *demand_for(struct source_demand *demand, const struct sqs_queue *q) {
    return q->is_live ? &demand->live : &demand->dead;
}

/* At least 1, because one message is reserved for each unused poll. */
static size_t budget_for(const struct reader *r, const struct poll *p) {
    size_t budget = REQUESTED_MAX;
    for (const struct poll *other = r->polls; other < r->polls + POLLS; other++)
        if (other != p)
            budget -= other->request != NULL ? other->requested : 1;
    return budget;
}

/* A queue that shares the budget requests about twice as many messages as it last returned. */
static void start_poll(struct reader *r, struct poll *p, size_t wanted) {
    size_t budget = budget_for(r, p);
    if (r->queues.count > 1)
        wanted = MIN(wanted, 2 * p->taken + 1);
    p->requested = MIN(wanted, budget);
    p->request = sqs_request_new(r->client, "ReceiveMessage", p->queue.url);
    p->taken = 0;
    struct json_writer *w = &p->request->parameters;
    sqs_put_all(w, "AttributeNames");
    sqs_put_all(w, "MessageAttributeNames");
    member_put_number(w, "MaxNumberOfMessages", p->requested);
    member_put_number(w, "VisibilityTimeout", r->visibility_seconds);
    member_put_number(w, "WaitTimeSeconds", r->queues.count < POLLS ? SQS_POLL_SECONDS : 1);
    sqs_request_start(p->request);
}

/* Neither kind may occupy all polls, because its replies can wait indefinitely for demand. */
static bool may_poll(const struct reader *r, const struct sqs_queue *q) {
    size_t of_kind = 0;
    for (const struct poll *p = r->polls; p < r->polls + POLLS; p++) {
        if (p->request != NULL && strcmp(p->queue.name, q->name) == 0)
            return false;
        of_kind += p->request != NULL && p->queue.is_live == q->is_live;
    }
    return of_kind < POLLS - 1;
}

static void poll_next_queue(struct reader *r, struct poll *p, struct source_demand demand) {
    for (size_t seen = 0; p->request == NULL && seen < r->queues.count; seen++) {
        size_t i = r->next_polled++ % r->queues.count;
        const struct sqs_queue *q = &r->queues.items[i];
        if (r->states[i].is_suspended || *demand_for(&demand, q) == 0 || !may_poll(r, q))
            continue;
        p->queue = *q;
        p->taken = 0;
        p->turn_ends_at = clock_awake_ms() + TURN_MS;
        start_poll(r, p, *demand_for(&demand, q));
    }
}

/* The receipt is a queue URL and the entries of DeleteMessageBatch, each terminated by a NUL. */
static void take_messages(struct reader *r, struct poll *p, const struct json *messages,
                          size_t *wanted, struct source_batch *batch) {
    struct buf *receipt = source_batch_receipt(batch);
    struct json_writer w;
    buf_add(receipt, p->queue.url, strlen(p->queue.url) + 1);
    json_writer_init(&w, receipt);
    json_begin(&w, '[');
    size_t n = 0;
    do {
        const struct json *element = json_at(messages, p->taken++);
        struct sqs_message m;
        sqs_message_init(&m, element, p->queue.name, p->queue.is_live);
        bool is_whole = source_batch_add(batch, &m.record);
        sqs_message_release(&m);
        --*wanted;
        if (!is_whole) {
            source_fail(
                r->context,
                "a message is too large to store whole and remains in the broker; save and remove it there");
            warn(r, p->queue.name);
            continue;
        }
        sqs_begin_entry(&w, n++);
        member_put_text(&w, "ReceiptHandle", member_text(element, "ReceiptHandle"));
        json_end(&w, '}');
    } while (*wanted > 0 && n < SQS_BATCH_ENTRIES && p->taken < json_count(messages) &&
             !source_batch_is_full(batch));
    json_end(&w, ']');
    buf_add_byte(receipt, '\0');
}

/* After a failed request: one deleted or forbidden queue must not stop the others. */
static bool suspend_queue(struct reader *r, const struct rest_request *failed, const char *name) {
    if (!sqs_request_is_rejected(failed) || r->queues.count == 1)
        return false;
    size_t i = sqs_queues_index(&r->queues, name);
    if (i < r->queues.count)
        r->states[i].is_suspended = true;
    warn(r, name);
    return true;
}

static bool finish_poll(struct reader *r, struct poll *p, size_t *wanted,
                        struct source_batch *batch) {
    if (!sqs_request_check(p->request) && !suspend_queue(r, p->request, p->queue.name))
        return false;
    const struct json *messages = member_array(p->request->reply, "Messages");
    size_t i = sqs_queues_index(&r->queues, p->queue.name);
    if (json_count(messages) > 0 && i < r->queues.count && r->queues.items[i].messages == 0)
        r->states[i].is_counted = false;
    if (p->taken < json_count(messages) && *wanted > 0 && !source_batch_is_full(batch))
        take_messages(r, p, messages, wanted, batch);
    if (p->taken < json_count(messages))
        return true;
    rest_request_free(p->request);
    p->request = NULL;
    if (p->taken > 0 && *wanted > 0 && clock_awake_ms() < p->turn_ends_at)
        start_poll(r, p, *wanted);
    return true;
}

/* -- the interface --------------------------------------------------------------------------- */

void *sqs_reader_open(struct source_context *context, const struct source_position *positions,
                      size_t count) {
    (void)positions, (void)count;
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return NULL;
    struct reader *r = mem_alloc(sizeof *r);
    r->context = context;
    r->client = client;
    r->lag = -1;
    if (sqs_visibility_timeout(context, &r->visibility_seconds) && discover(r))
        return r;
    sqs_reader_close(r);
    return NULL;
}

bool sqs_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                        struct source_batch *batch) {
    struct reader *r = reader;
    const int64_t now = clock_awake_ms();
    if ((now >= r->discovery_at && !discover(r)) || (now >= r->count_at && !update_lag(r)))
        return false;
    for (struct poll *p = r->polls; p < r->polls + POLLS; p++) {
        poll_next_queue(r, p, demand);
        if (p->request != NULL && p->request->is_done && *demand_for(&demand, &p->queue) > 0)
            wait_ms = 0;
    }
    sqs_client_run(r->client, wait_ms);
    for (struct poll *p = r->polls; p < r->polls + POLLS; p++)
        if (p->request != NULL && p->request->is_done &&
            !finish_poll(r, p, demand_for(&demand, &p->queue), batch))
            return false;
    return true;
}

static bool delete_messages(struct reader *r, const char *url, const char *entries) {
    const char *name = strrchr(url, '/') + 1;
    struct rest_request *request = sqs_request_new(r->client, "DeleteMessageBatch", url);
    json_name(&request->parameters, "Entries");
    json_put_raw(&request->parameters, span_str(entries));
    bool ok = sqs_request_run(request) || suspend_queue(r, request, name);
    if (json_count(member_array(request->reply, "Failed")) > 0) {
        source_fail(r->context,
                    "SQS did not delete a stored message, which will be received again");
        warn(r, name);
    }
    rest_request_free(request);
    size_t i = sqs_queues_index(&r->queues, name);
    if (i < r->queues.count)
        r->states[i].is_counted = false;
    return ok;
}

bool sqs_reader_acknowledge(void *reader, struct span receipt) {
    for (const char *url = (const char *)receipt.p, *end = url + receipt.n; url < end;) {
        const char *entries = url + strlen(url) + 1;
        if (strcmp(entries, "[]") != 0 && !delete_messages(reader, url, entries))
            return false;
        url = entries + strlen(entries) + 1;
    }
    return true;
}

void sqs_reader_progress(void *reader, struct source_progress *ret) {
    const struct reader *r = reader;
    *ret = (struct source_progress){.lag = r->lag};
    if (clock_awake_ms() < r->warning_ends_at)
        memcpy(ret->warning, r->warning, sizeof ret->warning);
    else if (r->queues.unmatched != NULL)
        snprintf(ret->warning, sizeof ret->warning, "no queue matches %s", r->queues.unmatched);
}

void sqs_reader_close(void *reader) {
    struct reader *r = reader;
    for (size_t i = 0; i < POLLS; i++)
        rest_request_free(r->polls[i].request);
    sqs_client_free(r->client);
    free(r);
}
