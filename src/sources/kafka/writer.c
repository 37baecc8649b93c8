/* 1. Only a delivery report without error, or finding the record's mark in the topic, makes a delivery "sent".
 * 2. Kafka rejects a whole batch because of one record. Batches are therefore kept within the topic's limits, and a
 *    record is refused only after it has failed alone.
 * 3. Queued records and delivery reports point to the caller's deliveries. After a failed send, the client is closed
 *    before they are freed, and is never polled again. */
#include "sources/kafka/writer.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/hash_table.h"
#include "base/mem.h"
#include "sources/kafka/collector.h"
#include "sources/kafka/options.h"
#include "sources/kafka/outgoing.h"

#include <stdio.h>
#include <stdlib.h>

#define BATCH_BYTES 1000000 /* librdkafka's batch.size */
#define BUFFER_BYTES_MAX (8u << 20)
#define TARGET_CACHE_MS 1000
#define FLUSH_MS_MAX 45000
#define SEARCH_RECORDS 20000 /* per partition, from its end */
#define SEARCH_MS_MAX 20000

static const struct kafka_property properties[] = {
    {"enable.idempotence", "true"},
    {"acks", "all"},
    {"partitioner", "murmur2_random"},  /* as in the Java client */
    {"message.max.bytes", "268435456"}, /* the broker decides */
    {"linger.ms", "1000"}, /* flush() ends the wait; librdkafka 2.0 spins in its last millisecond */
    {"message.timeout.ms", "30000"},
    {NULL, NULL},
};

struct target {
    struct target *next;
    rd_kafka_topic_t *handle;
    rd_kafka_resp_err_t error;
    int32_t partition_count;
    struct kafka_topic_settings settings;
};

struct writer {
    struct kafka_client client;
    struct kafka_mapping mapping;
    bool keeps_timestamp;
    struct target *targets;
    int64_t targets_expire_at;
    size_t buffered_bytes;
};

/* The state of one delivery during a send. */
struct item {
    struct hash_link link; /* by mark, during a search */
    struct source_delivery *delivery;
    struct target *target; /* NULL if the topic's name is invalid */
    int32_t partition;
    rd_kafka_resp_err_t error;
};

static void mark_sent(struct item *item, const rd_kafka_message_t *message) {
    struct source_delivery *d = item->delivery;
    d->outcome = SOURCE_SENT;
    kafka_sent_id(kafka_dialect_parse(d->record.origin.dialect), d->topic, message->partition,
                  message->offset, d->result);
}

static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque) {
    (void)rk;
    (void)opaque;
    struct item *item = message->_private;
    item->error = message->err;
    if (!message->err)
        mark_sent(item, message);
}

void *kafka_writer_open(struct source_context *context) {
    rd_kafka_conf_t *conf = kafka_source_conf(context, properties);
    if (conf == NULL)
        return NULL;
    rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    struct writer *w = mem_alloc(sizeof *w);
    w->mapping = kafka_options_mapping(context->config);
    w->keeps_timestamp = kafka_option_is(context->config, "timestamp", "original");
    if (kafka_client_open(&w->client, context, RD_KAFKA_PRODUCER, conf))
        return w;
    free(w);
    return NULL;
}

static void forget_targets(struct writer *w) {
    while (w->targets != NULL) {
        struct target *t = w->targets;
        w->targets = t->next;
        rd_kafka_topic_destroy(t->handle);
        free(t);
    }
    w->targets_expire_at = clock_awake_ms() + TARGET_CACHE_MS;
}

void kafka_writer_close(void *handle) {
    struct writer *w = handle;
    forget_targets(w);
    kafka_client_close(&w->client);
    free(w);
}

/* Producing to a missing topic would fail only after 30 seconds, so each topic is looked up first. */
static struct target *find_target(struct writer *w, struct span topic) {
    for (struct target *t = w->targets; t != NULL; t = t->next)
        if (span_equal_str(topic, rd_kafka_topic_name(t->handle)))
            return t;
    char name[KAFKA_TOPIC_BYTES_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)topic.n, topic.p);
    struct target *t = mem_alloc(sizeof *t);
    t->handle = rd_kafka_topic_new(w->client.rk, name, NULL);
    t->next = w->targets;
    w->targets = t;
    const rd_kafka_metadata_t *metadata = kafka_client_metadata(&w->client, t->handle);
    if (metadata == NULL)
        return NULL;
    t->error = metadata->topics[0].err;
    t->partition_count = metadata->topics[0].partition_cnt;
    rd_kafka_metadata_destroy(metadata);
    if (t->error)
        w->targets_expire_at = 0;
    return t->error || kafka_client_topic_settings(&w->client, name, &t->settings) ? t : NULL;
}

static bool route(struct writer *w, struct item *item) {
    const struct source_delivery *d = item->delivery;
    const struct source_origin *origin = &d->record.origin;
    if (!kafka_topic_name_is_valid(d->topic)) {
        item->error = RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION;
        return true;
    }
    item->target = find_target(w, d->topic);
    if (item->target == NULL)
        return false;
    bool keeps_partition = (d->is_write_back || span_equal(d->topic, origin->topic)) &&
                           origin->partition >= 0 &&
                           origin->partition < item->target->partition_count;
    item->partition = keeps_partition ? (int32_t)origin->partition : RD_KAFKA_PARTITION_UA;
    item->error = item->target->error;
    return true;
}

/* -- finding records that an interrupted send has already written ----------------------------- */

struct search {
    struct kafka_fetcher *fetcher;
    struct kafka_converter converter;
    struct hash_table items;
    int64_t deadline;
};

static void search_match(struct search *search, const struct target *target,
                         const rd_kafka_message_t *message) {
    struct kafka_record record = kafka_message_view(&search->converter, message);
    if (record.header_count == 0)
        return;
    struct span mark = record.headers[record.header_count - 1].value;
    for (struct hash_link *link = hash_table_first(&search->items, hash64(mark, 0)); link != NULL;
         link = hash_table_next(link)) {
        struct item *item = (struct item *)link;
        const struct source_delivery *d = item->delivery;
        if (item->target == target && span_equal(d->mark, mark) &&
            span_equal(d->record.key, record.key) && span_equal(d->record.value, record.value))
            mark_sent(item, message);
    }
}

static bool search_partition(struct writer *w, struct search *search, const struct target *target,
                             int32_t partition) {
    const char *topic = rd_kafka_topic_name(target->handle);
    int64_t low, high;
    if (!kafka_client_watermarks(&w->client, topic, partition, &low, &high))
        return false;
    for (int64_t offset = high - low > SEARCH_RECORDS ? high - SEARCH_RECORDS : low;
         offset < high && clock_awake_ms() < search->deadline; offset++) {
        const rd_kafka_message_t *message;
        if (source_is_stopping(w->client.context))
            return source_fail(w->client.context, "the source is stopping");
        if (!kafka_fetcher_get(search->fetcher, span_str(topic), partition, offset, &message))
            return false;
        if (message != NULL)
            search_match(search, target, message);
    }
    kafka_fetcher_expire(search->fetcher, 0);
    return true;
}

static bool may_contain_repeat(const struct target *target, int32_t partition,
                               const struct item *items, size_t count) {
    for (const struct item *item = items; item < items + count; item++)
        if (item->delivery->may_be_repeat && item->delivery->outcome != SOURCE_SENT &&
            item->target == target &&
            (item->partition == partition || item->partition == RD_KAFKA_PARTITION_UA))
            return true;
    return false;
}

static bool find_repeats(struct writer *w, struct item *items, size_t count) {
    struct search search = {.deadline = clock_awake_ms() + SEARCH_MS_MAX};
    for (struct item *item = items; item < items + count; item++)
        if (item->delivery->may_be_repeat && !item->error)
            hash_table_add(&search.items, &item->link, hash64(item->delivery->mark, 0));
    if (search.items.count == 0)
        return true;
    search.fetcher = kafka_fetcher_new(w->client.context);
    kafka_converter_init(&search.converter);
    bool ok = true;
    for (const struct target *t = w->targets; t != NULL; t = t->next)
        for (int32_t partition = 0; ok && partition < t->partition_count; partition++)
            ok = !may_contain_repeat(t, partition, items, count) ||
                 search_partition(w, &search, t, partition);
    kafka_converter_release(&search.converter);
    kafka_fetcher_free(search.fetcher);
    hash_table_release(&search.items);
    return ok;
}

/* -- producing ------------------------------------------------------------------------------- */

static bool flush(struct writer *w) {
    int64_t deadline = clock_awake_ms() + FLUSH_MS_MAX;
    while (rd_kafka_flush(w->client.rk, 100))
        if (source_is_stopping(w->client.context) || clock_awake_ms() > deadline)
            return kafka_client_fail(&w->client, "send to Kafka", RD_KAFKA_RESP_ERR__TIMED_OUT);
    w->buffered_bytes = 0;
    return true;
}

static bool produce(struct writer *w, struct item *item, bool is_alone) {
    const struct source_delivery *d = item->delivery;
    const struct kafka_topic_settings *settings = &item->target->settings;
    bool omits_trace = item->error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE;
    struct kafka_outgoing out =
        kafka_outgoing_build(d, &w->mapping, omits_trace ? 0 : settings->batch_bytes_max);
    size_t bytes_max =
        settings->batch_bytes_max < BATCH_BYTES ? settings->batch_bytes_max : BUFFER_BYTES_MAX;
    is_alone |= out.bytes > settings->batch_bytes_max ||
                (settings->is_compacted && d->record.key.p == NULL);
    if ((is_alone || w->buffered_bytes + out.bytes > bytes_max) && !flush(w)) {
        rd_kafka_headers_destroy(out.headers);
        return false;
    }
    /* With an old timestamp, retention could delete the record before it is consumed. 0 is the current time. */
    int64_t timestamp = w->keeps_timestamp && !d->is_write_back && d->record.origin.timestamp > 0
                            ? d->record.origin.timestamp
                            : 0;
    item->error = rd_kafka_producev(
        w->client.rk, RD_KAFKA_VTYPE_RKT, item->target->handle, RD_KAFKA_VTYPE_PARTITION,
        item->partition, RD_KAFKA_VTYPE_KEY, d->record.key.p, d->record.key.n, RD_KAFKA_VTYPE_VALUE,
        d->record.value.p, d->record.value.n, RD_KAFKA_VTYPE_HEADERS, out.headers,
        RD_KAFKA_VTYPE_TIMESTAMP, timestamp, RD_KAFKA_VTYPE_OPAQUE, item, RD_KAFKA_VTYPE_END);
    if (item->error)
        rd_kafka_headers_destroy(out.headers);
    w->buffered_bytes += out.bytes;
    return !is_alone || flush(w);
}

static bool is_invalid_record(rd_kafka_resp_err_t error) {
    return error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
           error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE ||
           error == RD_KAFKA_RESP_ERR_INVALID_RECORD ||
           error == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP || error == RD_KAFKA_RESP_ERR_INVALID_MSG;
}

/* Returns false if the delivery is to be retried. A write-back waits for its topic to be created. */
static bool report_error(struct writer *w, const struct item *item) {
    struct source_delivery *d = item->delivery;
    snprintf(d->result, sizeof d->result, "cannot send to topic %.*s: %s", (int)d->topic.n,
             d->topic.p, rd_kafka_err2str(item->error));
    if (is_invalid_record(item->error) ||
        (kafka_error_is_missing_topic(item->error) && !d->is_write_back))
        d->outcome = SOURCE_REFUSED;
    return d->outcome == SOURCE_REFUSED || source_fail(w->client.context, "%s", d->result);
}

static bool send_items(struct writer *w, struct item *items, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (!route(w, &items[i]))
            return false;
    if (!find_repeats(w, items, count))
        return false;
    for (size_t i = 0; i < count; i++)
        if (!items[i].error && items[i].delivery->outcome != SOURCE_SENT &&
            !produce(w, &items[i], false))
            return false;
    if (!flush(w))
        return false;
    bool ok = true;
    for (size_t i = 0; i < count; i++) {
        if (is_invalid_record(items[i].error) && !produce(w, &items[i], true))
            return false;
        if (items[i].error && !report_error(w, &items[i]))
            ok = false;
    }
    return ok;
}

bool kafka_writer_send(void *handle, struct source_delivery *deliveries, size_t count) {
    struct writer *w = handle;
    if (clock_awake_ms() >= w->targets_expire_at)
        forget_targets(w);
    struct item *items = mem_alloc((count + 1) * sizeof *items);
    for (size_t i = 0; i < count; i++)
        items[i].delivery = &deliveries[i];
    bool ok = send_items(w, items, count);
    free(items);
    return ok;
}
