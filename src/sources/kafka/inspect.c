#include "sources/kafka/inspect.h"

#include "base/clock.h"
#include "sources/kafka/client.h"
#include "sources/kafka/options.h"

#define GROUP_SEARCH_MS_MAX 20000

struct inspection {
    struct kafka_client client;
    const rd_kafka_metadata_t *metadata;
    rd_kafka_queue_t *results;
    struct source_report *report;
    rd_kafka_event_t *group_list; /* owns `groups` */
    const rd_kafka_ConsumerGroupListing_t **groups;
    size_t group_count;
    bool is_partial; /* some groups could not be examined */
};

/* Must be followed by inspection_close(), also after a failure. */
static bool inspection_open(struct inspection *in, struct source_context *context,
                            struct source_report *report) {
    *in = (struct inspection){.report = report};
    if (!kafka_client_open(&in->client, context, RD_KAFKA_CONSUMER,
                           kafka_source_conf(context, NULL)))
        return false;
    in->results = rd_kafka_queue_new(in->client.rk);
    in->metadata = kafka_client_metadata(&in->client, NULL);
    return in->metadata != NULL;
}

static void inspection_close(struct inspection *in) {
    rd_kafka_event_destroy(in->group_list);
    if (in->metadata != NULL)
        rd_kafka_metadata_destroy(in->metadata);
    if (in->results != NULL)
        rd_kafka_queue_destroy(in->results);
    kafka_client_close(&in->client);
}

static const rd_kafka_metadata_topic_t *find_topic(const struct inspection *in, struct span name) {
    for (int i = 0; i < in->metadata->topic_cnt; i++)
        if (span_equal_str(name, in->metadata->topics[i].topic))
            return &in->metadata->topics[i];
    return NULL;
}

static bool list_groups(struct inspection *in) {
    rd_kafka_ListConsumerGroups(in->client.rk, NULL, in->results);
    in->group_list = kafka_client_await(&in->client, in->results, "list the consumer groups");
    if (in->group_list == NULL)
        return false;
    size_t errors = 1;
    if (!rd_kafka_event_error(in->group_list)) {
        in->groups = rd_kafka_ListConsumerGroups_result_valid(in->group_list, &in->group_count);
        (void)rd_kafka_ListConsumerGroups_result_errors(in->group_list, &errors);
    }
    in->is_partial = errors > 0;
    return true;
}

/* -- the connection test --------------------------------------------------------------------- */

static bool report_topic(struct inspection *in, const rd_kafka_metadata_topic_t *topic,
                         bool is_live) {
    rd_kafka_topic_partition_list_t *list = rd_kafka_topic_partition_list_new(topic->partition_cnt);
    for (int i = 0; i < topic->partition_cnt; i++)
        if (topic->partitions[i].leader >= 0)
            rd_kafka_topic_partition_list_add(list, topic->topic, topic->partitions[i].id);
    int64_t records = 0;
    bool ok = kafka_client_offsets(&in->client, RD_KAFKA_OFFSET_BEGINNING, list);
    for (int i = 0; i < list->cnt; i++)
        records -= list->elems[i].offset;
    ok = ok && kafka_client_offsets(&in->client, RD_KAFKA_OFFSET_END, list);
    for (int i = 0; i < list->cnt; i++)
        records += list->elems[i].offset;
    if (ok)
        source_report_topic(in->report, span_str(topic->topic), is_live,
                            list->cnt == topic->partition_cnt ? records : -1);
    rd_kafka_topic_partition_list_destroy(list);
    return ok;
}

static void report_unmatched(struct inspection *in, struct source_names patterns) {
    for (size_t i = 0; i < patterns.count; i++) {
        bool matches = false;
        for (int t = 0; !matches && t < in->metadata->topic_cnt; t++)
            matches = source_names_match((struct source_names){&patterns.items[i], 1},
                                         span_str(in->metadata->topics[t].topic));
        if (!matches)
            source_report_note(in->report, true, "No topic matches %s yet.", patterns.items[i]);
    }
}

static bool probe(struct inspection *in, const struct source_config *config) {
    for (int i = 0; i < in->metadata->topic_cnt; i++) {
        const char *name = in->metadata->topics[i].topic;
        enum kafka_topic_use use = kafka_topic_use_of(config, name);
        if (use != KAFKA_TOPIC_IGNORED &&
            !report_topic(in, &in->metadata->topics[i], use == KAFKA_TOPIC_LIVE))
            return false;
        if (use == KAFKA_TOPIC_IGNORED && kafka_topic_is_retry(span_str(name)) &&
            source_names_match(config->dead, span_str(name)))
            source_report_note(in->report, false, "%s is a retry topic and is not collected.",
                               name);
    }
    report_unmatched(in, config->dead);
    report_unmatched(in, config->live);
    if (config->dlt != NULL && find_topic(in, span_str(config->dlt)) == NULL)
        source_report_note(
            in->report, true,
            "The topic %s does not exist. Dead letters are written to it once it is created.",
            config->dlt);
    if (source_option(config, "user") != NULL && !kafka_source_uses_tls(config))
        source_report_note(in->report, true, "The login is not encrypted. Use a kafka+ssl:// URL.");
    if (config->live.count == 0 || config->group == NULL)
        return true;
    if (!list_groups(in))
        return false;
    for (size_t i = 0; i < in->group_count; i++)
        if (strcmp(rd_kafka_ConsumerGroupListing_group_id(in->groups[i]), config->group) == 0 &&
            rd_kafka_ConsumerGroupListing_state(in->groups[i]) ==
                RD_KAFKA_CONSUMER_GROUP_STATE_STABLE)
            source_report_note(
                in->report, true,
                "The group %s has active members. Reading starts when they have left.",
                config->group);
    return true;
}

bool kafka_probe(struct source_context *context, struct source_report *report) {
    struct inspection in;
    bool ok = inspection_open(&in, context, report) && probe(&in, context->config);
    inspection_close(&in);
    return ok;
}

/* -- the redrive plan ------------------------------------------------------------------------ */

static bool is_first_of_topic(const struct source_origin *targets, size_t index) {
    for (size_t i = 0; i < index; i++)
        if (span_equal(targets[i].topic, targets[index].topic))
            return false;
    return true;
}

/* True if the group itself failed every record that goes to the topic. Connect's group is connect-CONNECTOR. */
static bool is_only_consumer(const char *group, struct span topic,
                             const struct source_origin *targets, size_t count) {
    const char *connector =
        strncmp(group, "connect-", strlen("connect-")) == 0 ? group + strlen("connect-") : group;
    for (size_t i = 0; i < count; i++)
        if (span_equal(targets[i].topic, topic) && !span_equal_str(targets[i].consumer, group) &&
            !span_equal_str(targets[i].consumer, connector))
            return false;
    return true;
}

static bool has_offset(const rd_kafka_topic_partition_list_t *offsets, struct span topic) {
    for (int i = 0; offsets != NULL && i < offsets->cnt; i++)
        if (offsets->elems[i].offset >= 0 && span_equal_str(topic, offsets->elems[i].topic))
            return true;
    return false;
}

/* Uses committed offsets, because librdkafka 2.0 cannot describe the members of a KIP-848 group. */
static bool report_group(struct inspection *in, const char *group,
                         const struct source_origin *targets, size_t count) {
    rd_kafka_ListConsumerGroupOffsets_t *request =
        rd_kafka_ListConsumerGroupOffsets_new(group, NULL);
    rd_kafka_ListConsumerGroupOffsets(in->client.rk, &request, 1, NULL, in->results);
    rd_kafka_ListConsumerGroupOffsets_destroy(request);
    rd_kafka_event_t *event =
        kafka_client_await(&in->client, in->results, "read a group's offsets");
    if (event == NULL)
        return false;
    size_t n = 0;
    const rd_kafka_group_result_t **results =
        rd_kafka_event_error(event) ? NULL
                                    : rd_kafka_ListConsumerGroupOffsets_result_groups(event, &n);
    in->is_partial |= n == 0;
    for (size_t i = 0; n > 0 && i < count; i++) {
        struct span topic = targets[i].topic;
        if (has_offset(rd_kafka_group_result_partitions(results[0]), topic) &&
            is_first_of_topic(targets, i) && !is_only_consumer(group, topic, targets, count))
            source_report_note(in->report, true,
                               "The group %s also reads %.*s and will receive the records again.",
                               group, (int)topic.n, topic.p);
    }
    rd_kafka_event_destroy(event);
    return true;
}

static bool report_target(struct inspection *in, struct span name) {
    const rd_kafka_metadata_topic_t *topic = find_topic(in, name);
    struct kafka_topic_settings settings;
    if (topic == NULL)
        source_report_note(in->report, true,
                           "The topic %.*s does not exist. Its records will be refused.",
                           (int)name.n, name.p);
    else if (!kafka_client_topic_settings(&in->client, topic->topic, &settings))
        return false;
    else if (!settings.is_known)
        source_report_note(in->report, true,
                           "The settings of %s cannot be read. It may be compacted.", topic->topic);
    else if (settings.is_compacted)
        source_report_note(
            in->report, true,
            "The topic %s is compacted: a redriven record replaces a newer value of its key, "
            "a tombstone deletes it, and a record without a key is refused.",
            topic->topic);
    return true;
}

static bool plan(struct inspection *in, const struct source_origin *targets, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (targets[i].topic.n > 0 && is_first_of_topic(targets, i) &&
            !report_target(in, targets[i].topic))
            return false;
    if (kafka_option_is(in->client.context->config, "timestamp", "original"))
        source_report_note(
            in->report, true,
            "The records keep their timestamps, so retention may delete them before they are consumed.");
    if (!list_groups(in))
        return false;
    int64_t deadline = clock_awake_ms() + GROUP_SEARCH_MS_MAX;
    size_t done = 0;
    for (; done < in->group_count && clock_awake_ms() < deadline; done++)
        if (!report_group(in, rd_kafka_ConsumerGroupListing_group_id(in->groups[done]), targets,
                          count))
            return false;
    if (in->is_partial || done < in->group_count)
        source_report_note(in->report, true, "Some consumer groups could not be examined.");
    source_report_note(
        in->report, false,
        "Share groups and consumers without committed offsets cannot be listed. They also receive the records.");
    return true;
}

bool kafka_plan(struct source_context *context, const struct source_origin *targets, size_t count,
                struct source_report *report) {
    struct inspection in;
    bool ok = inspection_open(&in, context, report) && plan(&in, targets, count);
    inspection_close(&in);
    return ok;
}
