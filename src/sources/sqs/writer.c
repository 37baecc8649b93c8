/* A round is a set of concurrent batch requests. SQS orders neither those nor the failures within a batch, so a round has
 * at most one message of each FIFO group. */
#include "sources/sqs/writer.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/sqs/endpoint.h"
#include "sources/sqs/members.h"
#include "sources/sqs/message.h"
#include "sources/sqs/originals.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    /* With room for attribute types and marks below 256 KiB, the limit of some compatible servers. */
    BATCH_BYTES_MAX = 200 * 1024,
    ROUND_BYTES_MAX = 2 * 1024 * 1024,
    QUEUE_CACHE_MS = 30000,
    COUNTS_CACHE_MS = 1000,
    LAGS_PER_RETENTION = 10, /* with fewer, the counts could never show a rate */
};

struct batch {
    struct source_delivery *entries[SQS_BATCH_ENTRIES];
    size_t count, bytes;
    bool may_pass_alone; /* the refusals may be due to another entry, or to the size of the mark */
};

struct round {
    struct batch batches[SQS_CONCURRENT_REQUESTS];
    size_t count, bytes;
};

/* False if the round is full. */
static bool round_add(struct round *round, struct source_delivery *d, size_t entries_max) {
    const size_t bytes = d->record.value.n + d->record.metadata.headers.n;
    if (round->count > 0 && round->bytes + bytes > ROUND_BYTES_MAX)
        return false;
    struct batch *b = &round->batches[round->count > 0 ? round->count - 1 : 0];
    if (round->count == 0 || b->count == entries_max || b->bytes + bytes > BATCH_BYTES_MAX) {
        if (round->count == SQS_CONCURRENT_REQUESTS)
            return false;
        b = &round->batches[round->count++];
    }
    b->entries[b->count++] = d;
    b->bytes += bytes;
    round->bytes += bytes;
    return true;
}

static void round_fill(struct round *round, struct source_delivery *deliveries, size_t count) {
    struct span groups[SQS_CONCURRENT_REQUESTS * SQS_BATCH_ENTRIES];
    size_t group_count = 0;
    const bool is_fifo = sqs_name_is_fifo(deliveries->topic);
    for (struct source_delivery *d = deliveries; d < deliveries + count; d++) {
        const struct span group = is_fifo ? sqs_message_group(&d->record) : (struct span){0};
        size_t i = 0;
        while (i < group_count && !span_equal(groups[i], group))
            i++;
        if (i < group_count)
            continue;
        const char *refusal = sqs_message_refusal(&d->record);
        if (refusal != NULL)
            source_delivery_settle(d, SOURCE_REFUSED, span_str(refusal));
        else if (!round_add(round, d, SQS_BATCH_ENTRIES))
            return;
        else if (is_fifo)
            groups[group_count++] = group;
    }
}

static void settle_entry(struct sqs_writer *w, const struct rest_request *r, size_t index,
                         struct source_delivery *d) {
    const struct json *sent = sqs_find_entry(r->reply, "Successful", index),
                      *failed = sqs_find_entry(r->reply, "Failed", index);
    if (failed != NULL) {
        const enum source_outcome outcome = sqs_entry_outcome(r, failed);
        source_delivery_settle(d, outcome, span_str(w->context->error));
    } else if (sent != NULL) {
        source_delivery_settle(d, SOURCE_SENT, member_text(sent, "MessageId"));
        d->retry_ms = w->queue.attributes.retry_ms;
    } else {
        source_delivery_settle(d, SOURCE_RETRY, span_str("SQS did not confirm the message"));
    }
}

static void settle_with_error(struct sqs_writer *w, struct source_delivery *d,
                              enum source_outcome outcome) {
    if (w->queue.failure == SQS_NO_QUEUE)
        source_fail(w->context, "the queue " SQS_NOT_FOUND " (%s)", w->queue.error);
    else
        source_fail(w->context, "%s", w->queue.error);
    source_delivery_settle(d, outcome, span_str(w->context->error));
}

static void round_send(struct sqs_writer *w, struct round *round, bool wants_mark) {
    struct rest_request *requests[SQS_CONCURRENT_REQUESTS] = {0};
    for (size_t i = 0; i < round->count; i++) {
        requests[i] = sqs_request_new(w->client, "SendMessageBatch", w->queue.url);
        requests[i]->is_sent_once = true;
        struct json_writer *out = &requests[i]->parameters;
        json_name(out, "Entries");
        json_begin(out, '[');
        for (size_t k = 0; k < round->batches[i].count; k++) {
            sqs_begin_entry(out, k);
            sqs_message_write(round->batches[i].entries[k], wants_mark, out);
            json_end(out, '}');
        }
        json_end(out, ']');
    }
    sqs_requests_run(requests, round->count);
    for (size_t i = 0; i < round->count; i++) {
        struct batch *b = &round->batches[i];
        const bool ok = sqs_queue_check(&w->queue, requests[i]);
        b->may_pass_alone = ok || w->queue.failure == SQS_INVALID;
        for (size_t k = 0; k < b->count; k++) {
            if (ok)
                settle_entry(w, requests[i], k, b->entries[k]);
            else
                settle_with_error(w, b->entries[k], sqs_request_outcome(requests[i]));
        }
        rest_request_free(requests[i]);
    }
}

/* Gives each doubtful refusal a request of its own, without the mark. Those that do not fit wait for the next round. */
static void confirm_refusals(struct sqs_writer *w, const struct round *first) {
    struct round second = {0};
    for (const struct batch *b = first->batches; b < first->batches + first->count; b++)
        for (size_t i = 0; b->may_pass_alone && i < b->count; i++)
            if (b->entries[i]->outcome == SOURCE_REFUSED && !round_add(&second, b->entries[i], 1))
                source_delivery_settle(b->entries[i], SOURCE_RETRY, span_str(""));
    round_send(w, &second, false);
}

/* Settles the delivery if that fails. */
static bool delete_original(struct sqs_writer *w, struct source_delivery *d, struct span handle) {
    struct rest_request *r = sqs_request_new(w->client, "DeleteMessageBatch", w->queue.url);
    json_name(&r->parameters, "Entries");
    json_begin(&r->parameters, '[');
    sqs_begin_entry(&r->parameters, 0);
    member_put_text(&r->parameters, "ReceiptHandle", handle);
    json_end(&r->parameters, '}');
    json_end(&r->parameters, ']');
    const bool is_deleted = sqs_request_run(r) && sqs_find_entry(r->reply, "Failed", 0) == NULL;
    if (!is_deleted) {
        const struct json *failed = sqs_find_entry(r->reply, "Failed", 0);
        const enum source_outcome outcome =
            failed != NULL ? sqs_entry_outcome(r, failed) : sqs_request_outcome(r);
        source_fail(w->context,
                    "the original may still be in the queue, and cannot be deleted (%s)",
                    w->context->error);
        source_delivery_settle(d, outcome == SOURCE_REFUSED ? outcome : SOURCE_DEFERRED,
                               span_str(w->context->error));
    }
    rest_request_free(r);
    return is_deleted;
}

/* Deletes the first original that a return would duplicate. Returns the number of deliveries that can be sent now. */
static size_t prepare_returns(struct sqs_writer *w, struct source_delivery *deliveries,
                              size_t count) {
    struct sqs_originals *originals = w->context->config->shared;
    struct sqs_original original;
    struct buf handle = {.max = SIZE_MAX};
    for (struct source_delivery *d = deliveries; d < deliveries + count; d++) {
        if (!d->is_return ||
            !sqs_originals_find(originals, sqs_content_hash(d->topic, d->record.value), &handle,
                                &original))
            continue;
        const bool is_deleted = delete_original(w, d, buf_span(&handle));
        if (is_deleted)
            sqs_originals_remove(originals, original);
        buf_release(&handle);
        return (size_t)(d - deliveries) + is_deleted;
    }
    return count;
}

static void set_default_group(const struct source_config *config,
                              struct source_delivery *deliveries, size_t count) {
    if (!sqs_name_is_fifo(deliveries->topic))
        return;
    for (struct source_delivery *d = deliveries; d < deliveries + count; d++)
        if (sqs_message_group(&d->record).n == 0)
            d->record.key = span_str(sqs_default_group(config));
}

/* Reads the attributes again if they are this old. They may stay unknown. */
static bool find_queue(struct sqs_writer *w, struct span name, int64_t age_ms) {
    const int64_t now = clock_awake_ms();
    const bool is_known = w->queue.url[0] != '\0' && span_equal_str(name, w->queue.name) &&
                          now - w->found_at < QUEUE_CACHE_MS;
    if (!is_known) {
        sqs_queue_init(&w->queue, name);
        sqs_queues_find(w->client, &w->queue, 1);
        w->found_at = now;
    }
    if (!is_known || now - w->described_at >= age_ms) {
        sqs_queues_describe(w->client, &w->queue, 1);
        w->described_at = now;
    }
    return w->queue.url[0] != '\0';
}

/* A refusal leaves the attributes unknown, and the send reports a missing queue. */
static bool read_queue(struct sqs_writer *w, struct span name, int64_t age_ms) {
    w->queue.error[0] = '\0';
    (void)find_queue(w, name, age_ms);
    return w->queue.error[0] == '\0' || w->queue.failure != SQS_TRANSIENT ||
           source_fail(w->context, "%s", w->queue.error);
}

bool sqs_writer_read_limits(void *writer, const struct source_delivery *first,
                            struct destination_limits *limits) {
    struct sqs_writer *w = writer;
    if (first->is_return)
        return true;
    if (!read_queue(w, first->topic, 0))
        return false;
    if (w->queue.attributes.messages >= 0)
        limits->ttl_ms = w->queue.attributes.retention_ms;
    return true;
}

bool sqs_writer_read_load(void *writer, const struct source_delivery *first,
                          struct destination_load *load) {
    struct sqs_writer *w = writer;
    if (!read_queue(w, first->topic, COUNTS_CACHE_MS))
        return false;
    const struct sqs_attributes *a = &w->queue.attributes;
    load->messages = a->retention_ms >= 0 ? a->messages : -1;
    load->includes_delivered = true;
    load->lag_ms = MIN(sqs_count_lag_ms(w->context), a->retention_ms / LAGS_PER_RETENTION);
    return true;
}

bool sqs_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct sqs_writer *w = writer;
    if (!find_queue(w, deliveries->topic, QUEUE_CACHE_MS)) {
        for (size_t i = 0; i < count; i++)
            settle_with_error(w, &deliveries[i],
                              w->queue.failure == SQS_TRANSIENT ? SOURCE_DEFERRED : SOURCE_REFUSED);
        return true;
    }
    struct round round = {0};
    set_default_group(w->context->config, deliveries, count);
    round_fill(&round, deliveries, prepare_returns(w, deliveries, count));
    round_send(w, &round, true);
    confirm_refusals(w, &round);
    return true;
}

void *sqs_writer_open(struct source_context *context) {
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return NULL;
    struct sqs_writer *w = mem_alloc(sizeof *w);
    w->context = context;
    w->client = client;
    return w;
}

void sqs_writer_close(void *writer) {
    struct sqs_writer *w = writer;
    sqs_client_free(w->client);
    free(w);
}
