#include "sources/kafka/reader.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/kafka/collector.h"
#include "sources/kafka/subscription.h"

#include <poll.h>
#include <stdlib.h>

#define BATCH_MS_MAX 200 /* fetching scattered originals is slow */
#define FETCHER_IDLE_MS 300

/* Dead-letter and live topics have separate clients, so that either can pause alone. */
enum { DEAD, LIVE, KIND_COUNT };

struct reader {
    const struct source_config *config;
    struct kafka_subscription *subscriptions[KIND_COUNT]; /* NULL without such topics */
    size_t first;                                         /* alternates, for fairness */
    struct kafka_collector collector;
    struct kafka_converter converter;
};

void *kafka_reader_open(struct source_context *context, const struct source_position *positions,
                        size_t count) {
    struct reader *r = mem_alloc(sizeof *r);
    r->config = context->config;
    kafka_collector_init(&r->collector, context);
    kafka_converter_init(&r->converter);
    for (size_t kind = 0; kind < KIND_COUNT; kind++) {
        if ((kind == DEAD ? r->config->dead : r->config->live).count == 0)
            continue;
        r->subscriptions[kind] = kafka_subscription_open(
            context, kind == DEAD ? KAFKA_TOPIC_DEAD : KAFKA_TOPIC_LIVE, positions, count);
        if (r->subscriptions[kind] == NULL) {
            kafka_reader_close(r);
            return NULL;
        }
    }
    return r;
}

void kafka_reader_close(void *handle) {
    struct reader *r = handle;
    for (size_t kind = 0; kind < KIND_COUNT; kind++)
        kafka_subscription_close(r->subscriptions[kind]);
    kafka_collector_release(&r->collector);
    kafka_converter_release(&r->converter);
    free(r);
}

static void mark_unreadable(struct source_record *record, struct span error) {
    record->is_dead = record->origin.is_incomplete = true;
    record->reason = REASON_PERMANENT;
    record->error_class = span_str("UnreadableRecord");
    record->error = error;
}

static bool add_record(struct reader *r, size_t kind, const rd_kafka_message_t *message,
                       struct source_batch *batch) {
    struct source_record record;
    if (message->err) {
        record = (struct source_record){.origin = SOURCE_ORIGIN_UNKNOWN};
        record.origin.read_from = span_str(rd_kafka_topic_name(message->rkt));
        record.origin.read_partition = message->partition;
        record.origin.read_offset = message->offset;
        mark_unreadable(&record, span_str(rd_kafka_message_errstr(message)));
    } else if (kind == DEAD) {
        return kafka_collector_add(&r->collector, message, batch);
    } else {
        record = kafka_message_convert(&r->converter, message);
        record.origin.consumer = span_str(r->config->group);
        if (record.origin.is_incomplete)
            mark_unreadable(&record, record.origin.note);
    }
    source_batch_add(batch, &record);
    return true;
}

/* Waits for the first record only. Sets *has_records if there is one. */
static bool drain(struct reader *r, size_t kind, size_t records_max, int wait_ms,
                  struct source_batch *batch, bool *has_records) {
    int64_t deadline = clock_awake_ms() + wait_ms + BATCH_MS_MAX;
    for (size_t n = 0;
         n < records_max && !source_batch_is_full(batch) && clock_awake_ms() < deadline; n++) {
        rd_kafka_message_t *message;
        if (!kafka_subscription_next(r->subscriptions[kind], n == 0 ? wait_ms : 0, &message))
            return false;
        if (message == NULL)
            break;
        *has_records = true;
        bool ok = add_record(r, kind, message, batch);
        kafka_subscription_checkpoint(message, batch);
        rd_kafka_message_destroy(message);
        if (!ok)
            return false;
    }
    return true;
}

bool kafka_reader_receive(void *handle, struct source_demand demand, int wait_ms,
                          struct source_batch *batch) {
    struct reader *r = handle;
    const size_t wanted[KIND_COUNT] = {r->subscriptions[DEAD] != NULL ? demand.dead : 0,
                                       r->subscriptions[LIVE] != NULL ? demand.live : 0};
    kafka_fetcher_expire(r->collector.fetcher, FETCHER_IDLE_MS);
    for (size_t kind = 0; kind < KIND_COUNT; kind++)
        if (r->subscriptions[kind] != NULL && !kafka_subscription_maintain(r->subscriptions[kind]))
            return false;
    bool has_records = false;
    for (size_t i = 0; i < KIND_COUNT; i++) {
        size_t kind = (r->first + i) % KIND_COUNT;
        if (!drain(r, kind, wanted[kind], 0, batch, &has_records))
            return false;
    }
    r->first++;
    size_t awaited = wanted[LIVE] > 0 ? LIVE : DEAD;
    if (wanted[awaited] == 0)
        poll(NULL, 0, wait_ms);
    else if (!has_records && !drain(r, awaited, wanted[awaited], wait_ms, batch, &has_records))
        return false;
    for (size_t kind = 0; kind < KIND_COUNT; kind++)
        if (r->subscriptions[kind] != NULL)
            kafka_subscription_save(r->subscriptions[kind], batch);
    return true;
}

bool kafka_reader_acknowledge(void *handle, struct span receipt) {
    struct reader *r = handle;
    for (size_t kind = 0; kind < KIND_COUNT; kind++)
        if (r->subscriptions[kind] != NULL)
            kafka_subscription_acknowledge(r->subscriptions[kind], receipt);
    return true;
}

void kafka_reader_progress(void *handle, struct source_progress *ret_progress) {
    struct reader *r = handle;
    *ret_progress = (struct source_progress){0};
    for (size_t kind = 0; kind < KIND_COUNT; kind++)
        if (r->subscriptions[kind] != NULL)
            kafka_subscription_progress(r->subscriptions[kind], ret_progress);
}

void kafka_reader_list_queues(void *handle, struct source_queues *list) {
    const struct reader *r = handle;
    if (r->subscriptions[DEAD] != NULL)
        kafka_subscription_list_topics(r->subscriptions[DEAD], list);
}
