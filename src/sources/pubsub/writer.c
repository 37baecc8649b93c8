/* A Publish request has one ordering key, and succeeds or fails as a whole. A round has at most one request per key, so
 * no message overtakes an older one of its key. Pub/Sub does not say which message made a request invalid; after such a
 * rejection, requests have one message each, and then grow again. */
#include "sources/pubsub/writer.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "sources/pubsub/audience.h"
#include "sources/pubsub/destinations.h"
#include "sources/pubsub/evidence.h"
#include "sources/pubsub/message.h"

#include <stdlib.h>
#include <sys/param.h>

enum { REQUEST_BYTES = 1024 * 1024, ROUTES_MAX = 64, ROUTE_MS = 30000 };

/* What was looked up about a destination and a consumer. */
struct route {
    uint64_t hash;
    int64_t expires_at, retry_ms;
    struct resource_name topic; /* empty if there is none */
};

/* The deliveries of one request. */
struct publication {
    struct rest_request *request;
    uint32_t indexes[PUBSUB_BATCH_MESSAGES];
    size_t count, bytes;
    bool is_closed;
};

struct writer {
    struct pubsub_client client;
    struct route routes[ROUTES_MAX]; /* a ring */
    size_t route_count;
    size_t messages_max; /* per request */

    /* During a round. */
    struct source_delivery *deliveries;
    struct resource_name topic;
    struct publication publications[PUBSUB_CONCURRENT_REQUESTS];
    size_t publication_count;
};

/* -- routes ---------------------------------------------------------------------------------- */

static uint64_t route_hash(const struct source_delivery *d) {
    return hash64(d->is_return ? span_str("") : d->record.origin.consumer,
                  hash64(d->topic, d->is_return));
}

static const struct route *find_route(const struct writer *w, const struct source_delivery *d,
                                      int64_t now) {
    const uint64_t hash = route_hash(d);
    for (const struct route *r = w->routes; r < w->routes + ROUTES_MAX; r++)
        if (r->hash == hash && now < r->expires_at)
            return r;
    return NULL;
}

/* NULL after source_fail(). */
static const struct route *load_route(struct writer *w, const struct source_delivery *d) {
    struct audience a = {
        .destination = d->topic, .consumer = d->record.origin.consumer, .is_return = d->is_return};
    struct route *r = NULL;
    if (pubsub_audiences_load(&w->client, &a, 1)) {
        r = &w->routes[w->route_count++ % ROUTES_MAX];
        /* An operator who repairs a missing destination need not wait. */
        *r = (struct route){.hash = route_hash(d),
                            .expires_at = clock_awake_ms() +
                                          (a.count > 0 || a.rejection == 403 ? ROUTE_MS : 1),
                            .retry_ms = d->is_return ? 0 : pubsub_audience_retry_ms(&a),
                            .topic = a.topic};
    }
    pubsub_audience_release(&a);
    return r;
}

/* -- a round --------------------------------------------------------------------------------- */

/* NULL if the delivery has to wait for a later round. */
static struct publication *find_publication(struct writer *w, struct span key) {
    for (struct publication *p = w->publications; p < w->publications + w->publication_count; p++)
        if (span_equal(w->deliveries[p->indexes[0]].record.key, key) &&
            (key.n > 0 || !p->is_closed))
            return p->is_closed ? NULL : p;
    if (w->publication_count == PUBSUB_CONCURRENT_REQUESTS)
        return NULL;
    struct publication *p = &w->publications[w->publication_count++];
    p->count = p->bytes = 0;
    p->is_closed = false;
    return p;
}

static void add_delivery(struct writer *w, size_t index) {
    struct source_delivery *d = &w->deliveries[index];
    const char *refusal =
        !span_is_utf8(d->record.key) ? "an ordering key must be UTF-8"
        : w->topic.text[0] != '\0'   ? NULL
        : d->is_return
            ? "the subscription or its topic does not exist, or the credentials may not view it"
            : "the topic's name is not valid in Pub/Sub";
    if (refusal != NULL) {
        source_delivery_settle(d, SOURCE_REFUSED, span_str(refusal));
        return;
    }
    struct publication *p = find_publication(w, d->record.key);
    if (p == NULL)
        return;
    p->bytes += d->record.key.n + d->record.value.n + d->record.metadata.headers.n;
    if (p->count == 0 || p->bytes <= REQUEST_BYTES)
        p->indexes[p->count++] = (uint32_t)index;
    p->is_closed = p->bytes > REQUEST_BYTES || p->count == w->messages_max;
}

static void start_request(struct writer *w, struct publication *p) {
    p->request = pubsub_request_new(&w->client, "Publish");
    p->request->is_sent_once = true;
    struct json_writer *body = &p->request->parameters;
    json_begin(body, '{');
    json_name(body, "messages");
    json_begin(body, '[');
    for (size_t i = 0; i < p->count; i++)
        pubsub_delivery_write(&w->deliveries[p->indexes[i]], body);
    json_end(body, ']');
    json_end(body, '}');
    pubsub_request_start(&w->client, p->request, PUBSUB_TOPICS, &w->topic, ":publish");
}

/* True if the request was invalid. Unless it had only one message, its deliveries then count as not attempted. */
static bool finish_request(struct writer *w, const struct publication *p) {
    struct source_context *context = w->client.rest.context;
    struct rest_request *r = p->request;
    const bool is_sent =
                   pubsub_request_finish(r) &&
                   (json_count(member_array(r->reply, "messageIds")) == p->count ||
                    source_fail(context, "Publish: the reply does not confirm every message")),
               is_rejected = pubsub_request_is_rejected(r),
               is_invalid = is_rejected && r->status != 403 && r->status != 404;
    if (is_rejected && r->status == 404)
        source_fail(context, "the topic does not exist (%s)", context->error);
    if (is_rejected && r->status == 403)
        source_fail(context, "publishing, which needs pubsub.topics.publish, was denied: %s",
                    context->error);
    for (size_t i = 0; i < p->count && !(is_invalid && p->count > 1); i++)
        source_delivery_settle(&w->deliveries[p->indexes[i]],
                               is_sent       ? SOURCE_SENT
                               : is_rejected ? SOURCE_REFUSED
                                             : rest_request_retry_outcome(r),
                               span_str(is_sent ? "" : context->error));
    rest_request_free(r);
    return is_invalid;
}

/* The round ends before a delivery whose route is unknown, so it makes at most one look-up. */
static void send_round(struct writer *w, const struct route *route, int64_t now, size_t count) {
    w->topic = route->topic;
    w->publication_count = 0;
    for (size_t i = 0; i < count && (route = find_route(w, &w->deliveries[i], now)) != NULL; i++) {
        w->deliveries[i].retry_ms = route->retry_ms;
        add_delivery(w, i);
    }
    for (size_t i = 0; i < w->publication_count; i++)
        start_request(w, &w->publications[i]);
    bool has_invalid = false;
    for (size_t i = 0; i < w->publication_count; i++)
        has_invalid |= finish_request(w, &w->publications[i]);
    w->messages_max = has_invalid ? 1 : MIN(2 * w->messages_max, PUBSUB_BATCH_MESSAGES);
}

/* -- the interface --------------------------------------------------------------------------- */

bool pubsub_writer_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct writer *w = writer;
    const int64_t now = clock_awake_ms();
    const struct route *route = find_route(w, deliveries, now);
    if (route == NULL && (route = load_route(w, deliveries)) == NULL) {
        source_delivery_settle(deliveries, SOURCE_DEFERRED,
                               span_str(w->client.rest.context->error));
        return true;
    }
    w->deliveries = deliveries;
    send_round(w, route, now, count);
    if (deliveries->outcome == SOURCE_RETRY && deliveries->result[0] == '\0')
        send_round(w, route, now, 1);
    return true;
}

bool pubsub_writer_inspect(void *writer, struct source_destination *destinations, size_t count) {
    struct writer *w = writer;
    for (size_t i = 0; i < count; i++)
        destinations[i].forecast = pubsub_evidence_forecast(&w->client);
    return pubsub_destinations_inspect(&w->client, destinations, count);
}

bool pubsub_writer_observe(void *writer, struct source_cohort *cohort) {
    struct writer *w = writer;
    return pubsub_evidence_observe(&w->client, cohort);
}

void *pubsub_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    w->messages_max = PUBSUB_BATCH_MESSAGES;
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
