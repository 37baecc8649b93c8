#include "sources/kafka/survey.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/kafka/names.h"

#include <stdlib.h>
#include <sys/param.h>

#define GROUP_MAX KAFKA_SETTINGS_TOPICS_MAX /* topics that are examined together */
#define TEST_MS_MAX 10000

static size_t lower_bound(const struct kafka_survey *survey, struct span name) {
    size_t low = 0, high = survey->count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (span_compare(span_str(survey->topics[middle].name), name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

static struct kafka_topic_facts *find(const struct kafka_survey *survey, struct span name) {
    size_t at = lower_bound(survey, name);
    return at < survey->count && span_equal_str(name, survey->topics[at].name) ? &survey->topics[at]
                                                                               : NULL;
}

const struct kafka_topic_facts *kafka_survey_find(const struct kafka_survey *survey,
                                                  struct span name) {
    return find(survey, name);
}

struct kafka_topic_facts *kafka_survey_add(struct kafka_survey *survey, struct span name) {
    struct kafka_topic_facts *t = find(survey, name);
    if (t != NULL || !kafka_topic_name_is_valid(name))
        return t;
    size_t at = lower_bound(survey, name);
    survey->topics = mem_grow(survey->topics, (survey->count + 1) * sizeof *t);
    t = &survey->topics[at];
    memmove(t + 1, t, (survey->count++ - at) * sizeof *t);
    *t = (struct kafka_topic_facts){.error = RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART,
                                    .online_partition = -1};
    memcpy(t->name, name.p, name.n);
    return t;
}

void kafka_survey_release(struct kafka_survey *survey) {
    free(survey->topics);
    *survey = (struct kafka_survey){0};
}

/* Some topics of a survey, and a client that has a handle for each. */
struct group {
    struct kafka_survey part;
    struct kafka_client client;
    rd_kafka_topic_t *handles[GROUP_MAX];
};

/* Takes ownership of `conf`. Must be followed by group_close(), also after a failure. */
static bool group_open(struct group *g, struct source_context *context, rd_kafka_type_t type,
                       rd_kafka_conf_t *conf) {
    if (!kafka_client_open(&g->client, context, type, conf))
        return false;
    for (size_t i = 0; i < g->part.count; i++)
        g->handles[i] = rd_kafka_topic_new(g->client.rk, g->part.topics[i].name, NULL);
    const rd_kafka_metadata_t *metadata = kafka_client_open_topics(&g->client);
    if (metadata == NULL)
        return false;
    for (const rd_kafka_metadata_topic_t *m = metadata->topics;
         m < metadata->topics + metadata->topic_cnt; m++) {
        struct kafka_topic_facts *t = find(&g->part, span_str(m->topic));
        if (t == NULL)
            continue;
        t->error = m->err;
        t->partition_count = m->partition_cnt;
        t->offline_count = 0;
        for (int i = 0; i < m->partition_cnt; i++) {
            if (m->partitions[i].leader < 0)
                t->offline_count++;
            else
                t->online_partition = m->partitions[i].id;
        }
    }
    rd_kafka_metadata_destroy(metadata);
    return true;
}

static void group_close(struct group *g) {
    for (size_t i = 0; g->client.rk != NULL && i < g->part.count; i++)
        rd_kafka_topic_destroy(g->handles[i]);
    kafka_client_close(&g->client);
}

static bool has_time(const struct group *g, int64_t deadline) {
    return clock_awake_ms() < deadline && !source_is_stopping(g->client.context);
}

/* -- reading --------------------------------------------------------------------------------- */

/* Fetches from the end of one partition. */
static void test_reads(struct group *g) {
    rd_kafka_queue_t *queue = rd_kafka_queue_new(g->client.rk);
    size_t pending = 0;
    int32_t partitions[GROUP_MAX]; /* -1: not fetching */
    const size_t count = g->part.count;
    for (size_t i = 0; i < count; i++) {
        const struct kafka_topic_facts *t = &g->part.topics[i];
        bool is_fetching = t->tests_read && !t->error && t->online_partition >= 0 &&
                           rd_kafka_consume_start_queue(g->handles[i], t->online_partition,
                                                        RD_KAFKA_OFFSET_END, queue) == 0;
        partitions[i] = is_fetching ? t->online_partition : -1;
        pending += is_fetching;
    }
    for (int64_t deadline = clock_awake_ms() + TEST_MS_MAX; pending > 0 && has_time(g, deadline);) {
        rd_kafka_message_t *message = kafka_client_consume(&g->client, queue, 100);
        if (message == NULL)
            continue;
        struct kafka_topic_facts *t =
            message->rkt != NULL ? find(&g->part, span_str(rd_kafka_topic_name(message->rkt)))
                                 : NULL;
        bool is_denied = message->err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
        if (t != NULL && t->read == KAFKA_UNTESTED &&
            (is_denied || !message->err || message->err == RD_KAFKA_RESP_ERR__PARTITION_EOF)) {
            t->read = is_denied ? KAFKA_DENIED : KAFKA_GRANTED;
            pending--;
        }
        rd_kafka_message_destroy(message);
    }
    for (size_t i = 0; i < count; i++)
        if (partitions[i] >= 0)
            (void)rd_kafka_consume_stop(g->handles[i], partitions[i]);
    rd_kafka_queue_destroy(queue);
}

static bool survey_reads(struct group *g, struct source_context *context) {
    static const struct kafka_property properties[] = {
        {"auto.commit.enable", "false"},
        {"enable.partition.eof", "true"},
        {"fetch.wait.max.ms", "1"},
        {"fetch.max.bytes", "1048576"},
        {"queued.max.messages.kbytes", "1024"},
        {NULL, NULL},
    };
    bool ok = group_open(g, context, RD_KAFKA_CONSUMER, kafka_source_conf(context, properties));
    if (ok)
        test_reads(g);
    group_close(g);
    return ok;
}

/* -- writing --------------------------------------------------------------------------------- */

static bool read_settings(struct group *g) {
    const char *names[GROUP_MAX];
    struct kafka_topic_settings settings[GROUP_MAX];
    size_t count = 0;
    for (size_t i = 0; i < g->part.count; i++)
        if (g->part.topics[i].tests_write && !g->part.topics[i].error)
            names[count++] = g->part.topics[i].name;
    if (count > 0 && !kafka_client_topic_settings(&g->client, names, count, settings))
        return false;
    for (size_t i = 0; i < count; i++)
        find(&g->part, span_str(names[i]))->settings = settings[i];
    return true;
}

static void on_rejection(rd_kafka_t *rk, const rd_kafka_message_t *message, void *opaque) {
    (void)rk;
    (void)opaque;
    struct kafka_topic_facts *t = message->_private;
    if (message->err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)
        t->write = KAFKA_DENIED;
    else if (message->err == RD_KAFKA_RESP_ERR_INVALID_REQUIRED_ACKS)
        t->write = KAFKA_GRANTED;
}

/* Kafka checks the permission first, and then rejects the request, because 2 is not a valid value of acks. */
static bool survey_writes(struct group *g, struct source_context *context) {
    static const struct kafka_property properties[] = {
        {"acks", "2"}, {"retries", "0"}, {NULL, NULL}};
    rd_kafka_conf_t *conf = kafka_source_conf(context, properties);
    if (conf != NULL)
        rd_kafka_conf_set_dr_msg_cb(conf, on_rejection);
    bool ok = group_open(g, context, RD_KAFKA_PRODUCER, conf) && read_settings(g);
    for (size_t i = 0; ok && i < g->part.count; i++) {
        struct kafka_topic_facts *t = &g->part.topics[i];
        if (t->settings.validates_acks && t->online_partition >= 0)
            (void)rd_kafka_produce(g->handles[i], t->online_partition, 0, NULL, 0, NULL, 0, t);
    }
    for (int64_t deadline = clock_awake_ms() + TEST_MS_MAX; ok && has_time(g, deadline);)
        if (!rd_kafka_flush(g->client.rk, 100))
            break;
    group_close(g);
    return ok;
}

bool kafka_survey_run(struct kafka_survey *survey, struct source_context *context) {
    for (size_t at = 0; at < survey->count; at += GROUP_MAX) {
        struct group g = {.part = {&survey->topics[at], MIN(GROUP_MAX, survey->count - at)}};
        bool tests_read = false;
        for (size_t i = 0; i < g.part.count; i++)
            tests_read |= g.part.topics[i].tests_read;
        if (!survey_writes(&g, context) || (tests_read && !survey_reads(&g, context)))
            return false;
    }
    return true;
}
