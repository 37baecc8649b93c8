#include "sources/pulsar/inspect.h"

#include "base/mem.h"
#include "sources/pulsar/record.h"
#include "sources/pulsar/topic_limits.h"
#include "sources/pulsar/writer.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { GROUP = 8, NAMED_MAX = 5 };

struct check {
    struct source_destination *destination;
    char topic[PULSAR_NAME_SIZE], subscription[PULSAR_NAME_SIZE];
    bool needs_subscribers;
    struct rest_request *stats;
};

/* A listing can be refused, and lacks a partitioned topic that has never been used. */
static bool find_topic(struct pulsar_client *c, const char *topic, bool trusts_listing,
                       enum pulsar_presence *ret) {
    bool is_listed = pulsar_find_listed(c, topic, ret);
    if (is_listed && (*ret != PULSAR_ABSENT || trusts_listing))
        return true;
    uint32_t partitions;
    if ((is_listed || c->error >= 0) && pulsar_partition_count(c, topic, &partitions))
        *ret = partitions > 0 ? PULSAR_PARTITIONED : PULSAR_PRESENT;
    return *ret != PULSAR_ABSENT || c->error >= 0;
}

/* The default name of a dead-letter topic begins with that of its topic; any other name is fixed. */
static void check_way_back(const struct source_config *config, const struct check *k) {
    struct source_destination *d = k->destination;
    for (const struct source_record *e = d->examples; e < d->examples + d->example_count; e++) {
        struct span name = e->origin.read_from;
        const size_t n = e->origin.topic.n;
        char renamed[3 * PULSAR_NAME_SIZE];
        if (!pulsar_is_retry_topic(d->topic) && !span_equal_str(e->origin.topic, k->topic) &&
            pulsar_subscription_of(name, e->origin.topic).n > 0) {
            snprintf(renamed, sizeof renamed, "%s%.*s", k->topic, (int)(name.n - n),
                     (const char *)name.p + n);
            name = span_str(renamed);
        }
        if (name.n == 0 || pulsar_topic_matches(config, config->dead, name))
            continue;
        source_destination_report(d, FINDING_NO_WAY_BACK,
                                  "A second failure in %s would go to %.*s, which the source does "
                                  "not collect.",
                                  k->topic, (int)name.n, (const char *)name.p);
        return;
    }
}

static void check_observation(const struct check *k) {
    struct source_destination *d = k->destination;
    int64_t retry_ms = 0;
    for (size_t i = 0; i < d->example_count; i++)
        retry_ms = MAX(retry_ms, pulsar_retry_ms(&d->examples[i]));
    d->forecast.retry_ms = retry_ms;
    if (d->observe_ms > 0 && d->observe_ms < retry_ms)
        source_destination_report(d, FINDING_WARNING,
                                  "The observation period is shorter than the %d seconds for which "
                                  "the consumer of %s delays its retries.",
                                  (int)(retry_ms / 1000), k->topic);
}

static bool check_retry_topic(struct pulsar_client *c, const struct check *k) {
    char retry[PULSAR_NAME_SIZE], full[PULSAR_NAME_SIZE];
    enum pulsar_presence presence;
    if (k->subscription[0] == '\0' ||
        snprintf(retry, sizeof retry, "%s-%s-RETRY", k->topic, k->subscription) >=
            (int)sizeof retry ||
        !pulsar_full_name(c->context->config, span_str(retry), full))
        return true;
    if (!find_topic(c, full, true, &presence))
        return false;
    if (presence != PULSAR_ABSENT)
        source_destination_report(k->destination, FINDING_NOTE,
                                  "A redrive to %s reaches only the subscription that failed.",
                                  full);
    return true;
}

static bool start_check(struct pulsar_writer *w, struct check *k) {
    const struct source_config *config = w->client.context->config;
    struct source_destination *d = k->destination;
    enum pulsar_presence presence;
    if (!pulsar_full_name(config, d->topic, k->topic) ||
        !(d->is_return || pulsar_topic_matches(config, config->allow, span_str(k->topic)))) {
        source_destination_report(d, FINDING_MISSING,
                                  "Cannot send: the source does not allow %.*s or its namespace.",
                                  (int)d->topic.n, (const char *)d->topic.p);
        return true;
    }
    if (!find_topic(&w->client, k->topic, false, &presence))
        return false;
    if (presence == PULSAR_ABSENT)
        source_destination_report(d, FINDING_MISSING, "Cannot send: %s.", w->client.context->error);
    if (presence == PULSAR_ABSENT || d->is_return)
        return true;
    if (d->consumer.n > 0)
        snprintf(k->subscription, sizeof k->subscription, "%.*s", (int)d->consumer.n,
                 (const char *)d->consumer.p);
    k->needs_subscribers = true;
    source_destination_report(
        d, FINDING_NOTE,
        "The consumers of %s will see new message ids, publish times and producer names, "
        "after any newer messages of the same key.",
        k->topic);
    if (presence == PULSAR_PARTITIONED)
        source_destination_check_partitions(d);
    if (w->admin.url != NULL) {
        char partition[PULSAR_NAME_SIZE + 32];
        snprintf(partition, sizeof partition, "%s%s", k->topic,
                 presence == PULSAR_PARTITIONED ? "-partition-0" : "");
        k->stats = pulsar_admin_start(&w->admin, partition, "stats");
    }
    if (config->dead.count > 0)
        check_way_back(config, k);
    check_observation(k);
    return pulsar_is_retry_topic(d->topic) || check_retry_topic(&w->client, k);
}

static void report_subscriptions(const struct check *k, const struct json *subscriptions) {
    struct source_destination *d = k->destination;
    const struct json *own = json_get(subscriptions, k->subscription);
    struct buf others = {.max = SIZE_MAX};
    size_t count = 0;
    for (size_t i = 0; i < json_count(subscriptions); i++) {
        const struct span name = json_name_at(subscriptions, i);
        if (!span_equal_str(name, PULSAR_COMPACTION_SUBSCRIPTION) &&
            !span_equal_str(name, k->subscription) && count++ < NAMED_MAX) {
            buf_add_str(&others, count > 1 ? ", " : "");
            source_text_add(name, 100, &others);
        }
    }
    if (count > (k->subscription[0] == '\0'))
        source_destination_report(d, FINDING_WARNING,
                                  "Every subscription of %s receives the messages again, including "
                                  "%.*s%s.",
                                  k->topic, (int)others.n, (const char *)others.p,
                                  count > NAMED_MAX ? " and more" : "");
    buf_release(&others);
    if (own == NULL && (k->subscription[0] != '\0' || count == 0))
        source_destination_report(d, FINDING_BLIND,
                                  "%s has no subscription%s%s, so the consumer would not get the "
                                  "messages.",
                                  k->topic, k->subscription[0] != '\0' ? " " : "", k->subscription);
    else if (own != NULL && json_count(json_get(own, "consumers")) == 0)
        source_destination_report(d, FINDING_WARNING, "The subscription %s of %s has no consumer.",
                                  k->subscription, k->topic);
}

static void report_limits(struct pulsar_admin *admin, const struct check *k) {
    struct source_destination *d = k->destination;
    struct destination_limits limits = DESTINATION_UNLIMITED;
    bool knows_ttl;
    (void)pulsar_limits_read(admin, k->topic, &limits, &knows_ttl);
    if (limits.is_compacted)
        source_destination_report(
            d, FINDING_COMPACTED,
            "%s is compacted, so its messages need --force: each replaces the newer ones "
            "of its key.",
            k->topic);
    if (limits.bytes_max >= 0)
        source_destination_report(d, FINDING_NOTE,
                                  "%s has a backlog quota of %" PRId64
                                  " bytes, so letters are sent only while its slowest "
                                  "subscription uses less than three quarters of it.",
                                  k->topic, limits.bytes_max);
    if (limits.ttl_ms >= 0)
        source_destination_report(d, FINDING_NOTE,
                                  "Messages can expire in %s after %" PRId64
                                  " seconds, so letters are sent only as fast "
                                  "as its consumers take them.",
                                  k->topic, limits.ttl_ms / 1000);
    if (!knows_ttl)
        source_destination_report(
            d, FINDING_NOTE,
            "The message TTL of %s is unknown, so it does not limit the sending. Reading it needs "
            "the role of a tenant administrator.",
            k->topic);
}

static void finish_check(struct pulsar_admin *admin, const struct check *k) {
    const struct json *subscriptions =
        json_get(k->stats != NULL ? pulsar_admin_wait(k->stats) : NULL, "subscriptions");
    if (json_is(subscriptions, JSON_OBJECT)) {
        report_subscriptions(k, subscriptions);
        report_limits(admin, k);
    } else if (k->needs_subscribers && !pulsar_is_retry_topic(k->destination->topic)) {
        source_destination_report(k->destination, FINDING_WARNING,
                                  "Every subscription of %s receives the messages again. They "
                                  "and the topic's limits cannot be read: %s.",
                                  k->topic,
                                  k->stats ? k->stats->error : "the option admin-url is not set");
    }
}

bool pulsar_inspect(void *writer, struct source_destination *destinations, size_t count) {
    struct pulsar_writer *w = writer;
    struct check *checks = mem_alloc(GROUP * sizeof *checks);
    bool ok = pulsar_writer_refresh(w);
    for (size_t done = 0; ok && done < count; done += GROUP) {
        const size_t n = MIN(count - done, GROUP);
        for (size_t i = 0; i < n; i++) {
            checks[i] = (struct check){.destination = &destinations[done + i]};
            ok = ok && start_check(w, &checks[i]);
        }
        for (size_t i = 0; i < n; i++) {
            if (ok)
                finish_check(&w->admin, &checks[i]);
            rest_request_free(checks[i].stats);
        }
    }
    free(checks);
    return ok;
}
