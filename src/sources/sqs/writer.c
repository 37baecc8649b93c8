/* A batch request succeeds or fails per entry. To keep a FIFO group in order, a request has at most one
 * message of the group, and sending stops at the first request that leaves a message unconfirmed. */
#include "sources/sqs/writer.h"

#include "base/mem.h"
#include "sources/sqs/members.h"
#include "sources/sqs/message.h"
#include "sources/sqs/queues.h"

#include <stdlib.h>

/* With room for attribute types and marks below 256 KiB, the limit of some compatible servers. */
enum { BATCH_BYTES_MAX = 200 * 1024 };

struct writer {
    struct source_context *context;
    struct sqs_client *client;
    struct sqs_queue queue; /* the last destination */
};

static const struct json *find_entry(const struct rest_request *r, const char *list, size_t index) {
    const struct json *entries = member_array(r->reply, list);
    for (size_t i = 0; i < json_count(entries); i++)
        if (sqs_number(json_at(entries, i), "Id") == (int64_t)index)
            return json_at(entries, i);
    return NULL;
}

static void settle_entry(const struct rest_request *r, size_t index, bool has_mark,
                         struct source_delivery *d) {
    const struct json *sent = find_entry(r, "Successful", index),
                      *failed = find_entry(r, "Failed", index);
    if (failed != NULL) {
        const struct json *fault = json_get(failed, "SenderFault");
        source_delivery_settle(
            d, json_is(fault, JSON_BOOL) && json_bool(fault) ? SOURCE_REFUSED : SOURCE_RETRY,
            member_text(failed, member_text(failed, "Message").n > 0 ? "Message" : "Code"));
    } else if (sent != NULL) {
        source_delivery_settle(d, SOURCE_SENT,
                               has_mark ? span_str("") : member_text(sent, "MessageId"));
    } else {
        source_delivery_settle(d, SOURCE_RETRY, span_str("SQS did not confirm the message"));
    }
}

static bool is_permanent(const struct rest_request *r) {
    static const char *const codes[] = {"AccessDenied",
                                        "AccessDeniedException",
                                        "KmsAccessDenied",
                                        "BatchRequestTooLong",
                                        "InvalidMessageContents",
                                        "InvalidParameterValue",
                                        "InvalidParameterValueException",
                                        "InvalidAttributeValue"};
    for (size_t i = 0; i < sizeof codes / sizeof codes[0]; i++)
        if (sqs_request_has_error(r, codes[i]))
            return true;
    return r->status == 413 || sqs_request_lacks_queue(r);
}

static void send_request(struct writer *w, struct source_delivery *d, size_t count,
                         bool wants_mark) {
    struct rest_request *r = sqs_request_new(w->client, "SendMessageBatch", w->queue.url);
    bool has_mark[SQS_BATCH_ENTRIES];
    json_name(&r->parameters, "Entries");
    json_begin(&r->parameters, '[');
    for (size_t i = 0; i < count; i++) {
        sqs_begin_entry(&r->parameters, i);
        has_mark[i] = sqs_message_write(&d[i], wants_mark, &r->parameters);
        json_end(&r->parameters, '}');
    }
    json_end(&r->parameters, ']');
    bool ok = sqs_request_run(r);
    for (size_t i = 0; i < count; i++) {
        if (ok)
            settle_entry(r, i, has_mark[i], &d[i]);
        else
            source_delivery_settle(&d[i], is_permanent(r) ? SOURCE_REFUSED : SOURCE_RETRY,
                                   span_str(w->context->error));
    }
    rest_request_free(r);
}

/* The number of leading deliveries that can share a request; at least one. */
static size_t batch_length(const struct source_delivery *d, size_t count) {
    size_t bytes = d[0].record.value.n + d[0].record.metadata.headers.n, n = 1;
    for (; n < count && n < SQS_BATCH_ENTRIES; n++) {
        bytes += d[n].record.value.n + d[n].record.metadata.headers.n;
        if (bytes > BATCH_BYTES_MAX || !span_equal(d[n].topic, d[0].topic) ||
            sqs_message_refusal(&d[n].record) != NULL)
            break;
        for (size_t i = 0; i < n && sqs_name_is_fifo(d[0].topic); i++)
            if (span_equal(d[i].record.key, d[n].record.key))
                return n;
    }
    return n;
}

static bool send_batch(struct writer *w, struct source_delivery *d, size_t count) {
    if (!span_equal_str(d->topic, w->queue.name) && !sqs_queue_find(w->client, d->topic, &w->queue))
        return false;
    if (w->queue.url[0] == '\0') {
        for (size_t i = 0; i < count; i++)
            source_delivery_settle(&d[i], SOURCE_REFUSED, span_str("the queue does not exist"));
        return true;
    }
    send_request(w, d, count, true);
    for (size_t i = 0; i < count; i++) {
        /* The cause may be another entry, or the mark taking the message over the size limit. */
        if (d[i].outcome == SOURCE_REFUSED)
            send_request(w, &d[i], 1, false);
    }
    for (size_t i = 0; i < count; i++)
        if (d[i].outcome == SOURCE_RETRY)
            return source_fail(w->context, "%s", d[i].result);
    return true;
}

bool sqs_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    for (size_t i = 0, n; i < count; i += n) {
        const char *refusal = sqs_message_refusal(&deliveries[i].record);
        n = refusal != NULL ? 1 : batch_length(&deliveries[i], count - i);
        if (refusal != NULL)
            source_delivery_settle(&deliveries[i], SOURCE_REFUSED, span_str(refusal));
        else if (!send_batch(writer, &deliveries[i], n))
            return false;
    }
    return true;
}

void *sqs_writer_open(struct source_context *context) {
    struct sqs_client *client = sqs_client_new(context);
    if (client == NULL)
        return NULL;
    struct writer *w = mem_alloc(sizeof *w);
    w->context = context;
    w->client = client;
    return w;
}

void sqs_writer_close(void *writer) {
    struct writer *w = writer;
    sqs_client_free(w->client);
    free(w);
}
