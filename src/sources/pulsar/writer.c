/* Sends in windows: creates the producers that a window needs, writes all its messages, and then reads
 * their receipts. */
#include "sources/pulsar/writer.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/mem.h"
#include "sources/pulsar/client.h"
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
    int error; /* if the text is not empty */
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
    struct pulsar_client client;
    struct pulsar_connection *pool;
    struct target *targets;
    int64_t reconnect_at;
    struct pulsar_converter converter;
    uint64_t sequence; /* of window[0] */
    struct outgoing window[WINDOW];
};

static void reject(struct writer *w, struct source_delivery *d, int error, const char *text) {
    bool is_permanent = error == PULSAR_NOT_AUTHORIZED || error == PULSAR_TOPIC_NOT_FOUND ||
                        error == PULSAR_TOPIC_TERMINATED || error == PULSAR_INVALID_TOPIC ||
                        error == PULSAR_INCOMPATIBLE_SCHEMA || error == PULSAR_NOT_ALLOWED;
    d->outcome = is_permanent ? SOURCE_REFUSED : SOURCE_RETRY;
    snprintf(d->result, sizeof d->result, "%s", text);
    w->reconnect_at = 0; /* the next call must not reuse a cached error */
}

/* -- producers ------------------------------------------------------------------------------- */

/* The partition count comes first, because a producer would create a missing topic. */
static bool open_target(struct writer *w, struct target *t, const struct outgoing *o) {
    if (!pulsar_partition_count(&w->client, t->topic, &t->partitions))
        return false;
    if (t->partitions > 0)
        return true;
    t->connection = pulsar_lookup(&w->client, t->topic, &w->pool);
    if (t->connection == NULL)
        return false;
    uint64_t id = ++w->client.last_id;
    Pw__Producer body = PW(producer, .topic = t->topic, .producer = id, .request = id);
    Pw__Schema schema;
    if (o->native->schema != NULL) {
        schema = *o->native->schema;
        schema.definition = pw_bytes(o->delivery->record.origin.schema);
        body.schema = &schema;
    }
    if (pulsar_request(&w->client, t->connection, PW_COMMAND(.producer = &body)) == NULL)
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
        t->error = w->client.error;
        memcpy(t->error_text, w->client.context->error, sizeof t->error_text);
    }
    return t;
}

/* The original partition, or else the Java client's default choice for an ASCII key. */
static uint32_t choose_partition(const struct source_delivery *d, const struct target *t) {
    const struct source_origin *origin = &d->record.origin;
    if ((uint64_t)origin->partition < t->partitions &&
        (span_equal(origin->topic, d->topic) || span_equal_str(origin->topic, t->topic)))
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
    const struct source_config *config = w->client.context->config;
    /* The engine's check of `allow` lets a short pattern match in any namespace. */
    if (!pulsar_full_name(config, o->delivery->topic, topic) ||
        !pulsar_topic_matches(config, config->allow, span_str(topic))) {
        reject(w, o->delivery, PULSAR_NOT_ALLOWED,
               "the source does not allow this topic or its namespace");
        return true;
    }
    const struct target *t = find_target(w, topic, o);
    if (t->partitions > 0) {
        size_t n = strlen(topic);
        snprintf(topic + n, sizeof topic - n, "-partition-%u", choose_partition(o->delivery, t));
        t = find_target(w, topic, o);
    }
    if (t->producer != NULL)
        o->target = t;
    else
        reject(w, o->delivery, t->error, t->error_text);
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
        reject(w, o->delivery, PULSAR_NOT_ALLOWED,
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

static bool read_receipt(struct writer *w, struct pulsar_connection *c, size_t count) {
    if (!pulsar_await(c))
        return false;
    const Pw__Send *receipt = c->command->receipt;
    const Pw__SendError *error = c->command->send_error;
    if (c->command->close_producer != NULL)
        return source_fail(c->context, "the broker closed the producer");
    uint64_t i = receipt ? receipt->sequence - w->sequence
                 : error ? error->sequence - w->sequence
                         : count;
    if (i >= count || w->window[i].receipts == 0)
        return source_fail(c->context, "the broker sent the unexpected command %u",
                           c->command->type);
    struct outgoing *o = &w->window[i];
    o->receipts--;
    if (error != NULL) {
        o->is_rejected = true;
        reject(w, o->delivery, (int)error->error, error->text);
    } else if (o->receipts == 0 && !o->is_rejected) {
        o->delivery->outcome = SOURCE_SENT;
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
    for (size_t i = 0; i < count; i++)
        while (w->window[i].target != NULL && w->window[i].receipts > 0)
            if (!read_receipt(w, w->window[i].target->connection, count))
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
    pulsar_client_release(&w->client);
}

bool pulsar_send(void *writer, struct source_delivery *deliveries, size_t count) {
    struct writer *w = writer;
    bool ok = true;
    if (clock_awake_ms() >= w->reconnect_at) {
        disconnect(w);
        ok = pulsar_client_init(&w->client, w->client.context);
        w->reconnect_at = clock_awake_ms() + CONNECTION_AGE_MS;
    }
    for (size_t done = 0; ok && done < count; done += WINDOW) {
        size_t n = count - done < WINDOW ? count - done : WINDOW;
        for (size_t i = 0; i < n; i++) {
            struct source_delivery *d = &deliveries[done + i];
            w->window[i] =
                (struct outgoing){.delivery = d, .native = pulsar_native_of(&d->record.origin)};
        }
        ok = send_window(w, n);
        w->sequence += n;
        for (size_t i = 0; i < n; i++)
            pw_free(w->window[i].native);
    }
    return ok;
}

void *pulsar_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    w->client.context = context;
    pulsar_converter_init(&w->converter);
    return w;
}

void pulsar_writer_close(void *writer) {
    struct writer *w = writer;
    disconnect(w);
    pulsar_converter_release(&w->converter);
    free(w);
}
