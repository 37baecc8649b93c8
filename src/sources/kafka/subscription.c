#include "sources/kafka/subscription.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/kafka/group_list.h"
#include "sources/kafka/partition.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#define COMMIT_INTERVAL_MS 200
#define COMMIT_METADATA "nixie" /* tells the commits of a source from those of an application */
#define NOTICE_MS 3600000
#define PARTITIONS_MAX 10000
#define UNVERIFIED_MAX 1000000 /* records; each takes 16 bytes */

/* The opaque of its handle. */
struct topic {
    struct topic *next;
    rd_kafka_topic_t *handle;
    struct kafka_partition **partitions; /* by id */
    int32_t partition_count;
    bool is_listed; /* in the latest metadata */
    bool may_exist; /* false once Kafka has reported that it is deleted */
};

struct kafka_subscription {
    struct kafka_consumer consumer;
    enum kafka_topic_use use;
    char group[SOURCE_TEXT_MAX];
    struct span *stored; /* the name and value of each position at the start */
    size_t stored_count;
    char *stored_bytes;
    bool has_started; /* so a partition without a position is new */
    bool needs_start_marker;
    struct topic *topics;
    struct kafka_partition **partitions; /* of all topics; never removed */
    size_t partition_count;
    int64_t refresh_at, commit_at;
    rd_kafka_queue_t *commit_results;
    bool commits, needs_commit, is_committing;
    rd_kafka_resp_err_t commit_error;
    const char *denied_topic; /* one that the source names or has read, but may not describe */
};

struct receipt_entry {
    struct kafka_partition *partition;
    int64_t offset;
};

static struct source_position position_of(const struct kafka_partition *p,
                                          uint8_t value[static KAFKA_POSITION_BYTES_MAX]) {
    return (struct source_position){buf_span(&p->position_name), kafka_partition_encode(p, value)};
}

static rd_kafka_topic_partition_t *list_add(rd_kafka_topic_partition_list_t *list,
                                            const struct kafka_partition *p) {
    return rd_kafka_topic_partition_list_add(list, rd_kafka_topic_name(p->topic), p->id);
}

/* -- committing ------------------------------------------------------------------------------ */

static void start_commit(struct kafka_subscription *s) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    for (size_t i = 0; s->commits && i < s->partition_count; i++) {
        if (!s->partitions[i]->is_available || s->partitions[i]->durable < 0)
            continue;
        rd_kafka_topic_partition_t *entry = list_add(list, s->partitions[i]);
        entry->offset = s->partitions[i]->durable;
        entry->metadata = mem_strdup(COMMIT_METADATA);
        entry->metadata_size = strlen(COMMIT_METADATA);
    }
    s->is_committing = list->cnt > 0 && !rd_kafka_commit_queue(s->consumer.client.rk, list,
                                                               s->commit_results, NULL, NULL);
    s->needs_commit = false;
    s->commit_at = clock_awake_ms() + COMMIT_INTERVAL_MS;
    rd_kafka_topic_partition_list_destroy(list);
}

static bool report_members(struct kafka_subscription *s) {
    return source_fail(s->consumer.client.context,
                       "the group %s has active members; stop them or choose another group",
                       s->group);
}

/* Kafka rejects a commit from outside a group that has members, whichever protocol they use. */
static bool finish_commit(struct kafka_subscription *s, rd_kafka_event_t *result) {
    s->commit_error = rd_kafka_event_error(result);
    s->is_committing = false;
    s->needs_commit |= s->commit_error == RD_KAFKA_RESP_ERR__WAIT_COORD;
    rd_kafka_event_destroy(result);
    if (s->use == KAFKA_TOPIC_LIVE && s->commit_error == RD_KAFKA_RESP_ERR_UNKNOWN_MEMBER_ID)
        return report_members(s);
    return true;
}

/* Precedes reading the group's offsets. Otherwise, the first commit could overwrite that of a member which is leaving. */
static bool check_group_is_inactive(struct kafka_subscription *s) {
    bool is_active = false;
    return kafka_group_is_active(&s->consumer.client, s->group, &is_active) &&
           (!is_active || report_members(s));
}

static bool check_group_is_empty(struct kafka_subscription *s) {
    struct kafka_client *client = &s->consumer.client;
    int64_t deadline = clock_awake_ms() + KAFKA_REQUEST_MS;
    do {
        start_commit(s);
        if (!s->is_committing)
            return true;
        rd_kafka_event_t *result = kafka_client_await(client, s->commit_results, "commit offsets");
        if (result == NULL || !finish_commit(s, result))
            return false;
    } while (s->commit_error == RD_KAFKA_RESP_ERR__WAIT_COORD && clock_awake_ms() < deadline);
    return !s->commit_error || kafka_client_fail(client, "commit offsets", s->commit_error);
}

/* Best effort, for an application that takes the group back. */
static void flush_commits(struct kafka_subscription *s) {
    while (s->is_committing || s->needs_commit) {
        if (!s->is_committing)
            start_commit(s);
        rd_kafka_event_t *result =
            s->is_committing ? rd_kafka_queue_poll(s->commit_results, COMMIT_INTERVAL_MS) : NULL;
        if (result == NULL)
            return;
        rd_kafka_event_destroy(result);
        s->is_committing = false;
    }
}

/* -- discovery ------------------------------------------------------------------------------- */

static struct topic *find_or_add_topic(struct kafka_subscription *s, const char *name) {
    for (struct topic *t = s->topics; t != NULL; t = t->next)
        if (strcmp(rd_kafka_topic_name(t->handle), name) == 0)
            return t;
    struct topic *t = mem_alloc(sizeof *t);
    rd_kafka_topic_conf_t *conf = rd_kafka_default_topic_conf_dup(s->consumer.client.rk);
    rd_kafka_topic_conf_set_opaque(conf, t);
    t->handle = rd_kafka_topic_new(s->consumer.client.rk, name, conf);
    t->next = s->topics;
    s->topics = t;
    return t;
}

static struct span stored_position(const struct kafka_subscription *s, struct span name) {
    for (size_t i = 0; i < s->stored_count; i++)
        if (span_equal(s->stored[2 * i], name))
            return s->stored[2 * i + 1];
    return (struct span){0};
}

/* A position that records the first start with start=latest, even if no topic exists yet. */
static struct source_position start_marker(const struct kafka_subscription *s) {
    return (struct source_position){span_str(s->use == KAFKA_TOPIC_DEAD ? "/dead" : "/live"),
                                    span_str("started")};
}

static void add_partition(struct kafka_subscription *s, struct topic *t) {
    char text[SOURCE_IDENTITY_MAX];
    snprintf(text, sizeof text, "%s/%" PRId32, rd_kafka_topic_name(t->handle), t->partition_count);
    struct span name = span_str(text), position = stored_position(s, name);
    s->has_started |= position.n > 0;
    struct kafka_partition *p = mem_alloc(sizeof *p);
    kafka_partition_init(p, &s->consumer, t->handle, t->partition_count, position);
    buf_init(&p->position_name, SOURCE_IDENTITY_MAX);
    buf_add_span(&p->position_name, name);
    t->partitions = mem_grow(t->partitions,
                             ((size_t)t->partition_count + 1) * sizeof(struct kafka_partition *));
    t->partitions[t->partition_count++] = p;
    s->partitions =
        mem_grow(s->partitions, (s->partition_count + 1) * sizeof(struct kafka_partition *));
    s->partitions[s->partition_count++] = p;
}

static bool update_topic(struct kafka_subscription *s, const rd_kafka_metadata_topic_t *metadata) {
    struct topic *t = find_or_add_topic(s, metadata->topic);
    t->may_exist = t->is_listed = true;
    while (t->partition_count < metadata->partition_cnt) {
        if (s->partition_count == PARTITIONS_MAX)
            return source_fail(s->consumer.client.context,
                               "the topics have more than %d partitions", PARTITIONS_MAX);
        add_partition(s, t);
    }
    for (int i = 0; i < metadata->partition_cnt; i++) {
        int32_t id = metadata->partitions[i].id;
        if (id < 0 || id >= t->partition_count)
            continue;
        t->partitions[id]->is_available = metadata->partitions[i].leader >= 0;
        if (!t->partitions[id]->is_available)
            t->partitions[id]->error = RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE;
    }
    return true;
}

/* The list of all topics omits those that the user may not describe. A request by name reveals the reason. */
static bool find_denied_topic(struct kafka_subscription *s) {
    struct kafka_client *client = &s->consumer.client;
    const struct source_config *config = client->context->config;
    struct source_names names = s->use == KAFKA_TOPIC_DEAD ? config->dead : config->live;
    s->denied_topic = NULL;
    for (size_t i = 0; i < names.count; i++)
        if (kafka_topic_use_of(config, names.items[i]) == s->use)
            find_or_add_topic(s, names.items[i])->may_exist = true;
    for (struct topic *t = s->topics; t != NULL && s->denied_topic == NULL; t = t->next) {
        const char *name = rd_kafka_topic_name(t->handle);
        if (!t->may_exist || t->is_listed)
            continue;
        const rd_kafka_metadata_t *metadata = kafka_client_metadata(client, t->handle);
        if (metadata == NULL)
            return false;
        t->may_exist = metadata->topics[0].err == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
        s->denied_topic = t->may_exist ? name : NULL;
        rd_kafka_metadata_destroy(metadata);
    }
    return true;
}

static bool update_topics(struct kafka_subscription *s) {
    const rd_kafka_metadata_t *metadata = kafka_client_metadata(&s->consumer.client, NULL);
    if (metadata == NULL)
        return false;
    for (size_t i = 0; i < s->partition_count; i++) {
        struct kafka_partition *p = s->partitions[i];
        if (!p->is_available) /* a deleted topic is no error */
            p->error = RD_KAFKA_RESP_ERR_NO_ERROR;
        p->is_available = false;
    }
    for (struct topic *t = s->topics; t != NULL; t = t->next)
        t->is_listed = false;
    bool ok = true;
    for (int i = 0; ok && i < metadata->topic_cnt; i++)
        if (kafka_topic_use_of(s->consumer.client.context->config, metadata->topics[i].topic) ==
            s->use)
            ok = update_topic(s, &metadata->topics[i]);
    ok = ok && find_denied_topic(s);
    rd_kafka_metadata_destroy(metadata);
    return ok;
}

/* Moves past the records that the application has processed while it had the group, for example during a rollback. */
static bool follow_group(struct kafka_subscription *s) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    for (size_t i = 0; i < s->partition_count; i++)
        if (s->partitions[i]->is_available && s->partitions[i]->next >= 0)
            list_add(list, s->partitions[i])->opaque = s->partitions[i];
    bool ok = kafka_client_offsets(&s->consumer.client, RD_KAFKA_OFFSET_STORED, list);
    for (int i = 0; ok && i < list->cnt; i++) {
        const rd_kafka_topic_partition_t *commit = &list->elems[i];
        if (!span_equal_str(span_of(commit->metadata, commit->metadata_size), COMMIT_METADATA))
            ok = kafka_partition_follow(commit->opaque, commit->offset);
    }
    rd_kafka_topic_partition_list_destroy(list);
    return ok;
}

/* Collects what an earlier definition has skipped with a later `since`, or with start=latest. */
static bool start_backfills(struct kafka_subscription *s) {
    int64_t start = kafka_options_start(s->consumer.client.context->config, s->use);
    if (start == RD_KAFKA_OFFSET_END)
        return true;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    for (size_t i = 0; i < s->partition_count; i++)
        if (s->partitions[i]->is_available && !s->partitions[i]->is_fetching &&
            s->partitions[i]->first > 0)
            list_add(list, s->partitions[i])->opaque = s->partitions[i];
    bool ok = kafka_client_start_offsets(&s->consumer.client, false, start, list);
    for (int i = 0; ok && i < list->cnt; i++)
        kafka_partition_backfill(list->elems[i].opaque, list->elems[i].offset);
    rd_kafka_topic_partition_list_destroy(list);
    return ok;
}

static bool set_start_offsets(struct kafka_subscription *s) {
    const struct source_config *config = s->consumer.client.context->config;
    int64_t start = kafka_options_start(config, s->use);
    if (start == RD_KAFKA_OFFSET_END && s->has_started)
        start = RD_KAFKA_OFFSET_BEGINNING;
    s->needs_start_marker |= start == RD_KAFKA_OFFSET_END;
    s->has_started = true;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    for (size_t i = 0; i < s->partition_count; i++)
        if (s->partitions[i]->is_available && s->partitions[i]->next < 0)
            list_add(list, s->partitions[i])->opaque = s->partitions[i];
    bool ok = kafka_client_start_offsets(&s->consumer.client,
                                         kafka_options_resumes_group(config, s->use), start, list);
    for (int i = 0; ok && i < list->cnt; i++) {
        struct kafka_partition *p = list->elems[i].opaque;
        p->next = p->durable = list->elems[i].offset;
        if (start != RD_KAFKA_OFFSET_BEGINNING && !kafka_options_resumes_group(config, s->use))
            p->first = p->next;
        p->is_dirty = true;
    }
    rd_kafka_topic_partition_list_destroy(list);
    return ok;
}

/* Fetch replies carry the end offsets too, but a full queue stops fetching. */
static bool update_end_offsets(struct kafka_subscription *s) {
    if (rd_kafka_queue_length(s->consumer.queue) == 0)
        return true;
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(0);
    for (size_t i = 0; i < s->partition_count; i++)
        if (s->partitions[i]->is_available)
            list_add(list, s->partitions[i])->opaque = s->partitions[i];
    bool ok = kafka_client_offsets(&s->consumer.client, RD_KAFKA_OFFSET_END, list);
    for (int i = 0; ok && i < list->cnt; i++)
        ((struct kafka_partition *)list->elems[i].opaque)->end = list->elems[i].offset;
    rd_kafka_topic_partition_list_destroy(list);
    return ok;
}

static bool refresh(struct kafka_subscription *s) {
    const struct source_config *config = s->consumer.client.context->config;
    if (!update_topics(s) || !(s->use == KAFKA_TOPIC_LIVE ? follow_group(s) : start_backfills(s)) ||
        !set_start_offsets(s) || !update_end_offsets(s))
        return false;
    for (size_t i = 0; i < s->partition_count; i++) {
        struct kafka_partition *p = s->partitions[i];
        if (!p->is_available)
            kafka_partition_stop(p);
        else if ((!p->is_fetching || p->error || kafka_partition_is_unverified(p)) &&
                 !kafka_partition_start(p))
            return false;
    }
    s->consumer.delivered = 0;
    s->needs_commit = true; /* Kafka expires the offsets of a group without members */
    s->refresh_at = clock_awake_ms() + kafka_options_refresh_ms(config);
    return true;
}

/* -- interface ------------------------------------------------------------------------------- */

static bool connect_consumer(struct kafka_subscription *s, struct source_context *context) {
    const struct kafka_property properties[] = {
        {"group.id", s->group},
        /* Closing waits this long for a commit without a coordinator, or without a reply. */
        {"session.timeout.ms", "200"},
        {"socket.timeout.ms", "10000"},
        {"enable.auto.commit", "false"},
        {"auto.commit.enable", "false"},
        {"enable.auto.offset.store", "false"},
        {"auto.offset.reset", "error"},
        {"isolation.level", "read_committed"},
        {"enable.partition.eof", "true"},
        {"check.crcs", "true"},
        {"fetch.wait.max.ms", "100"}, /* other requests wait behind a fetch */
        {"fetch.max.bytes", "1048576"},
        {"queued.max.messages.kbytes", "4096"},
        /* The byte limit counts only values, but most of a dead letter can be headers. */
        {"queued.min.messages", "500"},
        {NULL, NULL},
    };
    if (!kafka_client_open(&s->consumer.client, context, RD_KAFKA_CONSUMER,
                           kafka_source_conf(context, properties)))
        return false;
    s->consumer.queue = rd_kafka_queue_new(s->consumer.client.rk);
    s->commit_results = rd_kafka_queue_new(s->consumer.client.rk);
    return true;
}

struct kafka_subscription *kafka_subscription_open(struct source_context *context,
                                                   enum kafka_topic_use use,
                                                   const struct source_position *positions,
                                                   size_t count) {
    const struct source_config *config = context->config;
    struct kafka_subscription *s = mem_alloc(sizeof *s);
    s->use = use;
    kafka_options_group(config, s->group);
    /* A trial must not move the offsets of an application's group. */
    s->commits = !context->is_preview &&
                 (use == KAFKA_TOPIC_LIVE || !config->copies || config->group == NULL);
    s->stored = mem_alloc((2 * count + 1) * sizeof *s->stored);
    for (size_t i = 0; i < count; i++) {
        s->stored[2 * i] = positions[i].name;
        s->stored[2 * i + 1] = positions[i].value;
    }
    s->stored_count = count;
    s->stored_bytes = spans_keep(s->stored, 2 * count);
    s->has_started = stored_position(s, start_marker(s).name).n > 0;
    if (connect_consumer(s, context) && (use != KAFKA_TOPIC_LIVE || check_group_is_inactive(s)) &&
        refresh(s) && (use != KAFKA_TOPIC_LIVE || check_group_is_empty(s)))
        return s;
    kafka_subscription_close(s);
    return NULL;
}

void kafka_subscription_close(struct kafka_subscription *s) {
    if (s == NULL)
        return;
    flush_commits(s);
    for (size_t i = 0; i < s->partition_count; i++) {
        kafka_partition_release(s->partitions[i]);
        free(s->partitions[i]);
    }
    if (s->consumer.queue != NULL) {
        rd_kafka_queue_destroy(s->consumer.queue);
        rd_kafka_queue_destroy(s->commit_results);
    }
    while (s->topics != NULL) {
        struct topic *t = s->topics;
        s->topics = t->next;
        rd_kafka_topic_destroy(t->handle);
        free(t->partitions);
        free(t);
    }
    kafka_client_close(&s->consumer.client);
    free(s->partitions);
    free(s->stored);
    free(s->stored_bytes);
    free(s);
}

bool kafka_subscription_maintain(struct kafka_subscription *s) {
    int64_t now = clock_awake_ms();
    rd_kafka_event_t *result = s->is_committing ? rd_kafka_queue_poll(s->commit_results, 0) : NULL;
    bool is_due = now >= s->refresh_at || s->consumer.delivered >= UNVERIFIED_MAX;
    if ((result != NULL && !finish_commit(s, result)) || (is_due && !refresh(s)))
        return false;
    if (s->needs_commit && !s->is_committing && now >= s->commit_at)
        start_commit(s);
    return true;
}

bool kafka_subscription_next(struct kafka_subscription *s, int wait_ms,
                             rd_kafka_message_t **ret_message) {
    rd_kafka_message_t *message;
    for (;
         (message = kafka_client_consume(&s->consumer.client, s->consumer.queue, wait_ms)) != NULL;
         wait_ms = 0) {
        const struct topic *t = message->rkt != NULL ? rd_kafka_topic_opaque(message->rkt) : NULL;
        bool ok = true, is_delivered = false;
        if (t != NULL && message->partition >= 0 && message->partition < t->partition_count)
            ok = kafka_partition_accept(t->partitions[message->partition], message,
                                        clock_awake_ms(), &is_delivered);
        if (ok && is_delivered) {
            message->offset = t->partitions[message->partition]->next - 1;
            break;
        }
        rd_kafka_message_destroy(message);
        if (!ok)
            return false;
    }
    *ret_message = message;
    return true;
}

void kafka_subscription_checkpoint(const rd_kafka_message_t *message, struct source_batch *batch) {
    const struct topic *t = rd_kafka_topic_opaque(message->rkt);
    uint8_t value[KAFKA_POSITION_BYTES_MAX];
    source_batch_checkpoint(batch, position_of(t->partitions[message->partition], value));
}

void kafka_subscription_save(struct kafka_subscription *s, struct source_batch *batch) {
    if (s->needs_start_marker)
        source_batch_set_position(batch, start_marker(s));
    s->needs_start_marker = false;
    for (size_t i = 0; i < s->partition_count; i++) {
        struct kafka_partition *p = s->partitions[i];
        if (!p->is_dirty)
            continue;
        uint8_t value[KAFKA_POSITION_BYTES_MAX];
        source_batch_set_position(batch, position_of(p, value));
        buf_add(source_batch_receipt(batch), &(struct receipt_entry){p, p->next},
                sizeof(struct receipt_entry));
        p->is_dirty = false;
        /* The end-of-partition event comes only with the next fetch. */
        p->is_at_end |= p->has_advanced && kafka_partition_lag(p) == 0;
    }
}

void kafka_subscription_acknowledge(struct kafka_subscription *s, struct span receipt) {
    struct receipt_entry entry;
    for (size_t at = 0; at < receipt.n; at += sizeof entry) {
        memcpy(&entry, receipt.p + at, sizeof entry);
        if (entry.partition->consumer == &s->consumer) {
            entry.partition->durable = entry.offset;
            s->needs_commit = true;
        }
    }
}

/* An open transaction hides all later records of its partition, including second deaths. */
static void report_stall(struct kafka_partition *p, struct source_progress *progress) {
    int64_t previous = p->waiting_at;
    p->waiting_at = kafka_partition_lag(p) > 0 ? p->next : -1;
    if (p->waiting_at < 0 || p->waiting_at != previous)
        return;
    progress->is_stalled = true;
    if (p->is_at_end && rd_kafka_queue_length(p->consumer->queue) == 0)
        snprintf(progress->warning, SOURCE_TEXT_MAX,
                 "topic %s, partition %" PRId32
                 ": an open transaction hides the records from offset %" PRId64 " on",
                 rd_kafka_topic_name(p->topic), p->id, p->next);
}

void kafka_subscription_progress(struct kafka_subscription *s, struct source_progress *progress) {
    char *warning = progress->warning;
    if (s->partition_count == 0 && s->use == KAFKA_TOPIC_LIVE)
        snprintf(warning, SOURCE_TEXT_MAX, "no live topic exists");
    if (s->commit_error && s->commit_error != RD_KAFKA_RESP_ERR__WAIT_COORD)
        snprintf(warning, SOURCE_TEXT_MAX, "cannot commit offsets for the group %.255s: %s",
                 s->group, rd_kafka_err2str(s->commit_error));
    if (s->consumer.notice[0] != '\0' && clock_awake_ms() - s->consumer.notice_at < NOTICE_MS)
        memcpy(warning, s->consumer.notice, SOURCE_TEXT_MAX);
    for (size_t i = 0; i < s->partition_count; i++) {
        struct kafka_partition *p = s->partitions[i];
        if (s->use == KAFKA_TOPIC_DEAD)
            report_stall(p, progress);
        progress->lag = p->error || progress->lag < 0 ? -1 : progress->lag + kafka_partition_lag(p);
        progress->is_stalled |= p->error != RD_KAFKA_RESP_ERR_NO_ERROR;
        if (p->error)
            snprintf(warning, SOURCE_TEXT_MAX, "cannot read topic %s, partition %" PRId32 ": %s",
                     rd_kafka_topic_name(p->topic), p->id, rd_kafka_err2str(p->error));
    }
    if (s->denied_topic != NULL) {
        snprintf(warning, SOURCE_TEXT_MAX,
                 "cannot read topic %s: the user lacks the Read permission", s->denied_topic);
        progress->lag = -1;
        progress->is_stalled = true;
    }
    progress->lost += s->consumer.lost;
    s->consumer.lost = 0;
}

void kafka_subscription_list_topics(const struct kafka_subscription *s,
                                    struct source_queues *list) {
    for (const struct topic *t = s->topics; t != NULL; t = t->next) {
        for (int32_t i = 0; t->is_listed && i < t->partition_count; i++) {
            const struct kafka_partition *p = t->partitions[i];
            const bool is_denied = p->error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED;
            source_queues_add(list, span_str(rd_kafka_topic_name(t->handle)),
                              p->is_at_end || p->has_advanced,
                              is_denied ? "the user lacks the Read permission" : "");
        }
    }
}
