#include "replica/kafka.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/logging.h"
#include "base/mem.h"
#include "credentials/kafka.h"
#include "replica/kafka_conf.h"
#include "replica/kafka_monitor.h"

#include <librdkafka/rdkafka.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#define QUIT_MS 200   /* what is still to be said to brokers when it ends */
#define RETRY_MS 200  /* until an offset that is said to be gone is asked for again */
#define LOST_MS 5000  /* until that is believed */
#define ASK_MS 1000   /* for what there is; nobody is served meanwhile */
#define TRIM_MS 10000 /* timeout of a trim request, and the pause before it is retried */

struct kafka {
    rd_kafka_t *producer, *consumer;
    rd_kafka_topic_t *read; /* the topic, of the consumer */
    rd_kafka_queue_t *records, *producer_events, *consumer_events;
    atomic_bool has_events;
    struct kafka_health health;
    struct kafka_monitor *monitor;
    int64_t trim_offset, trim_retry_ms; /* the latest trim request; 0 = no retry is due */
    bool may_be_at_end;                 /* a record was returned since the last check */
    int64_t offset;                     /* the next to read; -1 = the first there is */
    bool is_reading;
    int64_t lost_ms;             /* since when it is said not to be there; 0 = it is */
    int64_t retry_ms;            /* when to ask again */
    uint64_t read_sum;           /* of the last record's key; 0 = none was read */
    rd_kafka_message_t *message; /* the last that `next` gave */
    char *topic;
    void (*wake)(void *ctx);
    void *wake_ctx;
    char trouble[KAFKA_TROUBLE];
};

/* -- writing --------------------------------------------------------------------------------- */

static bool send_record(void *self, struct span key, struct span value) {
    struct kafka *k = self;
    /* Never NULL: that would be a tombstone. */
    const uint8_t *p = value.n > 0 ? value.p : key.p;
    const rd_kafka_vu_t record[] = {
        {.vtype = RD_KAFKA_VTYPE_TOPIC, .u.cstr = k->topic},
        {.vtype = RD_KAFKA_VTYPE_PARTITION, .u.i32 = 0},
        {.vtype = RD_KAFKA_VTYPE_MSGFLAGS, .u.i = RD_KAFKA_MSG_F_COPY},
        {.vtype = RD_KAFKA_VTYPE_KEY, .u.mem = {(void *)(uintptr_t)key.p, key.n}},
        {.vtype = RD_KAFKA_VTYPE_VALUE, .u.mem = {(void *)(uintptr_t)p, value.n}},
    };
    rd_kafka_error_t *e = rd_kafka_produceva(k->producer, record, sizeof record / sizeof *record);
    if (e == NULL)
        return true;
    kafka_health_report(&k->health, KAFKA_ERROR_PRODUCE, "cannot write to the topic %s: %s",
                        k->topic, rd_kafka_error_string(e));
    rd_kafka_error_destroy(e);
    return false;
}

static void trim_to(void *self, int64_t offset) {
    struct kafka *k = self;
    k->trim_offset = offset;
    k->trim_retry_ms = 0;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(1);
    rd_kafka_topic_partition_list_add(list, k->topic, 0)->offset = offset;
    rd_kafka_DeleteRecords_t *records = rd_kafka_DeleteRecords_new(list);
    rd_kafka_AdminOptions_t *options = kafka_admin_options(k->producer, TRIM_MS);
    rd_kafka_DeleteRecords(k->producer, &records, 1, options, k->producer_events);
    rd_kafka_AdminOptions_destroy(options);
    rd_kafka_DeleteRecords_destroy(records);
    rd_kafka_topic_partition_list_destroy(list);
}

/* -- events ---------------------------------------------------------------------------------- */

/* The node notices the loss by itself, because the record is never read back. */
static void on_delivery_report(struct kafka *k, rd_kafka_event_t *event) {
    for (const rd_kafka_message_t *m; (m = rd_kafka_event_message_next(event)) != NULL;)
        kafka_health_report(&k->health, KAFKA_ERROR_PRODUCE, "the topic %s refused a record: %s",
                            k->topic, rd_kafka_err2str(m->err));
}

static void on_trim_result(struct kafka *k, rd_kafka_event_t *event) {
    rd_kafka_resp_err_t e = rd_kafka_event_error(event);
    if (e == RD_KAFKA_RESP_ERR_NO_ERROR)
        e = rd_kafka_DeleteRecords_result_offsets(event)->elems[0].err;
    if (e == RD_KAFKA_RESP_ERR_NO_ERROR) {
        kafka_health_resolve(&k->health, KAFKA_ERROR_TRIM);
        return;
    }
    kafka_health_report(&k->health, KAFKA_ERROR_TRIM,
                        "cannot delete old records of the topic %s: %s", k->topic,
                        rd_kafka_err2str(e));
    k->trim_retry_ms = clock_awake_ms() + TRIM_MS;
}

/* All brokers also count as down while a client reconnects. In an outage, each broker has an error of its own. */
static bool is_fault(rd_kafka_event_t *error) {
    return rd_kafka_event_error(error) != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN &&
           !kafka_auth_is_principal_change(rd_kafka_event_error_string(error));
}

static void drain_events(struct kafka *k, rd_kafka_t *client, rd_kafka_queue_t *queue) {
    for (rd_kafka_event_t *event; (event = rd_kafka_queue_poll(queue, 0)) != NULL;) {
        rd_kafka_event_type_t type = rd_kafka_event_type(event);
        if (type == RD_KAFKA_EVENT_DR) {
            on_delivery_report(k, event);
        } else if (type == RD_KAFKA_EVENT_DELETERECORDS_RESULT) {
            on_trim_result(k, event);
        } else if (type == RD_KAFKA_EVENT_ERROR) {
            char text[KAFKA_TROUBLE];
            enum kafka_error_kind kind = kafka_describe_error(client, event, text);
            if (is_fault(event))
                kafka_health_report(&k->health, kind, "%s", text);
            /* After an outage of all brokers, the topic may have lost its end. */
            if (client == k->consumer &&
                rd_kafka_event_error(event) == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
                k->retry_ms = clock_awake_ms();
        }
        rd_kafka_event_destroy(event);
    }
}

static void handle_events(struct kafka *k) {
    if (k->has_events) {
        k->has_events = false;
        drain_events(k, k->producer, k->producer_events);
        drain_events(k, k->consumer, k->consumer_events);
    }
    if (k->trim_retry_ms > 0 && clock_awake_ms() >= k->trim_retry_ms)
        trim_to(k, k->trim_offset);
    if (kafka_monitor_is_topic_missing(k->monitor))
        snprintf(k->trouble, sizeof k->trouble,
                 "there is no topic %s: `nixie cluster init` creates one for a new cluster; if it "
                 "was deleted, see docs/operations/cluster-recovery.md",
                 k->topic);
}

void kafka_errors(struct carrier transport, struct kafka_error ret[static KAFKA_ERROR_KINDS]) {
    kafka_health_get(&((struct kafka *)transport.self)->health, ret);
}

void kafka_check_retention(struct carrier transport, int64_t needed_offset) {
    struct kafka *k = transport.self;
    int64_t first, end;
    if (rd_kafka_get_watermark_offsets(k->consumer, k->topic, 0, &first, &end) !=
        RD_KAFKA_RESP_ERR_NO_ERROR)
        return;
    if (first < 0) /* unknown, as for a deleted topic */
        return;
    if (first > needed_offset)
        kafka_health_report(&k->health, KAFKA_ERROR_RETENTION,
                            "Kafka deleted live records of the topic %s: a new node cannot join",
                            k->topic);
    else
        kafka_health_resolve(&k->health, KAFKA_ERROR_RETENTION);
}

/* -- reading --------------------------------------------------------------------------------- */

/* The last record is read again: if Kafka has lost it and reused its offset, its key differs. */
static int64_t resume_offset(const struct kafka *k) {
    return k->offset - (k->read_sum != 0);
}

static void read_on(struct kafka *k) {
    if (k->is_reading)
        (void)rd_kafka_consume_stop(k->read, 0);
    k->is_reading = rd_kafka_consume_start_queue(
                        k->read, 0, k->offset < 0 ? RD_KAFKA_OFFSET_BEGINNING : resume_offset(k),
                        k->records) == 0;
    if (!k->is_reading)
        snprintf(k->trouble, sizeof k->trouble, "%s", rd_kafka_err2str(rd_kafka_last_error()));
}

static void read_from(void *self, int64_t offset) {
    struct kafka *k = self;
    k->offset = offset;
    k->read_sum = 0;
    k->may_be_at_end = false;
    read_on(k);
}

/* A broker that was away says that of offsets which it only does not know yet: it is asked for a while. */
static enum carrier_got got_lost(struct kafka *k) {
    int64_t now = clock_awake_ms(), first, end;
    if (k->lost_ms == 0)
        k->lost_ms = now;
    k->retry_ms = now + RETRY_MS;
    /* A starting node must report its longer log before the others elect a leader. */
    bool is_starting = k->read_sum == 0 && k->offset >= 0;
    if ((!is_starting && now - k->lost_ms <= LOST_MS) ||
        rd_kafka_query_watermark_offsets(k->consumer, k->topic, 0, &first, &end, ASK_MS) !=
            RD_KAFKA_RESP_ERR_NO_ERROR)
        return CARRIER_NOTHING;
    return resume_offset(k) < first || k->offset > end ? CARRIER_LOST : CARRIER_NOTHING;
}

static enum carrier_got got_error(struct kafka *k, const rd_kafka_message_t *m) {
    switch ((int)m->err) {
    case RD_KAFKA_RESP_ERR__PARTITION_EOF:
        return CARRIER_END;
    case RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET:
    case RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE:
    case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART:
    case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
    case RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION:
        return got_lost(k);
    case RD_KAFKA_RESP_ERR__FATAL:
        snprintf(k->trouble, sizeof k->trouble, "%s", rd_kafka_message_errstr(m));
        return CARRIER_FAILED;
    default: /* librdkafka retries; a permission can be granted, and another replica can be intact */
        kafka_health_report(&k->health, KAFKA_ERROR_CONSUME, "cannot read the topic %s: %s",
                            k->topic, rd_kafka_message_errstr(m));
        return CARRIER_RECORD;
    }
}

/* librdkafka reports the end only after an empty fetch, which never happens under steady load. The
 * high watermark of the latest fetch shows it without a request. */
static bool has_reached_end(struct kafka *k) {
    int64_t first, end;
    if (!k->may_be_at_end || rd_kafka_get_watermark_offsets(k->consumer, k->topic, 0, &first,
                                                            &end) != RD_KAFKA_RESP_ERR_NO_ERROR)
        return false;
    k->may_be_at_end = false;
    return end >= 0 && k->offset >= end;
}

static enum carrier_got next(void *self, struct carried *ret) {
    struct kafka *k = self;
    char text[KAFKA_TROUBLE];
    handle_events(k);
    /* What it had to send is lost, and in which order the rest came is not known to it: mostly after a broker died. */
    if (rd_kafka_fatal_error(k->producer, text, sizeof text) != 0) {
        log_warn("kafka: the producer failed, so this node restarts: %s", text);
        return CARRIER_BROKEN;
    }
    if (k->trouble[0] != '\0')
        return CARRIER_FAILED;
    if (k->retry_ms > 0 && clock_awake_ms() >= k->retry_ms) {
        k->retry_ms = 0;
        read_on(k);
    }
    for (;;) {
        if (k->message != NULL)
            rd_kafka_message_destroy(k->message);
        k->message = rd_kafka_consume_queue(k->records, 0);
        if (k->message == NULL)
            return has_reached_end(k) ? CARRIER_END : CARRIER_NOTHING;
        if (k->message->err != RD_KAFKA_RESP_ERR_NO_ERROR) {
            enum carrier_got got = got_error(k, k->message);
            if (got != CARRIER_RECORD)
                return got;
            continue;
        }
        k->lost_ms = 0;
        struct span key = span_of(k->message->key, k->message->key_len);
        uint64_t sum = hash64(key, 0);
        if (k->message->offset < k->offset) { /* read before */
            if (sum != k->read_sum)
                return CARRIER_LOST;
            continue;
        }
        k->read_sum = sum;
        k->may_be_at_end = true;
        k->offset = k->message->offset + 1;
        *ret = (struct carried){.offset = k->message->offset,
                                .key = key,
                                .value = span_of(k->message->payload, k->message->len)};
        return CARRIER_RECORD;
    }
}

static const char *trouble(void *self) {
    return ((struct kafka *)self)->trouble;
}

/* -- life ------------------------------------------------------------------------------------ */

static void on_readable(rd_kafka_t *rk, void *opaque) {
    (void)rk;
    struct kafka *k = opaque;
    k->wake(k->wake_ctx);
}

static void on_event(rd_kafka_t *rk, void *opaque) {
    ((struct kafka *)opaque)->has_events = true;
    on_readable(rk, opaque);
}

static rd_kafka_queue_t *watch_events(struct kafka *k, rd_kafka_t *client) {
    rd_kafka_queue_t *queue = rd_kafka_queue_get_main(client);
    rd_kafka_queue_cb_event_enable(queue, on_event, k);
    k->has_events = true; /* the callback does not fire for events that are already queued */
    return queue;
}

static void close_queue(rd_kafka_queue_t *queue) {
    if (queue == NULL)
        return;
    rd_kafka_queue_cb_event_enable(queue, NULL, NULL);
    rd_kafka_queue_destroy(queue);
}

static void free_kafka(void *self) {
    struct kafka *k = self;
    if (k->message != NULL)
        rd_kafka_message_destroy(k->message);
    if (k->is_reading)
        (void)rd_kafka_consume_stop(k->read, 0);
    if (k->read != NULL)
        rd_kafka_topic_destroy(k->read);
    close_queue(k->records);
    close_queue(k->producer_events);
    close_queue(k->consumer_events);
    if (k->consumer != NULL)
        kafka_client_free(k->consumer);
    if (k->producer != NULL) {
        (void)rd_kafka_flush(k->producer, QUIT_MS);
        (void)rd_kafka_purge(k->producer, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
        kafka_client_free(k->producer);
    }
    kafka_monitor_free(k->monitor);
    kafka_health_release(&k->health);
    free(k->topic);
    free(k);
}

static const struct carrier_calls calls = {.send = send_record,
                                           .read_from = read_from,
                                           .next = next,
                                           .trim = trim_to,
                                           .trouble = trouble,
                                           .free = free_kafka};

struct carrier kafka_new(const struct kafka_place *place, void (*wake)(void *ctx), void *ctx,
                         char trouble_text[static KAFKA_TROUBLE]) {
    struct kafka *k = mem_alloc(sizeof *k);
    k->wake = wake;
    k->wake_ctx = ctx;
    k->topic = strdup(place->topic);
    kafka_health_init(&k->health);
    k->producer = kafka_client_new(place, KAFKA_PRODUCER, trouble_text);
    if (k->producer != NULL)
        k->consumer = kafka_client_new(place, KAFKA_CONSUMER, trouble_text);
    if (k->consumer != NULL)
        k->monitor = kafka_monitor_new(place, &k->health, trouble_text);
    if (k->monitor == NULL) {
        free_kafka(k);
        return (struct carrier){0};
    }
    k->read = rd_kafka_topic_new(k->consumer, k->topic, NULL);
    k->records = rd_kafka_queue_new(k->consumer);
    rd_kafka_queue_cb_event_enable(k->records, on_readable, k);
    k->producer_events = watch_events(k, k->producer);
    k->consumer_events = watch_events(k, k->consumer);
    return (struct carrier){.calls = &calls, .self = k};
}
