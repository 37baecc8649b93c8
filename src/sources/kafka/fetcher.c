#include "sources/kafka/fetcher.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/kafka/convert.h"
#include "sources/kafka/record_cache.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define CURSORS_MAX 256
#define FETCHING_MAX 16 /* the other cursors only remember their range */
#define DISTANT_FETCHING_MAX 64
#define DISTANT_MS 100        /* for the three requests of a range */
#define SKIP_RECORDS_MAX 1000 /* over a longer distance, a new fetch is cheaper than reading on */
#define RANGE_CACHE_MS 5000
#define MISSING_CACHE_MS 100
#define IDLE_RANGES 10 /* a cursor that is expensive to start again is kept longer */

static const struct kafka_property properties[] = {
    /* The failed consumer may have read a record of an open or aborted transaction. */
    {"isolation.level", "read_uncommitted"},
    {"auto.offset.reset", "error"},
    {"auto.commit.enable", "false"},
    {"enable.partition.eof", "true"},
    {"check.crcs", "true"},
    {"fetch.wait.max.ms",
     "1"}, /* a cursor at the end of its partition delays the others this long */
    {"fetch.error.backoff.ms", "50"},
    {"fetch.max.bytes", "1048576"},
    {"max.partition.fetch.bytes", "262144"},
    {"queued.max.messages.kbytes", "256"},
    {"queued.min.messages", "256"},
    {NULL, NULL},
};

struct cursor {
    rd_kafka_topic_t *topic; /* NULL: unused */
    int32_t partition;
    int64_t low, high;           /* the readable offsets, as of checked_at */
    rd_kafka_queue_t *queue;     /* NULL: not fetching */
    int64_t requested;           /* the latest offset */
    rd_kafka_message_t *current; /* the first record at or after it, or NULL */
    /* The records before `current`. Concurrent consumers do not fail in the order of the offsets. */
    struct kafka_record_cache passed;
    int64_t checked_at, used_at; /* on the fetcher's clock */
    bool is_denied;              /* by the latest request */
};

struct kafka_fetcher {
    struct kafka_client client;
    struct cursor cursors[CURSORS_MAX];
    struct kafka_converter converter;
    struct kafka_record view; /* of the latest result, unless that came from `passed` */
    int64_t waited_ms, call_began_at;
    int64_t range_ms; /* the duration of the latest range request */
};

/* This clock stops during a call. Otherwise one cursor's round trips to a distant broker would make all others expire. */
static int64_t fetcher_now(const struct kafka_fetcher *fetcher) {
    return clock_awake_ms() - fetcher->waited_ms;
}

static void cursor_drop_record(struct cursor *c) {
    if (c->current != NULL)
        rd_kafka_message_destroy(c->current);
    c->current = NULL;
}

static void cursor_pass_record(struct kafka_fetcher *fetcher, struct cursor *c) {
    if (c->current == NULL)
        return;
    const struct kafka_record record = kafka_message_view(&fetcher->converter, c->current);
    kafka_record_cache_add(&c->passed, c->current->offset, &record);
    cursor_drop_record(c);
}

static void cursor_stop(struct cursor *c) {
    cursor_drop_record(c);
    kafka_record_cache_clear(&c->passed);
    if (c->queue == NULL)
        return;
    (void)rd_kafka_consume_stop(c->topic, c->partition);
    rd_kafka_queue_destroy(c->queue);
    c->queue = NULL;
}

static void cursor_release(struct cursor *c) {
    cursor_stop(c);
    if (c->topic != NULL)
        rd_kafka_topic_destroy(c->topic);
    *c = (struct cursor){0};
}

struct kafka_fetcher *kafka_fetcher_new(struct source_context *context) {
    struct kafka_fetcher *fetcher = mem_alloc(sizeof *fetcher);
    fetcher->client.context = context;
    kafka_converter_init(&fetcher->converter);
    return fetcher;
}

void kafka_fetcher_free(struct kafka_fetcher *fetcher) {
    for (size_t i = 0; i < CURSORS_MAX; i++)
        cursor_release(&fetcher->cursors[i]);
    kafka_client_close(&fetcher->client);
    kafka_converter_release(&fetcher->converter);
    free(fetcher);
}

void kafka_fetcher_expire(struct kafka_fetcher *fetcher, int64_t idle_ms) {
    if (fetcher->client.rk == NULL)
        return;
    const int64_t now = fetcher_now(fetcher);
    idle_ms += IDLE_RANGES * fetcher->range_ms;
    bool is_idle = true;
    for (struct cursor *c = fetcher->cursors; c < fetcher->cursors + CURSORS_MAX; c++) {
        if (now - c->used_at >= idle_ms)
            cursor_stop(c);
        else
            is_idle = false;
    }
    for (size_t i = 0; is_idle && i < CURSORS_MAX; i++)
        cursor_release(&fetcher->cursors[i]);
    rd_kafka_poll(fetcher->client.rk, 0);
}

/* Replaces the least recently used cursor if the partition has none. */
static struct cursor *find_cursor(struct kafka_fetcher *fetcher, struct span topic,
                                  int32_t partition) {
    struct cursor *oldest = fetcher->cursors;
    for (struct cursor *c = fetcher->cursors; c < fetcher->cursors + CURSORS_MAX; c++) {
        if (c->topic != NULL && c->partition == partition &&
            span_equal_str(topic, rd_kafka_topic_name(c->topic)))
            return c;
        if (c->used_at < oldest->used_at)
            oldest = c;
    }
    char name[KAFKA_TOPIC_BYTES_MAX + 1];
    snprintf(name, sizeof name, "%.*s", (int)topic.n, topic.p);
    cursor_release(oldest);
    oldest->topic = rd_kafka_topic_new(fetcher->client.rk, name, NULL);
    oldest->partition = partition;
    return oldest;
}

static bool cursor_check_range(struct kafka_client *client, struct cursor *c) {
    const rd_kafka_metadata_t *metadata = kafka_client_metadata(client, c->topic);
    if (metadata == NULL)
        return false;
    rd_kafka_resp_err_t error = metadata->topics[0].err;
    bool is_missing = error ? kafka_error_is_missing_topic(error)
                            : c->partition >= metadata->topics[0].partition_cnt;
    rd_kafka_metadata_destroy(metadata);
    c->is_denied = error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
    c->checked_at = c->used_at;
    c->low = c->high = -1;
    return is_missing || kafka_client_watermarks(client, rd_kafka_topic_name(c->topic),
                                                 c->partition, &c->low, &c->high);
}

/* Reads until `current` is at or after the offset, or until it is certain that no such record can be read. */
static bool cursor_advance(struct kafka_fetcher *fetcher, struct cursor *c, int64_t offset) {
    struct kafka_client *client = &fetcher->client;
    while (c->current == NULL || c->current->offset < offset) {
        cursor_pass_record(fetcher, c);
        c->current = kafka_client_consume(client, c->queue, 100);
        if (c->current != NULL && !c->current->err)
            continue;
        rd_kafka_resp_err_t error =
            c->current != NULL ? c->current->err : RD_KAFKA_RESP_ERR__TIMED_OUT;
        bool is_past = c->current != NULL && error == RD_KAFKA_RESP_ERR__PARTITION_EOF &&
                       c->current->offset > offset;
        cursor_drop_record(c);
        c->is_denied = error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
        if (is_past || error == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET || c->is_denied ||
            kafka_error_is_corruption(error)) {
            cursor_stop(c);
            break;
        }
        if (source_is_stopping(client->context) ||
            clock_awake_ms() - fetcher->call_began_at > KAFKA_REQUEST_MS)
            return kafka_client_fail(client, "fetch an original record", error);
    }
    return true;
}

static void make_room_to_fetch(struct kafka_fetcher *fetcher) {
    struct cursor *oldest = NULL;
    size_t fetching = 0;
    const size_t max = fetcher->range_ms >= DISTANT_MS ? DISTANT_FETCHING_MAX : FETCHING_MAX;
    for (struct cursor *c = fetcher->cursors; c < fetcher->cursors + CURSORS_MAX; c++) {
        if (c->queue == NULL)
            continue;
        if (oldest == NULL || c->used_at < oldest->used_at)
            oldest = c;
        fetching++;
    }
    if (fetching >= max)
        cursor_stop(oldest);
}

static bool cursor_seek(struct kafka_fetcher *fetcher, struct cursor *c, int64_t offset) {
    struct kafka_client *client = &fetcher->client;
    if (c->queue != NULL && offset >= c->requested && offset - c->requested <= SKIP_RECORDS_MAX) {
        if (!cursor_advance(fetcher, c, offset))
            return false;
        if (c->current != NULL) /* otherwise, the error may concern an earlier record */
            return true;
    }
    cursor_stop(c);
    make_room_to_fetch(fetcher);
    c->is_denied = false;
    c->queue = rd_kafka_queue_new(client->rk);
    if (rd_kafka_consume_start_queue(c->topic, c->partition, offset, c->queue) != 0)
        return kafka_client_fail(client, "fetch an original record", rd_kafka_last_error());
    return cursor_advance(fetcher, c, offset);
}

static bool cursor_get(struct kafka_fetcher *fetcher, struct cursor *c, int64_t offset,
                       const struct kafka_record **ret_record) {
    const int64_t age_ms = c->used_at - c->checked_at;
    const bool is_known_missing = c->high < 0 && age_ms < MISSING_CACHE_MS;
    if (age_ms > RANGE_CACHE_MS || (offset >= c->high && !is_known_missing)) {
        if (!cursor_check_range(&fetcher->client, c))
            return false;
        fetcher->range_ms = MIN(clock_awake_ms() - fetcher->call_began_at, RANGE_CACHE_MS);
    }
    *ret_record = NULL;
    if (offset < c->low || offset >= c->high ||
        (*ret_record = kafka_record_cache_find(&c->passed, offset)) != NULL)
        return true;
    if (!cursor_seek(fetcher, c, offset))
        return false;
    c->requested = offset;
    if (c->current != NULL && c->current->offset == offset) {
        fetcher->view = kafka_message_view(&fetcher->converter, c->current);
        *ret_record = &fetcher->view;
    }
    return true;
}

bool kafka_fetcher_get(struct kafka_fetcher *fetcher, struct span topic, int32_t partition,
                       int64_t offset, const struct kafka_record **ret_record) {
    struct kafka_client *client = &fetcher->client;
    if (client->rk == NULL && !kafka_client_open(client, client->context, RD_KAFKA_CONSUMER,
                                                 kafka_source_conf(client->context, properties)))
        return false;
    struct cursor *c = find_cursor(fetcher, topic, partition);
    fetcher->call_began_at = clock_awake_ms();
    c->used_at = fetcher->call_began_at - fetcher->waited_ms;
    const bool ok = cursor_get(fetcher, c, offset, ret_record);
    fetcher->waited_ms += clock_awake_ms() - fetcher->call_began_at;
    return ok;
}

bool kafka_fetcher_is_denied(struct kafka_fetcher *fetcher, struct span topic, int32_t partition) {
    return find_cursor(fetcher, topic, partition)->is_denied;
}
