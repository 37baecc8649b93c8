/* A round sends one window: it creates the producers that the window needs, writes all its messages, and then reads
 * their receipts. */
#include "sources/pulsar/writer.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "sources/pulsar/record.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

enum {
    WINDOW = 256,
    FLUSH_BYTES = 256 * 1024,
    CHUNK_OVERHEAD = 256,
    CHUNK_BYTES_MIN = 1024,
    /* Pings go unanswered between calls, so connections are replaced before the broker closes them. This
     * also refreshes the partition counts. */
    CONNECTION_AGE_MS = 20000,
};

/* A topic or partition with one schema. */
struct target {
    struct target *next;
    char topic[PULSAR_NAME_SIZE];
    uint64_t schema_hash;
    uint32_t partitions; /* if not 0, it has no producer */
    struct pulsar_connection *connection;
    Pw__ProducerReply *producer;
    int error; /* if the text is not empty; the target is then dropped after the round */
    char error_text[SOURCE_TEXT_MAX];
};

struct outgoing {
    struct source_delivery *delivery;
    Pw__Native *native;
    const struct target *target; /* NULL: not to be sent */
    uint32_t receipts;           /* still expected */
    bool is_rejected;            /* any of its chunks */
};

struct writer {
    struct pulsar_writer shared; /* first */
    struct pulsar_connection *pool;
    struct target *targets;
    int64_t reconnect_at;
    struct pulsar_converter converter;
    uint64_t sequence; /* of window[0] */
    struct outgoing window[WINDOW];
};

/* For a message that the broker has certainly not stored. */
static void reject(struct source_delivery *d, int error, const char *text) {
    bool is_permanent = error == PULSAR_NOT_AUTHORIZED || error == PULSAR_TOPIC_NOT_FOUND ||
                        error == PULSAR_TOPIC_TERMINATED || error == PULSAR_INVALID_TOPIC ||
                        error == PULSAR_INCOMPATIBLE_SCHEMA || error == PULSAR_NOT_ALLOWED;
    source_delivery_settle(d, is_permanent ? SOURCE_REFUSED : SOURCE_DEFERRED, span_str(text));
}

/* After other errors, such as those of its storage, the broker may have the message. */
static bool precedes_storing(uint32_t error) {
    return error == PULSAR_QUOTA_HOLDS_PRODUCER || error == PULSAR_QUOTA_EXCEEDED ||
           error == PULSAR_BAD_CHECKSUM || error == PULSAR_TOO_MANY_REQUESTS;
}

/* -- producers ------------------------------------------------------------------------------- */

/* The partition count comes first, because a producer would create a missing topic. */
static bool open_target(struct writer *w, struct target *t, const struct outgoing *o) {
    if (!pulsar_partition_count(&w->shared.client, t->topic, &t->partitions))
        return false;
    if (t->partitions > 0)
        return true;
    t->connection = pulsar_lookup(&w->shared.client, t->topic, &w->pool);
    if (t->connection == NULL)
        return false;
    uint64_t id = ++w->shared.client.last_id;
    Pw__Producer body = PW(producer, .topic = t->topic, .producer = id, .request = id);
    Pw__Schema schema;
    if (o->native->schema != NULL) {
        schema = *o->native->schema;
        schema.definition = pw_bytes(o->delivery->record.origin.schema);
        body.schema = &schema;
    }
    if (pulsar_request(&w->shared.client, t->connection, PW_COMMAND(.producer = &body)) == NULL)
        return false;
    t->producer = t->connection->command->producer_reply;
    t->connection->command->producer_reply = NULL;
    return true;
}

static const struct target *find_target(struct writer *w, const char *topic,
                                        const struct outgoing *o) {
    const Pw__Schema *schema = o->native->schema;
    uint64_t schema_hash = schema ? hash64(o->delivery->record.origin.schema, schema->type) : 0;
    for (const struct target *t = w->targets; t != NULL; t = t->next)
        if (t->schema_hash == schema_hash && strcmp(t->topic, topic) == 0)
            return t;
    struct target *t = mem_alloc(sizeof *t);
    snprintf(t->topic, sizeof t->topic, "%s", topic);
    t->schema_hash = schema_hash;
    t->next = w->targets;
    w->targets = t;
    if (!open_target(w, t, o)) {
        t->error = w->shared.client.error;
        memcpy(t->error_text, w->shared.client.context->error, sizeof t->error_text);
    }
    return t;
}

/* The original partition, or else the Java client's default choice for an ASCII key. */
static uint32_t choose_partition(const struct source_delivery *d, const struct target *t) {
    const struct source_origin *origin = &d->record.origin;
    if (d->is_return && (uint64_t)origin->read_partition < t->partitions)
        return (uint32_t)origin->read_partition;
    if ((uint64_t)origin->partition < t->partitions &&
        (source_origin_may_be(origin, d->topic) || span_equal_str(origin->topic, t->topic)))
        return (uint32_t)origin->partition;
    struct span key = d->record.key.p != NULL ? d->record.key : d->mark;
    uint32_t hash = 0;
    for (size_t i = 0; i < key.n; i++)
        hash = hash * 31 + key.p[i];
    return (hash & INT32_MAX) % t->partitions;
}

/* Sets the target or rejects the delivery. False if a connection failed. */
static bool route(struct writer *w, struct outgoing *o) {
    char topic[PULSAR_NAME_SIZE];
    const struct source_config *config = w->shared.client.context->config;
    /* The engine's check of `allow` lets a short pattern match in any namespace. */
    if (!pulsar_full_name(config, o->delivery->topic, topic) ||
        !(o->delivery->is_return || pulsar_topic_matches(config, config->allow, span_str(topic)))) {
        reject(o->delivery, PULSAR_NOT_ALLOWED,
               "the source does not allow this topic or its namespace");
        return true;
    }
    const struct target *t = find_target(w, topic, o);
    if (t->partitions > 0) {
        size_t n = strlen(topic);
        snprintf(topic + n, sizeof topic - n, "-partition-%u", choose_partition(o->delivery, t));
        t = find_target(w, topic, o);
    }
    if (t->error_text[0] == '\0' && t->producer != NULL)
        o->target = t;
    else
        reject(o->delivery, t->error, t->error_text);
    return t->error >= 0;
}

/* -- sending --------------------------------------------------------------------------------- */

static bool write_message(struct writer *w, struct outgoing *o, uint64_t sequence) {
    struct pulsar_connection *c = o->target->connection;
    const Pw__ProducerReply *producer = o->target->producer;
    Pw__Metadata m = pulsar_metadata_of(&w->converter, o->delivery, o->native);
    m.producer = producer->name;
    m.sequence = sequence;
    m.publish_time = clock_now_ms();
    m.schema_version = producer->schema_version; /* versions are numbered per topic */
    m.has_schema_version = m.schema_version.len > 0;
    size_t overhead = protobuf_c_message_get_packed_size(&m.base) + CHUNK_OVERHEAD;
    if (overhead + CHUNK_BYTES_MIN > c->message_bytes_max) {
        reject(o->delivery, PULSAR_NOT_ALLOWED,
               "the key and properties exceed the broker's message size");
        return true;
    }
    struct span rest = pw_span(pw_bytes(o->delivery->record.value));
    size_t chunk_bytes = c->message_bytes_max - overhead;
    Pw__Send send = PW(send, .producer = producer->request, .sequence = sequence);
    char uuid[CHUNK_OVERHEAD / 2];
    if (rest.n > chunk_bytes) {
        snprintf(uuid, sizeof uuid, "%.100s-%" PRIu64, producer->name, sequence);
        m.chunk_uuid = uuid;
        m.chunk_count = (uint32_t)((rest.n + chunk_bytes - 1) / chunk_bytes);
        m.chunk_total_size = (uint32_t)rest.n;
        m.has_chunk_count = m.has_chunk_total_size = m.has_chunk_index = true;
        send.has_is_chunk = send.is_chunk = true;
    }
    do {
        size_t n = rest.n < chunk_bytes ? rest.n : chunk_bytes;
        m.chunk_index = o->receipts++;
        pulsar_frame_write(PW_COMMAND(.send = &send), &m, span_of(rest.p, n), &c->out);
        rest = span_of(rest.p + n, rest.n - n);
        if (c->out.n >= FLUSH_BYTES && !pulsar_flush(c))
            return false;
    } while (rest.n > 0);
    return true;
}

/* Routine when a topic moves to another broker. Its messages get no more receipts. */
static void drop_producer(struct writer *w, uint64_t id, size_t count) {
    for (struct target *t = w->targets; t != NULL; t = t->next) {
        if (t->producer == NULL || t->producer->request != id)
            continue;
        snprintf(t->error_text, sizeof t->error_text, "the broker closed the producer");
        for (struct outgoing *o = w->window; o < w->window + count; o++) {
            if (o->target == t && o->receipts > 0) {
                o->receipts = 0;
                source_delivery_settle(o->delivery, SOURCE_RETRY, span_str(t->error_text));
            }
        }
    }
}

static void confirm(const struct outgoing *o, const Pw__EntryId *id) {
    struct source_delivery *d = o->delivery;
    struct span topic = span_str(o->target->topic);
    const int64_t partition = pulsar_remove_partition(&topic);
    d->outcome = SOURCE_SENT;
    d->retry_ms = pulsar_retry_ms(&d->record);
    if (id != NULL && id->ledger <= INT64_MAX)
        pulsar_sent_id((struct pulsar_id){id->ledger, id->entry}, partition, topic, d->result);
}

/* Handles the connection's current command. A receipt may be late, if its producer was closed. */
static bool handle_reply(struct writer *w, const struct pulsar_connection *c, size_t count) {
    const Pw__Receipt *receipt = c->command->receipt;
    const Pw__SendError *error = c->command->send_error;
    if (c->command->close_producer != NULL) {
        drop_producer(w, c->command->close_producer->id, count);
        return true;
    }
    if (receipt == NULL && error == NULL)
        return source_fail(c->context, "the broker sent the unexpected command %u",
                           c->command->type);
    uint64_t i = (error != NULL ? error->sequence : receipt->sequence) - w->sequence;
    if (i >= count || w->window[i].receipts == 0)
        return true;
    struct outgoing *o = &w->window[i];
    o->receipts--;
    if (error != NULL) {
        o->is_rejected = true;
        reject(o->delivery, (int)error->error,
               error->text[0] != '\0' ? error->text : "the broker rejected the message");
        if (o->delivery->outcome == SOURCE_DEFERRED && !precedes_storing(error->error))
            o->delivery->outcome = SOURCE_RETRY;
    } else if (o->receipts == 0 && !o->is_rejected) {
        confirm(o, receipt->id);
    }
    return true;
}

/* Forgets the targets that have failed, also those that the broker has closed since the last round. */
static bool prune_targets(struct writer *w) {
    for (struct pulsar_connection *c = w->pool; c != NULL; c = c->next) {
        do {
            if (!pulsar_read(c, 0) || (c->command != NULL && !handle_reply(w, c, 0)))
                return false;
        } while (c->command != NULL);
    }
    for (struct target **at = &w->targets, *t; (t = *at) != NULL;) {
        if (t->error_text[0] == '\0') {
            at = &t->next;
            continue;
        }
        *at = t->next;
        pw_free(t->producer);
        free(t);
    }
    return true;
}

static bool send_window(struct writer *w, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (!route(w, &w->window[i]))
            return false;
    for (size_t i = 0; i < count; i++)
        if (w->window[i].target != NULL && !write_message(w, &w->window[i], w->sequence + i))
            return false;
    for (struct pulsar_connection *c = w->pool; c != NULL; c = c->next)
        if (!pulsar_flush(c))
            return false;
    for (const struct outgoing *o = w->window; o < w->window + count; o++)
        while (o->target != NULL && o->receipts > 0)
            if (!pulsar_await(o->target->connection) ||
                !handle_reply(w, o->target->connection, count))
                return false;
    return true;
}

static void disconnect(struct writer *w) {
    for (struct target *t = w->targets; t != NULL; t = w->targets) {
        w->targets = t->next;
        pw_free(t->producer);
        free(t);
    }
    pulsar_disconnect(w->pool);
    w->pool = NULL;
    pulsar_client_release(&w->shared.client);
}

bool pulsar_writer_refresh(void *writer) {
    struct writer *w = writer;
    pulsar_forget_listing(&w->shared.client);
    if (clock_awake_ms() < w->reconnect_at)
        return true;
    disconnect(w);
    w->reconnect_at = clock_awake_ms() + CONNECTION_AGE_MS;
    return pulsar_client_init(&w->shared.client, w->shared.client.context);
}

bool pulsar_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct writer *w = writer;
    const char *error = w->shared.client.context->error;
    const size_t n = count < WINDOW ? count : WINDOW;
    for (size_t i = 0; i < n; i++)
        w->window[i] = (struct outgoing){.delivery = &deliveries[i],
                                         .native = pulsar_native_of(&deliveries[i].record.origin)};
    bool ok = pulsar_writer_refresh(w) && prune_targets(w) && send_window(w, n);
    w->sequence += n;
    for (struct outgoing *o = w->window; o < w->window + n; o++) {
        if (o->receipts > 0 && !o->is_rejected)
            source_delivery_settle(o->delivery, SOURCE_RETRY, span_str(error));
        pw_free(o->native);
    }
    for (struct source_delivery *d = deliveries; !ok && d < deliveries + count; d++)
        if (d->outcome == SOURCE_RETRY && d->result[0] == '\0')
            source_delivery_settle(d, SOURCE_DEFERRED, span_str(error));
    return ok;
}

void *pulsar_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    w->shared.client.context = context;
    pulsar_converter_init(&w->converter);
    if (pulsar_admin_init(&w->shared.admin, context))
        return w;
    pulsar_writer_close(w);
    return NULL;
}

void pulsar_writer_close(void *writer) {
    struct writer *w = writer;
    disconnect(w);
    pulsar_admin_release(&w->shared.admin);
    pulsar_converter_release(&w->converter);
    free(w);
}
