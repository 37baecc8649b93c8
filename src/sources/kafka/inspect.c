#include "sources/kafka/inspect.h"

#include "base/mem.h"
#include "sources/kafka/evidence.h"
#include "sources/kafka/group_list.h"
#include "sources/kafka/options.h"
#include "sources/kafka/retry_time.h"
#include "sources/kafka/survey.h"

#include <inttypes.h>
#include <stdlib.h>

/* The groups that have committed offsets for a destination's topic. */
struct readers {
    bool has_consumer; /* the one in which the letters failed */
    bool has_retry_group;
    struct buf others;
    size_t other_count;
};

struct inspection {
    const struct source_config *config;
    struct source_destination *destinations;
    struct readers *readers; /* parallel to them */
    size_t count;
    struct kafka_survey survey;
    struct buf idle_groups; /* without members */
    bool is_partial;        /* some groups could not be examined */
};

static void visit_group(void *arg, const struct kafka_group_offsets *offsets) {
    struct inspection *in = arg;
    in->is_partial |=
        offsets->error && offsets->error != RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED;
    for (size_t i = 0; i < in->count; i++) {
        struct readers *readers = &in->readers[i];
        readers->has_retry_group |=
            kafka_destination_has_retry_group(&in->destinations[i], offsets);
        if (!kafka_group_reads(offsets, in->destinations[i].topic))
            continue;
        if (kafka_destination_has_group(&in->destinations[i], offsets->group)) {
            readers->has_consumer = true;
        } else {
            buf_add(&readers->others, offsets->group, strlen(offsets->group) + 1);
            readers->other_count++;
        }
    }
}

/* Only a note, because consumers that assign their partitions themselves are never members. */
static void report_idle_consumer(const struct inspection *in, struct source_destination *d,
                                 const char *only_reader) {
    const char *groups = (const char *)in->idle_groups.p;
    for (size_t at = 0; at < in->idle_groups.n; at += strlen(groups + at) + 1)
        if (only_reader != NULL ? strcmp(groups + at, only_reader) == 0
                                : kafka_destination_has_group(d, groups + at))
            source_destination_report(
                d, FINDING_NOTE,
                "The group %s has no members. While it is stopped, records in %.*s cannot fail again.",
                groups + at, (int)d->topic.n, d->topic.p);
}

static void report_readers(const struct inspection *in, struct source_destination *d,
                           const char *topic) {
    const struct readers *readers = &in->readers[d - in->destinations];
    bool needs_consumer = kafka_destination_needs_consumer(d);
    bool is_share_group = kafka_destination_is_share_group(d);
    bool has_one_reader = !needs_consumer && !readers->has_consumer && readers->other_count == 1;
    const char *groups = (const char *)readers->others.p;
    for (size_t at = 0; at < readers->others.n; at += strlen(groups + at) + 1) {
        if (has_one_reader)
            source_destination_report(d, FINDING_NOTE, "The group %s reads %s.", groups + at,
                                      topic);
        else
            source_destination_report(
                d, FINDING_WARNING,
                "The group %s also reads %s and will receive the records again.", groups + at,
                topic);
    }
    if (readers->has_consumer || has_one_reader)
        report_idle_consumer(in, d, has_one_reader ? groups : NULL);
    if (in->is_partial)
        source_destination_report(
            d, FINDING_WARNING, "Some consumer groups could not be examined. They may read %s too.",
            topic);
    else if (is_share_group)
        source_destination_report(
            d, FINDING_WARNING,
            "Nixie cannot read the progress of a share group in %s, so a sample does not pass by itself.",
            topic);
    else if (!readers->has_consumer && needs_consumer)
        source_destination_report(
            d, FINDING_WARNING,
            "The consumer %.*s has no committed offsets for %s, or the user may not describe its group.",
            (int)d->consumer.n, d->consumer.p, topic);
    else if (!readers->has_consumer && readers->other_count == 0)
        source_destination_report(
            d, FINDING_WARNING,
            "No consumer group that the user may describe has committed offsets for %s.", topic);
}

/* A consumer that fails again writes to the same dead-letter topic, and in the same way. */
static void report_second_failures(const struct inspection *in, struct source_destination *d,
                                   const char *topic) {
    bool lacks_headers = false;
    for (size_t i = 0; i < d->example_count && d->blind[0] == '\0'; i++) {
        const struct source_origin *origin = &d->examples[i].origin;
        const struct kafka_topic_facts *dlt = kafka_survey_find(&in->survey, origin->read_from);
        if (dlt == NULL || (origin->topic.n > 0 && !span_equal(origin->topic, d->topic)))
            continue;
        lacks_headers |= origin->dialect.n == 0 && d->examples[i].metadata.headers.n == 0;
        const char *problem = kafka_topic_use_of(in->config, dlt->name) != KAFKA_TOPIC_DEAD
                                  ? "the source does not collect"
                              : dlt->read == KAFKA_DENIED ||
                                      dlt->error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED
                                  ? "the user lacks the Read permission for"
                              : dlt->error == RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART
                                  ? "Kafka no longer has"
                                  : NULL;
        if (problem != NULL)
            source_destination_report(
                d, FINDING_BLIND,
                "A second failure in %s would not be seen, because %s the dead-letter topic %s.",
                topic, problem, dlt->name);
    }
    if (lacks_headers)
        source_destination_report(
            d, FINDING_WARNING,
            "The dead letters for %s have no headers, so a second failure is recognized only if the consumer "
            "writes the same value to its dead-letter topic.",
            topic);
    const struct kafka_retry_time retries = kafka_retry_time(d);
    const int64_t retry_ms = retries.ms;
    d->has_unknown_retries |=
        retries.untimed_retries > 0 && !in->readers[d - in->destinations].has_retry_group;
    /* A consumer may commit a record that it is still retrying. */
    d->forecast = (struct source_forecast){.lacks_proof = kafka_destination_is_share_group(d),
                                           .delay_ms = KAFKA_COMMIT_INTERVAL_MS,
                                           .retry_ms = retry_ms,
                                           .sample_retry_ms = SOURCE_UNKNOWN_RETRY_MS};
    if (d->observe_ms > 0 && d->observe_ms < retry_ms)
        source_destination_report(d, FINDING_WARNING,
                                  "The retry topics of %s can take %" PRId64
                                  " seconds, which is longer than the observation period.",
                                  topic, (retry_ms + 999) / 1000);
}

static void report_topic(const struct inspection *in, struct source_destination *d,
                         const struct kafka_topic_facts *t) {
    if (t->offline_count > 0)
        source_destination_report(
            d, FINDING_WARNING, "The topic %s has %d offline partitions. Their records will wait.",
            t->name, t->offline_count);
    if (!t->settings.is_known)
        source_destination_report(
            d, FINDING_WARNING,
            "The settings of %s cannot be read, so its records are sent even if it is compacted.",
            t->name);
    else if (t->settings.is_compacted)
        source_destination_report(
            d, FINDING_COMPACTED,
            "The topic %s is compacted, so its records need --force: each replaces a newer value of its key, "
            "a tombstone deletes it, and a record without a key is refused.",
            t->name);
    const bool keeps_timestamps = kafka_option_is(in->config, "timestamp", "original");
    if (keeps_timestamps)
        source_destination_report(
            d, FINDING_WARNING,
            "The records keep their timestamps, so the retention of %s may delete them before they are consumed.",
            t->name);
    if (!d->is_return)
        source_destination_report(
            d, FINDING_NOTE,
            "The consumers of %s will see new offsets%s, after any newer records of the same key.",
            t->name, keeps_timestamps ? "" : " and timestamps");
    if (kafka_topic_use_of(in->config, t->name) == KAFKA_TOPIC_DEAD)
        source_destination_report(
            d, FINDING_WARNING, "The source collects %s, so the records become dead letters again.",
            t->name);
}

static void report_destination(const struct inspection *in, struct source_destination *d) {
    const struct kafka_topic_facts *t = kafka_survey_find(&in->survey, d->topic);
    if (t == NULL || (kafka_error_is_missing_topic(t->error) &&
                      t->error != RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED)) {
        source_destination_report(d, FINDING_MISSING,
                                  "The topic %.*s does not exist. Its records will be refused.",
                                  (int)d->topic.n, d->topic.p);
        return;
    }
    if (t->error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED || t->write == KAFKA_DENIED)
        source_destination_report(
            d, FINDING_MISSING,
            "The user lacks the Write permission for the topic %s. Its records will be refused.",
            t->name);
    else if (t->error)
        source_destination_report(d, FINDING_WARNING, "The topic %s is unavailable: %s.", t->name,
                                  rd_kafka_err2str(t->error));
    if (!t->error)
        report_topic(in, d, t);
    if (d->is_return)
        return;
    if (!t->error)
        report_readers(in, d, t->name);
    if (t->partition_count > 1)
        source_destination_check_partitions(d);
    report_second_failures(in, d, t->name);
}

static void add_topics(struct inspection *in, const struct source_destination *d) {
    struct kafka_topic_facts *t = kafka_survey_add(&in->survey, d->topic);
    if (t != NULL)
        t->tests_write = true;
    for (size_t i = 0; i < d->example_count; i++) {
        t = kafka_survey_add(&in->survey, d->examples[i].origin.read_from);
        if (t != NULL)
            t->tests_read = kafka_topic_use_of(in->config, t->name) == KAFKA_TOPIC_DEAD;
    }
}

bool kafka_inspect(struct kafka_client *client, struct source_destination *destinations,
                   size_t count) {
    struct inspection in = {.config = client->context->config,
                            .destinations = destinations,
                            .readers = mem_alloc((count + 1) * sizeof *in.readers),
                            .count = count,
                            .idle_groups.max = SIZE_MAX};
    for (size_t i = 0; i < count; i++) {
        in.readers[i].others.max = SIZE_MAX;
        add_topics(&in, &destinations[i]);
    }
    struct buf groups = {.max = SIZE_MAX};
    bool ok =
        count == 0 || (kafka_survey_run(&in.survey, client->context) &&
                       kafka_group_list_read(client, &groups, &in.idle_groups, &in.is_partial) &&
                       kafka_group_list_visit(client, buf_span(&groups), visit_group, &in));
    for (size_t i = 0; i < count; i++) {
        if (ok)
            report_destination(&in, &destinations[i]);
        buf_release(&in.readers[i].others);
    }
    buf_release(&groups);
    buf_release(&in.idle_groups);
    kafka_survey_release(&in.survey);
    free(in.readers);
    return ok;
}
