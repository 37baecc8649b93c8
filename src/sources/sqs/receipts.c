/* A receipt is a sequence of deletions: a struct sqs_deletion, then the queue's URL and each receipt handle with a NUL. */
#include "sources/sqs/receipts.h"

#include "base/clock.h"
#include "base/hash.h"
#include "sources/sqs/members.h"

#include <stdio.h>

enum { STEP_MS = 50, RELEASE_MS = 1000 };

static void begin_entry(struct json_writer *w, size_t index, struct span handle) {
    sqs_begin_entry(w, index);
    member_put_text(w, "ReceiptHandle", handle);
}

void sqs_receipt_add(struct buf *receipt, const struct sqs_queue *queue,
                     const struct json *const *messages, size_t count) {
    if (count == 0)
        return;
    struct sqs_deletion deletion = {.count = count, .is_live = queue->is_live};
    for (size_t i = 0; i < count && !queue->is_live; i++)
        deletion.originals[i] = (struct sqs_original){
            sqs_content_hash(span_str(queue->name), member_text(messages[i], "Body")),
            hash64(member_text(messages[i], "MessageId"), 0)};
    buf_add(receipt, &deletion, sizeof deletion);
    buf_add(receipt, queue->url, strlen(queue->url) + 1);
    for (size_t i = 0; i < count; i++) {
        buf_add_span(receipt, span_str((const char *)member_text(messages[i], "ReceiptHandle").p));
        buf_add_byte(receipt, '\0');
    }
}

size_t sqs_receipts_collect(struct sqs_receipts *r) {
    size_t running = 0;
    for (size_t i = 0; i < SQS_CONCURRENT_REQUESTS; i++) {
        struct rest_request *request = r->slots[i].request;
        if (request == NULL || !request->is_done) {
            running += request != NULL;
            continue;
        }
        const struct sqs_deletion *deletion = &r->slots[i].deletion;
        for (size_t k = 0; k < deletion->count && !deletion->is_live; k++)
            if (sqs_find_entry(request->reply, "Successful", k) != NULL)
                sqs_originals_remove(r->originals, deletion->originals[k]);
        if (deletion->count > 0)
            r->on_deleted(r->owner, r->slots[i].queue, request);
        rest_request_free(request);
        r->slots[i].request = NULL;
    }
    return running;
}

/* Returns a request whose next value is `Entries`, or NULL if all slots are in use. */
static struct rest_request *add_request(struct sqs_receipts *r, const char *action,
                                        const char *queue_url,
                                        const struct sqs_deletion *deletion) {
    if (sqs_receipts_collect(r) == SQS_CONCURRENT_REQUESTS)
        return NULL;
    size_t i = 0;
    while (r->slots[i].request != NULL)
        i++;
    snprintf(r->slots[i].queue, sizeof r->slots[i].queue, "%s", strrchr(queue_url, '/') + 1);
    struct rest_request *request = sqs_request_new(r->client, action, queue_url);
    request->ignores_stop = true;
    json_name(&request->parameters, "Entries");
    r->slots[i].request = request;
    r->slots[i].deletion = *deletion;
    return request;
}

/* Returns the end of the handles. */
static const char *put_handles(struct sqs_receipts *r, const struct sqs_deletion *deletion,
                               const char *handle, struct json_writer *w) {
    json_begin(w, '[');
    for (size_t i = 0; i < deletion->count; i++, handle += strlen(handle) + 1) {
        begin_entry(w, i, span_str(handle));
        json_end(w, '}');
        if (!deletion->is_live)
            sqs_originals_add(r->originals, deletion->originals[i], handle);
    }
    json_end(w, ']');
    return handle;
}

void sqs_receipts_delete(struct sqs_receipts *r, struct span receipt,
                         const struct source_context *context) {
    for (const char *at = (const char *)receipt.p, *end = at + receipt.n; at < end;) {
        struct sqs_deletion deletion;
        memcpy(&deletion, at, sizeof deletion);
        const char *url = at + sizeof deletion;
        struct rest_request *request = add_request(r, "DeleteMessageBatch", url, &deletion);
        if (request != NULL) {
            at = put_handles(r, &deletion, url + strlen(url) + 1, &request->parameters);
            sqs_request_start(request);
        } else if (source_is_stopping(context)) {
            return;
        } else {
            sqs_client_run(r->client, STEP_MS);
        }
    }
    sqs_client_run(r->client, 0);
}

void sqs_receipts_give_back(struct sqs_receipts *r, const char *queue_url,
                            const struct json *messages, size_t first) {
    struct rest_request *request =
        add_request(r, "ChangeMessageVisibilityBatch", queue_url, &(struct sqs_deletion){0});
    if (request == NULL)
        return;
    struct json_writer *w = &request->parameters;
    json_begin(w, '[');
    for (size_t i = 0; i < SQS_BATCH_ENTRIES && first + i < json_count(messages); i++) {
        begin_entry(w, i, member_text(json_at(messages, first + i), "ReceiptHandle"));
        member_put_number(w, "VisibilityTimeout", 0);
        json_end(w, '}');
    }
    json_end(w, ']');
    sqs_request_start(request);
}

void sqs_receipts_release(struct sqs_receipts *r) {
    const int64_t deadline = clock_awake_ms() + RELEASE_MS;
    while (sqs_receipts_collect(r) > 0 && clock_awake_ms() < deadline)
        sqs_client_run(r->client, STEP_MS);
    for (size_t i = 0; i < SQS_CONCURRENT_REQUESTS; i++)
        rest_request_free(r->slots[i].request);
}
