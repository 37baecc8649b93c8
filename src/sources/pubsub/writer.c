/* A Publish request has one topic and one ordering key, and succeeds or fails as a whole. Deliveries are
 * sent in rounds of concurrent requests, with at most one request per topic and key. Sending stops after a
 * round that leaves a message unconfirmed, so no message overtakes an older one of its key. */
#include "sources/pubsub/writer.h"

#include "base/mem.h"
#include "sources/members.h"
#include "sources/pubsub/message.h"

#include <stdlib.h>

enum { LANES = 16, REQUEST_BYTES = 1024 * 1024 };

/* The deliveries of one request. */
struct lane {
    struct rest_request *request;
    struct resource_name topic;
    size_t indexes[PUBSUB_BATCH_MESSAGES], count, bytes;
    bool is_closed;
};

struct writer {
    struct pubsub_client client;
    struct lane lanes[LANES];
    size_t lane_count;

    /* During a send. */
    struct source_delivery *deliveries;
    bool *is_suspect; /* was in a rejected request, and is now sent alone */
};

/* NULL if the delivery has to wait for a later round, or was refused. */
static struct lane *find_lane(struct writer *w, struct source_delivery *d) {
    for (struct lane *l = w->lanes; l < w->lanes + w->lane_count; l++) {
        const struct source_delivery *first = &w->deliveries[l->indexes[0]];
        if (span_equal(first->record.key, d->record.key) && span_equal(first->topic, d->topic))
            return l;
    }
    if (w->lane_count == LANES)
        return NULL;
    struct lane *l = &w->lanes[w->lane_count];
    l->topic = pubsub_name_read(w->client.project, PUBSUB_TOPICS, d->topic);
    if (l->topic.text[0] == '\0' || !span_is_utf8(d->record.key)) {
        source_delivery_settle(d, SOURCE_REFUSED,
                               span_str(l->topic.text[0] == '\0'
                                            ? "the topic's name is not valid in Pub/Sub"
                                            : "an ordering key must be UTF-8"));
        return NULL;
    }
    l->count = l->bytes = 0;
    l->is_closed = false;
    w->lane_count++;
    return l;
}

static void fill_lanes(struct writer *w, size_t count) {
    w->lane_count = 0;
    for (size_t i = 0; i < count; i++) {
        struct source_delivery *d = &w->deliveries[i];
        struct lane *l = d->outcome == SOURCE_RETRY ? find_lane(w, d) : NULL;
        if (l == NULL || l->is_closed)
            continue;
        l->bytes += d->record.key.n + d->record.value.n + d->record.metadata.headers.n;
        l->is_closed =
            w->is_suspect[i] || l->bytes > REQUEST_BYTES || l->count == PUBSUB_BATCH_MESSAGES;
        if (l->count == 0 || !l->is_closed)
            l->indexes[l->count++] = i;
    }
}

static void start_request(struct writer *w, struct lane *l) {
    l->request = pubsub_request_new(&w->client, "Publish");
    struct json_writer *body = &l->request->parameters;
    json_begin(body, '{');
    json_name(body, "messages");
    json_begin(body, '[');
    for (size_t i = 0; i < l->count; i++)
        pubsub_delivery_write(&w->deliveries[l->indexes[i]], body);
    json_end(body, ']');
    json_end(body, '}');
    pubsub_request_start(&w->client, l->request, PUBSUB_TOPICS, &l->topic, ":publish");
}

/* False if the messages have to be sent again after a delay. */
static bool finish_request(struct writer *w, const struct lane *l) {
    struct source_context *context = w->client.rest.context;
    struct rest_request *r = l->request;
    bool is_sent = pubsub_request_finish(r) &&
                   (json_count(member_array(r->reply, "messageIds")) == l->count ||
                    source_fail(context, "Publish: the reply does not confirm every message"));
    bool is_rejected = pubsub_request_is_rejected(r),
         is_about_topic = r->status == 403 || r->status == 404;
    if (r->status == 404 && is_rejected)
        source_fail(context, "the topic does not exist");
    for (size_t i = 0; i < l->count; i++) {
        struct source_delivery *d = &w->deliveries[l->indexes[i]];
        if (is_sent)
            d->outcome = SOURCE_SENT;
        else if (is_rejected && (is_about_topic || l->count == 1))
            source_delivery_settle(d, SOURCE_REFUSED, span_str(context->error));
        else
            w->is_suspect[l->indexes[i]] = true;
    }
    rest_request_free(r);
    return is_sent || is_rejected;
}

static bool send_round(struct writer *w) {
    struct source_context *context = w->client.rest.context;
    char error[SOURCE_TEXT_MAX];
    size_t started = 0;
    bool ok = true;
    /* A request is done at once only if there is no access token. */
    while (started < w->lane_count && (started == 0 || !w->lanes[started - 1].request->is_done))
        start_request(w, &w->lanes[started++]);
    for (size_t i = 0; i < started; i++) {
        if (finish_request(w, &w->lanes[i]))
            continue;
        memcpy(error, context->error, sizeof error);
        ok = false;
    }
    return ok || source_fail(context, "%s", error);
}

bool pubsub_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct writer *w = writer;
    w->deliveries = deliveries;
    w->is_suspect = mem_alloc(count * sizeof *w->is_suspect);
    bool ok;
    do {
        fill_lanes(w, count);
        ok = !source_is_stopping(w->client.rest.context)
                 ? send_round(w)
                 : source_fail(w->client.rest.context, "the source is stopping");
    } while (ok && w->lane_count > 0);
    free(w->is_suspect);
    return ok;
}

void *pubsub_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    if (pubsub_client_init(&w->client, context))
        return w;
    free(w);
    return NULL;
}

void pubsub_writer_close(void *writer) {
    struct writer *w = writer;
    pubsub_client_release(&w->client);
    free(w);
}
