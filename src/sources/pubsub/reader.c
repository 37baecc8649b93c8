/* 1. A message is acknowledged only once it is durable. If its deadline passes first or the
 *    acknowledgement fails, Pub/Sub delivers it again, and the runner recognizes its identity.
 * 2. Every delivery counts towards a dead-letter policy, so a Pull starts only on demand, and its reply is
 *    kept until there is room for it. Dead letters that stay unwanted are released, because the source may be
 *    paused or at its maximum.
 * 3. A subscription has at most one Pull, so its messages are stored in the order of delivery.
 * 4. Only one large reply with dead letters and one with live messages are in memory; the other transfers pause. */
#include "sources/pubsub/reader.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/mem.h"
#include "sources/polling.h"
#include "sources/pubsub/copy.h"
#include "sources/pubsub/message.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum {
    DISCOVERY_MS = 30000,
    REDISCOVERY_MS = 5000, /* while a name matches nothing */
    EMPTY_PULL_MS = 250,   /* between the starts of empty Pulls */
    SUSPEND_MS = 10000,
    ORIGINS_MAX = 1024,
    HOLD_MS = 1000, /* of dead letters without demand */
    SMALL_REPLY_BYTES = 256 * 1024,
};

struct pull {
    struct resource_name name;    /* the matching subscription, or Nixie's own beside it */
    struct rest_request *request; /* or NULL */
    size_t taken;                 /* messages of its reply */
    size_t limit;                 /* of messages per request, lowered after an unreadable reply */
    int64_t next_at;
    bool is_rejected; /* its latest request */
    bool was_read;
    bool lacks_backlog; /* of a copy */
};

/* A subscription that has dead-lettered a message. */
struct origin {
    struct resource_name subscription, topic;
};

struct reader {
    struct source_context *context;
    struct pubsub_client client;
    struct remote_subscriptions subscriptions;
    struct pull pulls[PUBSUB_SUBSCRIPTIONS_MAX]; /* one for each */
    size_t first_served;
    struct origin origins[ORIGINS_MAX]; /* a ring, emptied by each discovery */
    size_t origin_count;
    int64_t discovery_at, dead_wanted_at;
    struct reader_warning warning;
};

/* -- subscriptions --------------------------------------------------------------------------- */

static bool open_pull(struct reader *r, const struct remote_subscription *s, struct pull *ret) {
    *ret = (struct pull){.name = s->name, .limit = PUBSUB_BATCH_MESSAGES};
    if (!r->context->config->copies)
        return true;
    ret->name = pubsub_copy_name(r->context->config, &s->name);
    return pubsub_copy_prepare(&r->client, s, &ret->lacks_backlog);
}

static bool discover(struct reader *r) {
    struct remote_subscriptions found;
    struct pull pulls[PUBSUB_SUBSCRIPTIONS_MAX] = {0};
    if (!pubsub_subscriptions_discover(&r->client, &found))
        return false;
    for (size_t i = 0; i < found.count; i++)
        if (pubsub_subscriptions_index(&r->subscriptions, &found.items[i].name) ==
                r->subscriptions.count &&
            !open_pull(r, &found.items[i], &pulls[i]))
            return false;
    for (size_t old = 0; old < r->subscriptions.count; old++) {
        size_t i = pubsub_subscriptions_index(&found, &r->subscriptions.items[old].name);
        if (i < found.count)
            pulls[i] = r->pulls[old];
        else
            rest_request_free(r->pulls[old].request);
    }
    r->subscriptions = found;
    memcpy(r->pulls, pulls, sizeof pulls);
    r->origin_count = 0;
    r->discovery_at = clock_awake_ms() + (found.unmatched != NULL ? REDISCOVERY_MS : DISCOVERY_MS);
    return true;
}

static const struct origin *find_origin(const struct reader *r, const struct resource_name *name) {
    for (size_t i = 0; i < MIN(r->origin_count, ORIGINS_MAX); i++)
        if (pubsub_name_equal(&r->origins[i].subscription, name))
            return &r->origins[i];
    return NULL;
}

/* Looks up the unknown origins of the messages from `start` on, as many as one round trip allows. */
static bool load_origins(struct reader *r, const struct json *messages, size_t start) {
    struct remote_subscription found[PUBSUB_CONCURRENT_REQUESTS],
        *items[PUBSUB_CONCURRENT_REQUESTS];
    const size_t first = r->origin_count;
    size_t count = 0;
    for (size_t i = start; i < json_count(messages) && count < PUBSUB_CONCURRENT_REQUESTS; i++) {
        const struct resource_name name =
            pubsub_message_failed_in(json_get(json_at(messages, i), "message"), r->client.project);
        if (name.text[0] == '\0' || find_origin(r, &name) != NULL)
            continue;
        r->origins[r->origin_count++ % ORIGINS_MAX].subscription = name;
        found[count] = (struct remote_subscription){.name = name};
        items[count] = &found[count];
        count++;
    }
    if (!pubsub_subscriptions_get(&r->client, items, count)) {
        r->origin_count = 0;
        return false;
    }
    for (size_t i = 0; i < count; i++)
        r->origins[(first + i) % ORIGINS_MAX].topic = found[i].topic;
    return true;
}

/* A dead letter names the subscription where it failed, but not that subscription's topic. */
static bool set_topic(struct reader *r, struct pulled_message *m, const struct json *messages,
                      size_t at) {
    if (m->failed_in.text[0] == '\0')
        return true;
    if (find_origin(r, &m->failed_in) == NULL && !load_origins(r, messages, at))
        return false;
    const struct origin *found = find_origin(r, &m->failed_in);
    struct source_origin *origin = &m->record.origin;
    origin->topic = span_str(found->topic.text);
    origin->needs_target = origin->topic.n == 0;
    if (origin->needs_target && origin->note.n == 0)
        origin->note = span_str(
            "The subscription or its topic was deleted, or the credentials may not view it.");
    return true;
}

/* -- pulls ----------------------------------------------------------------------------------- */

static void start_pull(struct reader *r, size_t index, size_t wanted) {
    struct pull *p = &r->pulls[index];
    p->request = pubsub_request_new(&r->client, "Pull");
    p->request->pause_bytes = SMALL_REPLY_BYTES;
    p->taken = 0;
    p->next_at = clock_awake_ms() + EMPTY_PULL_MS;
    json_begin(&p->request->parameters, '{');
    member_put_number(&p->request->parameters, "maxMessages", MIN(wanted, p->limit));
    json_end(&p->request->parameters, '}');
    pubsub_request_start(&r->client, p->request, PUBSUB_SUBSCRIPTIONS, &p->name, ":pull");
}

/* With `copies`, acknowledging removes only Nixie's copy of a message; `since` requires that. */
static bool take_message(struct reader *r, size_t index, const struct json *messages,
                         struct source_batch *batch, struct json_writer *ack_ids) {
    const struct remote_subscription *from = &r->subscriptions.items[index];
    const struct source_config *config = r->context->config;
    const size_t at = r->pulls[index].taken++;
    const struct json *received = json_at(messages, at);
    struct pulled_message m;
    pulled_message_init(&m, json_get(received, "message"), r->client.project, from);
    const bool is_too_old = m.record.died_at > 0 && m.record.died_at < config->since,
               ok = is_too_old || set_topic(r, &m, messages, at);
    if (ok && (is_too_old || source_batch_add(batch, &m.record) || config->copies)) {
        json_put_string(ack_ids, member_text(received, "ackId"));
    } else if (ok) {
        source_fail(r->context, SOURCE_TOO_LARGE_WARNING);
        reader_warn(&r->warning, r->context, from->name.text);
    }
    pulled_message_release(&m);
    return ok;
}

/* The receipt is a subscription's name and a JSON array of ack ids, each terminated by a NUL. The call ends
 * after one look-up of origins, so that it takes a bounded time. */
static bool take_messages(struct reader *r, size_t index, const struct json *messages,
                          size_t *wanted, struct source_batch *batch) {
    struct pull *p = &r->pulls[index];
    struct buf *receipt = source_batch_receipt(batch);
    struct json_writer w;
    const size_t origin_count = r->origin_count;
    buf_add(receipt, p->name.text, strlen(p->name.text) + 1);
    json_writer_init(&w, receipt);
    json_begin(&w, '[');
    do {
        if (!take_message(r, index, messages, batch, &w))
            return false;
    } while (--*wanted > 0 && p->taken < json_count(messages) && !source_batch_is_full(batch) &&
             r->origin_count == origin_count);
    json_end(&w, ']');
    buf_add_byte(receipt, '\0');
    return true;
}

/* One forbidden subscription, or one unreadable message, must not stop the others. */
static bool recover(struct reader *r, size_t index) {
    struct pull *p = &r->pulls[index];
    const struct rest_request *failed = p->request;
    if (failed->status == 504 || failed->code == CURLE_OPERATION_TIMEDOUT)
        return true; /* no messages; discovery notices an unreachable server */
    if (failed->status == 404 && r->context->config->copies)
        return false; /* the next reader creates the subscription again */
    if (failed->status == 200 || failed->code == CURLE_WRITE_ERROR)
        p->limit = 1;
    else if (pubsub_request_is_rejected(failed) && r->subscriptions.count > 1)
        p->next_at = clock_awake_ms() + SUSPEND_MS;
    else
        return false;
    reader_warn(&r->warning, r->context, r->subscriptions.items[index].name.text);
    return true;
}

/* Hands the rest of a reply back to Pub/Sub. If that fails, the ack deadline has the same effect. */
static void release_messages(struct reader *r, const struct pull *p, const struct json *messages) {
    struct rest_request *request = pubsub_request_new(&r->client, "ModifyAckDeadline");
    struct json_writer *w = &request->parameters;
    json_begin(w, '{');
    json_name(w, "ackIds");
    json_begin(w, '[');
    for (size_t i = p->taken; i < json_count(messages); i++)
        json_put_string(w, member_text(json_at(messages, i), "ackId"));
    json_end(w, ']');
    member_put_number(w, "ackDeadlineSeconds", 0);
    json_end(w, '}');
    pubsub_request_start(&r->client, request, PUBSUB_SUBSCRIPTIONS, &p->name, ":modifyAckDeadline");
    rest_request_wait(request);
    rest_request_free(request);
}

static bool finish_pull(struct reader *r, size_t index, size_t *wanted,
                        struct source_batch *batch) {
    struct pull *p = &r->pulls[index];
    const bool is_ok = pubsub_request_finish(p->request);
    p->is_rejected = !is_ok && pubsub_request_is_rejected(p->request);
    p->was_read |= is_ok;
    if (!is_ok && !recover(r, index))
        return false;
    const struct json *messages = member_array(p->request->reply, "receivedMessages");
    if (p->taken < json_count(messages) && *wanted > 0 && !source_batch_is_full(batch) &&
        !take_messages(r, index, messages, wanted, batch))
        return false;
    if (p->taken < json_count(messages)) {
        if (r->subscriptions.items[index].is_live ||
            clock_awake_ms() < r->dead_wanted_at + HOLD_MS || *wanted > 0)
            return true;
        release_messages(r, p, messages);
    }
    rest_request_free(p->request);
    p->request = NULL;
    if (p->taken > 0) {
        p->limit = MIN(2 * p->limit, PUBSUB_BATCH_MESSAGES);
        p->next_at = 0;
    }
    return true;
}

static void resume_large_replies(struct reader *r) {
    bool has_large[2] = {false, false}; /* by is_live */
    for (size_t i = 0; i < r->subscriptions.count; i++)
        if (r->pulls[i].request != NULL && r->pulls[i].request->pause_bytes == 0)
            has_large[r->subscriptions.items[i].is_live] = true;
    for (size_t turn = 0; turn < r->subscriptions.count; turn++) {
        const size_t i = (r->first_served + turn) % r->subscriptions.count;
        struct rest_request *request = r->pulls[i].request;
        if (request != NULL && request->is_paused &&
            !has_large[r->subscriptions.items[i].is_live]) {
            has_large[r->subscriptions.items[i].is_live] = true;
            rest_request_resume(request);
        }
    }
}

/* -- the interface --------------------------------------------------------------------------- */

void *pubsub_reader_open(struct source_context *context, const struct source_position *positions,
                         size_t count) {
    (void)positions, (void)count;
    struct reader *r = mem_alloc(sizeof *r);
    r->context = context;
    if (!pubsub_client_init(&r->client, context)) {
        free(r);
        return NULL;
    }
    if (discover(r))
        return r;
    pubsub_reader_close(r);
    return NULL;
}

bool pubsub_reader_receive(void *reader, struct source_demand demand, int wait_ms,
                           struct source_batch *batch) {
    struct reader *r = reader;
    const int64_t now = clock_awake_ms();
    if (now >= r->discovery_at && !discover(r))
        return false;
    if (demand.dead > 0)
        r->dead_wanted_at = now;
    r->first_served++;
    for (size_t turn = 0; turn < r->subscriptions.count; turn++) {
        const size_t i = (r->first_served + turn) % r->subscriptions.count;
        const struct pull *p = &r->pulls[i];
        size_t *wanted = demand_for(&demand, r->subscriptions.items[i].is_live);
        const size_t wanted_before = *wanted;
        if (p->request != NULL && p->request->is_done && !finish_pull(r, i, wanted, batch))
            return false;
        if (*wanted < wanted_before)
            wait_ms = 0;
        else if (*wanted > 0 && p->request == NULL && now >= p->next_at)
            start_pull(r, i, *wanted);
    }
    resume_large_replies(r);
    /* What arrives now is taken by the next call, whose demand shows whether the source was paused meanwhile. */
    rest_client_run(&r->client.rest, wait_ms);
    return true;
}

/* With exactly-once delivery, Pub/Sub rejects ack ids whose deadline has passed. */
static bool acknowledge(struct reader *r, const char *subscription, const char *ack_ids) {
    const struct resource_name name =
        pubsub_name_read(r->client.project, PUBSUB_SUBSCRIPTIONS, span_str(subscription));
    struct rest_request *request = pubsub_request_new(&r->client, "Acknowledge");
    buf_printf(&request->body, "{\"ackIds\":%s}", ack_ids);
    pubsub_request_start(&r->client, request, PUBSUB_SUBSCRIPTIONS, &name, ":acknowledge");
    bool ok = pubsub_request_finish(request) || pubsub_request_is_rejected(request);
    if (pubsub_request_is_rejected(request))
        reader_warn(&r->warning, r->context, subscription);
    rest_request_free(request);
    return ok;
}

bool pubsub_reader_acknowledge(void *reader, struct span receipt) {
    for (const char *name = (const char *)receipt.p, *end = name + receipt.n; name < end;) {
        const char *ack_ids = name + strlen(name) + 1;
        if (strcmp(ack_ids, "[]") != 0 && !acknowledge(reader, name, ack_ids))
            return false;
        name = ack_ids + strlen(ack_ids) + 1;
    }
    return true;
}

void pubsub_reader_progress(void *reader, struct source_progress *ret) {
    const struct reader *r = reader;
    *ret = (struct source_progress){.lag = -1};
    for (size_t i = 0; i < r->subscriptions.count; i++)
        ret->is_stalled |= r->pulls[i].is_rejected;
    if (reader_warning_show(&r->warning, ret))
        return;
    if (r->subscriptions.unmatched != NULL)
        snprintf(ret->warning, sizeof ret->warning, "no subscription matches %s",
                 r->subscriptions.unmatched);
    for (size_t i = 0; i < r->subscriptions.count && ret->warning[0] == '\0'; i++) {
        if (!r->pulls[i].lacks_backlog)
            continue;
        snprintf(ret->warning, sizeof ret->warning, PUBSUB_COPY_LACKS_BACKLOG,
                 r->subscriptions.items[i].name.text, r->pulls[i].name.text);
        ret->is_warning_historical = true;
    }
}

void pubsub_reader_list_queues(void *reader, struct source_queues *list) {
    const struct reader *r = reader;
    for (size_t i = 0; i < r->subscriptions.count; i++)
        if (!r->subscriptions.items[i].is_live)
            source_queues_add(list, span_str(r->subscriptions.items[i].name.text),
                              r->pulls[i].was_read,
                              r->pulls[i].is_rejected ? "Pub/Sub rejects the requests" : "");
    /* `dead` may have a full name, which does not match the reported id. */
    const struct source_names dead = r->context->config->dead;
    for (size_t i = 0; i < dead.count; i++) {
        const struct resource_name name =
            pubsub_name_read(r->client.project, PUBSUB_SUBSCRIPTIONS, span_str(dead.items[i]));
        if (name.text[0] != '\0' &&
            pubsub_subscriptions_index(&r->subscriptions, &name) == r->subscriptions.count)
            source_queues_add(list, span_str(name.text), false, "it does not exist");
    }
}

void pubsub_reader_close(void *reader) {
    struct reader *r = reader;
    for (size_t i = 0; i < r->subscriptions.count; i++)
        rest_request_free(r->pulls[i].request);
    pubsub_client_release(&r->client);
    free(r);
}
