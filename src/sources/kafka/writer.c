/* 1. Only a delivery report without error, or finding the record's mark in the topic, makes a delivery "sent".
 * 2. Kafka rejects a whole batch because of one record. A round is therefore at most one batch per partition, and a
 *    record is refused only after it has failed alone.
 * 3. Queued records and delivery reports point to the items of a round. A producer whose flush has failed is closed
 *    without being polled again. */
#include "sources/kafka/writer.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/hash_table.h"
#include "base/mem.h"
#include "sources/kafka/convert.h"
#include "sources/kafka/evidence.h"
#include "sources/kafka/fetcher.h"
#include "sources/kafka/inspect.h"
#include "sources/kafka/options.h"
#include "sources/kafka/outgoing.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define ROUND_BYTES_MAX 1000000 /* librdkafka's batch.size */
#define SINGLES_MS_MAX 500      /* per round, for resending the records of a rejected batch */
#define TARGET_CACHE_MS 1000
#define FLUSH_MS_MAX 30000
#define SEARCH_RECORDS 20000 /* per partition, from its end */
#define SEARCH_MS_MAX 20000

/* Only a record that is too large is compressed. Every consumer can read gzip, so it is tried first. */
enum codec { CODEC_NONE, CODEC_GZIP, CODEC_ZSTD, CODEC_COUNT };

struct target {
    struct target *next;
    rd_kafka_topic_t *handle;
    const rd_kafka_metadata_t *metadata;
    struct kafka_topic_settings settings;
};

struct writer {
    struct kafka_client client;                 /* for all requests except producing */
    struct kafka_client producers[CODEC_COUNT]; /* opened on first use */
    struct dialect_mapping mapping;
    bool keeps_timestamp;
    struct target *targets;
    int64_t targets_expire_at;
};

/* The state of one delivery during a send. */
struct item {
    struct hash_link link; /* by mark, during a search */
    struct source_delivery *delivery;
    int32_t partition;
    rd_kafka_resp_err_t error;
    bool may_be_stored;
};

static void mark_sent(struct item *item, int32_t partition, int64_t offset) {
    struct source_delivery *d = item->delivery;
    d->outcome = SOURCE_SENT;
    kafka_sent_id(d->topic, partition, offset, d->result);
}

static void on_delivery(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque) {
    (void)rk;
    (void)opaque;
    struct item *item = message->_private;
    item->error = message->err;
    item->may_be_stored = rd_kafka_message_status(message) != RD_KAFKA_MSG_STATUS_NOT_PERSISTED;
    if (!message->err)
        mark_sent(item, message->partition, message->offset);
}

void *kafka_writer_open(struct source_context *context) {
    struct writer *w = mem_alloc(sizeof *w);
    w->mapping = source_dialect_mapping(context->config);
    w->keeps_timestamp = kafka_option_is(context->config, "timestamp", "original");
    char group[SOURCE_TEXT_MAX]; /* never joined; see kafka_group_list_visit() */
    kafka_options_group(context->config, group);
    /* A cohort may lie behind an open transaction, and end offsets must include it. */
    const struct kafka_property properties[] = {{"isolation.level", "read_uncommitted"},
                                                {"group.id", group},
                                                {"enable.auto.commit", "false"},
                                                {NULL, NULL}};
    if (kafka_client_open(&w->client, context, RD_KAFKA_CONSUMER,
                          kafka_source_conf(context, properties)))
        return w;
    free(w);
    return NULL;
}

static void forget_targets(struct writer *w) {
    while (w->targets != NULL) {
        struct target *t = w->targets;
        w->targets = t->next;
        if (t->metadata != NULL)
            rd_kafka_metadata_destroy(t->metadata);
        rd_kafka_topic_destroy(t->handle);
        free(t);
    }
    w->targets_expire_at = clock_awake_ms() + TARGET_CACHE_MS;
}

static void close_producers(struct writer *w) {
    for (enum codec codec = CODEC_NONE; codec < CODEC_COUNT; codec++)
        kafka_client_close(&w->producers[codec]);
}

void kafka_writer_close(void *handle) {
    struct writer *w = handle;
    close_producers(w);
    forget_targets(w);
    kafka_client_close(&w->client);
    free(w);
}

bool kafka_writer_inspect(void *handle, struct source_destination *destinations, size_t count) {
    struct writer *w = handle;
    return kafka_inspect(&w->client, destinations, count);
}

bool kafka_writer_observe(void *handle, struct source_cohort *cohort) {
    struct writer *w = handle;
    return kafka_observe(&w->client, cohort);
}

/* Producing to a missing topic would fail only after a timeout, so each topic is looked up first. */
static struct target *find_target(struct writer *w, struct span topic) {
    if (clock_awake_ms() >= w->targets_expire_at)
        forget_targets(w);
    for (struct target *t = w->targets; t != NULL; t = t->next)
        if (span_equal_str(topic, rd_kafka_topic_name(t->handle)))
            return t;
    char name[KAFKA_TOPIC_BYTES_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)topic.n, topic.p);
    struct target *t = mem_alloc(sizeof *t);
    t->handle = rd_kafka_topic_new(w->client.rk, name, NULL);
    t->next = w->targets;
    w->targets = t;
    t->metadata = kafka_client_metadata(&w->client, t->handle);
    if (t->metadata == NULL)
        return NULL;
    if (t->metadata->topics[0].err) {
        w->targets_expire_at = 0;
        return t;
    }
    return kafka_client_topic_settings(&w->client, &(const char *){name}, 1, &t->settings) ? t
                                                                                           : NULL;
}

/* The send that follows reuses the target, so this costs no request. */
bool kafka_writer_read_limits(void *handle, const struct source_delivery *first,
                              struct destination_limits *limits) {
    if (!kafka_topic_name_is_valid(first->topic))
        return true;
    const struct target *target = find_target(handle, first->topic);
    if (target != NULL && target->settings.is_known)
        limits->is_compacted = target->settings.is_compacted;
    return target != NULL;
}

static void route(const struct target *target, struct item *item) {
    const struct source_delivery *d = item->delivery;
    const struct source_origin *origin = &d->record.origin;
    const rd_kafka_metadata_topic_t *topic = &target->metadata->topics[0];
    bool keeps_partition = (d->is_write_back || source_origin_may_be(origin, d->topic)) &&
                           origin->partition >= 0 && origin->partition < topic->partition_cnt;
    item->partition = keeps_partition ? (int32_t)origin->partition : RD_KAFKA_PARTITION_UA;
    item->error = topic->err;
    for (int i = 0; i < topic->partition_cnt; i++)
        if (topic->partitions[i].id == item->partition && topic->partitions[i].leader < 0)
            item->error = RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
}

/* -- finding records that an interrupted send has already written ----------------------------- */

struct search {
    struct kafka_fetcher *fetcher;
    struct hash_table items;
    int64_t deadline;
};

static void search_match(struct search *search, const struct kafka_record *record,
                         int32_t partition, int64_t offset) {
    if (record->header_count == 0)
        return;
    struct span mark = record->headers[record->header_count - 1].value;
    for (struct hash_link *link = hash_table_first(&search->items, hash64(mark, 0)); link != NULL;
         link = hash_table_next(link)) {
        struct item *item = (struct item *)link;
        const struct source_delivery *d = item->delivery;
        if (span_equal(d->mark, mark) && span_equal(d->record.key, record->key) &&
            span_equal(d->record.value, record->value))
            mark_sent(item, partition, offset);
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
        const struct kafka_record *record;
        if (source_is_stopping(w->client.context))
            return source_fail(w->client.context, "the source is stopping");
        if (!kafka_fetcher_get(search->fetcher, span_str(topic), partition, offset, &record))
            return false;
        if (record != NULL)
            search_match(search, record, partition, offset);
    }
    kafka_fetcher_expire(search->fetcher, 0);
    return true;
}

static bool may_contain_repeat(int32_t partition, const struct item *items, size_t count) {
    for (const struct item *item = items; item < items + count; item++)
        if (item->delivery->may_be_repeat && item->delivery->outcome != SOURCE_SENT &&
            !item->error &&
            (item->partition == partition || item->partition == RD_KAFKA_PARTITION_UA))
            return true;
    return false;
}

static bool find_repeats(struct writer *w, const struct target *target, struct item *items,
                         size_t count) {
    struct search search = {.deadline = clock_awake_ms() + SEARCH_MS_MAX};
    for (struct item *item = items; item < items + count; item++)
        if (item->delivery->may_be_repeat && !item->error)
            hash_table_add(&search.items, &item->link, hash64(item->delivery->mark, 0));
    if (search.items.count == 0)
        return true;
    search.fetcher = kafka_fetcher_new(w->client.context);
    bool ok = true;
    for (int32_t partition = 0; ok && partition < target->metadata->topics[0].partition_cnt;
         partition++)
        ok = !may_contain_repeat(partition, items, count) ||
             search_partition(w, &search, target, partition);
    kafka_fetcher_free(search.fetcher);
    hash_table_release(&search.items);
    return ok;
}

/* -- producing ------------------------------------------------------------------------------- */

static struct kafka_client *open_producer(struct writer *w, enum codec codec) {
    static const char *const names[] = {"none", "gzip", "zstd"};
    struct kafka_client *producer = &w->producers[codec];
    if (producer->rk != NULL)
        return producer;
    const struct kafka_property properties[] = {
        {"enable.idempotence", "true"},
        {"acks", "all"},
        {"partitioner", "murmur2_random"},  /* as in the Java client */
        {"message.max.bytes", "268435456"}, /* the broker decides */
        {"linger.ms",
         "1000"}, /* flush() ends the wait; librdkafka 2.0 spins in its last millisecond */
        {"message.timeout.ms", "15000"},
        {"retries", "10"}, /* the timeout would replace the broker's error */
        {"compression.codec", names[codec]},
        {"compression.level", "9"},
        {NULL, NULL},
    };
    rd_kafka_conf_t *conf = kafka_source_conf(w->client.context, properties);
    if (conf != NULL)
        rd_kafka_conf_set_dr_msg_cb(conf, on_delivery);
    return kafka_client_open(producer, w->client.context, RD_KAFKA_PRODUCER, conf) ? producer
                                                                                   : NULL;
}

/* Takes ownership of the headers. */
static void enqueue(struct writer *w, struct kafka_client *producer, const struct target *target,
                    struct item *item, rd_kafka_headers_t *headers) {
    const struct source_delivery *d = item->delivery;
    /* With an old timestamp, retention could delete the record before it is consumed. 0 is the current time. */
    int64_t timestamp = w->keeps_timestamp && !d->is_write_back && d->record.origin.timestamp > 0
                            ? d->record.origin.timestamp
                            : 0;
    item->error = rd_kafka_producev(
        producer->rk, RD_KAFKA_VTYPE_TOPIC, rd_kafka_topic_name(target->handle),
        RD_KAFKA_VTYPE_PARTITION, item->partition, RD_KAFKA_VTYPE_KEY, d->record.key.p,
        d->record.key.n, RD_KAFKA_VTYPE_VALUE, d->record.value.p, d->record.value.n,
        RD_KAFKA_VTYPE_HEADERS, headers, RD_KAFKA_VTYPE_TIMESTAMP, timestamp, RD_KAFKA_VTYPE_OPAQUE,
        item, RD_KAFKA_VTYPE_END);
    item->may_be_stored = !item->error;
    if (item->error)
        rd_kafka_headers_destroy(headers);
}

static bool flush(struct kafka_client *producer, struct item *items, size_t count) {
    int64_t deadline = clock_awake_ms() + FLUSH_MS_MAX;
    while (rd_kafka_flush(producer->rk, 100)) {
        if (source_is_stopping(producer->context) || clock_awake_ms() > deadline) {
            kafka_client_fail(producer, "send to Kafka", RD_KAFKA_RESP_ERR__TIMED_OUT);
            kafka_client_close(producer);
            return false;
        }
    }
    /* A user who may not write to any topic gets no producer id, which librdkafka reports as a fatal error. */
    rd_kafka_resp_err_t fatal = rd_kafka_fatal_error(producer->rk, NULL, 0);
    if (fatal == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED)
        fatal = RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    for (struct item *item = items; fatal && item < items + count; item++)
        if (item->error < 0)
            item->error = fatal;
    return true;
}

static bool is_too_large(rd_kafka_resp_err_t error) {
    return error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
           error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE;
}

static bool is_invalid_record(rd_kafka_resp_err_t error) {
    return is_too_large(error) || error == RD_KAFKA_RESP_ERR_INVALID_RECORD ||
           error == RD_KAFKA_RESP_ERR_INVALID_TIMESTAMP || error == RD_KAFKA_RESP_ERR_INVALID_MSG;
}

/* Sends deliveries from the first on, and sets *ret_count to their number. A record that the broker is likely to
 * refuse gets a round of its own. */
static bool send_batch(struct writer *w, const struct target *target, struct item *items,
                       size_t count, size_t *ret_count) {
    const struct kafka_topic_settings *settings = &target->settings;
    size_t n = 0, bytes = 0, bytes_max = MIN(settings->batch_bytes_max, ROUND_BYTES_MAX);
    struct kafka_client *producer = NULL;
    for (; n < count; n++) {
        const struct source_delivery *d = items[n].delivery;
        if (items[n].error || d->outcome == SOURCE_SENT)
            continue;
        producer = open_producer(w, CODEC_NONE);
        if (producer == NULL)
            return false;
        struct kafka_outgoing out = kafka_outgoing_build(d, &w->mapping, settings->batch_bytes_max);
        size_t size = settings->is_compacted && d->record.key.p == NULL ? bytes_max : out.bytes;
        if (bytes > 0 && bytes + size > bytes_max) {
            rd_kafka_headers_destroy(out.headers);
            break;
        }
        bytes += size;
        enqueue(w, producer, target, &items[n], out.headers);
    }
    *ret_count = n;
    return producer == NULL || flush(producer, items, n);
}

/* The topic may have accepted the original only because it was compressed. */
static bool send_alone(struct writer *w, const struct target *target, struct item *item) {
    for (enum codec codec = CODEC_NONE; codec < CODEC_COUNT; codec++) {
        struct kafka_client *producer = open_producer(w, codec);
        if (producer == NULL)
            return false;
        size_t bytes_max = is_too_large(item->error) ? 0 : target->settings.batch_bytes_max;
        enqueue(w, producer, target, item,
                kafka_outgoing_build(item->delivery, &w->mapping, bytes_max).headers);
        if (!flush(producer, item, 1))
            return false;
        if (!is_too_large(item->error))
            break;
    }
    return true;
}

/* A write-back waits for its topic to be created. */
static void report_error(struct source_delivery *d, rd_kafka_resp_err_t error) {
    const char *cause = error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED
                            ? "the user lacks the Write permission; "
                        : error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART ? "it does not exist; "
                                                                           : "";
    snprintf(d->result, sizeof d->result, "cannot send to topic %.*s: %s%s",
             (int)span_cut_utf8(d->topic, KAFKA_TOPIC_BYTES_MAX).n, d->topic.p, cause,
             rd_kafka_err2str(error));
    if (is_invalid_record(error) || (kafka_error_is_missing_topic(error) && !d->is_write_back))
        d->outcome = SOURCE_REFUSED;
}

static bool send_round(struct writer *w, const struct target *target, struct item *items,
                       size_t count) {
    if (!find_repeats(w, target, items, count) || !send_batch(w, target, items, count, &count))
        return false;
    int64_t deadline = clock_awake_ms() + SINGLES_MS_MAX;
    bool is_stale = false, has_time = true;
    for (struct item *item = items; item < items + count; item++) {
        if (is_invalid_record(item->error)) {
            if (!has_time) /* it was not stored, so it counts as not attempted */
                continue;
            if (!send_alone(w, target, item))
                return false;
            /* After an unconfirmed record, the next one could overtake it. */
            has_time =
                clock_awake_ms() < deadline && (!item->error || is_invalid_record(item->error));
        }
        if (item->error)
            report_error(item->delivery, item->error);
        is_stale |= item->error && !is_invalid_record(item->error) &&
                    item->error != RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE &&
                    !target->metadata->topics[0].err;
    }
    if (is_stale) /* a producer remembers fatal errors, denied topics and partition counts */
        close_producers(w);
    return true;
}

/* `round_error` applies to the deliveries that have no error of their own. */
static void defer_if_not_stored(const struct item *item, const char *round_error) {
    struct source_delivery *d = item->delivery;
    if (d->outcome != SOURCE_RETRY || item->may_be_stored)
        return;
    if (d->result[0] != '\0')
        d->outcome = SOURCE_DEFERRED;
    else if (round_error[0] != '\0')
        source_delivery_settle(d, SOURCE_DEFERRED, span_str(round_error));
}

bool kafka_writer_send(void *handle, struct source_delivery *deliveries, size_t count) {
    struct writer *w = handle;
    if (!kafka_topic_name_is_valid(deliveries[0].topic)) {
        for (size_t i = 0; i < count; i++)
            report_error(&deliveries[i], RD_KAFKA_RESP_ERR_TOPIC_EXCEPTION);
        return true;
    }
    const struct target *target = find_target(w, deliveries[0].topic);
    if (target == NULL) {
        source_deliveries_settle(deliveries, count, SOURCE_DEFERRED, w->client.context->error);
        return false;
    }
    struct item *items = mem_alloc(count * sizeof *items);
    for (size_t i = 0; i < count; i++) {
        items[i].delivery = &deliveries[i];
        route(target, &items[i]);
    }
    bool ok = send_round(w, target, items, count);
    for (size_t i = 0; i < count; i++)
        defer_if_not_stored(&items[i], ok ? "" : w->client.context->error);
    free(items);
    return ok;
}
