#include "sources/pulsar/topic_limits.h"

#include "base/json_member.h"
#include "sources/pulsar/writer.h"

#include <stdio.h>
#include <sys/param.h>

/* False if the request may succeed later. Frees it. */
static bool finish(struct rest_request *r) {
    const bool ok =
        r->status == 200 || pulsar_admin_is_refusal(r) || r->code == CURLE_WRITE_ERROR ||
        source_fail(r->client->context, "the limits of the topic cannot be read: %s", r->error);
    rest_request_free(r);
    return ok;
}

/* The figures of a partitioned topic are sums. *ret is NULL or belongs to the request. */
static struct rest_request *read_statistics(struct pulsar_admin *a, const char *topic,
                                            const struct json **ret) {
    struct rest_request *r = pulsar_admin_start(a, topic, "stats");
    *ret = pulsar_admin_wait(r);
    if (r->status == 404) {
        rest_request_free(r);
        r = pulsar_admin_start(a, topic, "partitioned-stats?perPartition=false");
        *ret = pulsar_admin_wait(r);
    }
    return r;
}

/* A broker without topic policies answers only for the namespace. *ret_seconds is 0 without a TTL, and -1 if it is unknown. */
static bool read_ttl(struct pulsar_admin *a, const char *topic, int64_t *ret_seconds) {
    struct span base = span_str(topic);
    (void)pulsar_remove_partition(&base);
    char name[PULSAR_NAME_SIZE];
    snprintf(name, sizeof name, "%.*s", (int)base.n, (const char *)base.p);
    struct rest_request *r = pulsar_admin_start(a, name, "messageTTL?applied=true");
    (void)pulsar_admin_wait(r);
    if (pulsar_admin_is_refusal(r)) {
        rest_request_free(r);
        r = pulsar_admin_start_for_namespace(a, name, "messageTTL");
        (void)pulsar_admin_wait(r);
    }
    *ret_seconds = r->status != 200                  ? -1
                   : json_is(r->reply, JSON_INTEGER) ? MAX(json_integer(r->reply), 0)
                                                     : 0;
    return finish(r);
}

bool pulsar_limits_read(struct pulsar_admin *a, const char *topic,
                        struct destination_limits *limits, bool *ret_knows_ttl) {
    const struct json *stats;
    struct rest_request *r = read_statistics(a, topic, &stats);
    int64_t ttl_s = -1;
    const bool ok = stats == NULL || read_ttl(a, topic, &ttl_s);
    if (ok && stats != NULL) {
        const int64_t bytes = member_integer(stats, "backlogQuotaLimitSize", 0),
                      age_s = member_integer(stats, "backlogQuotaLimitTime", 0);
        const int64_t seconds = ttl_s > 0 && age_s > 0 ? MIN(ttl_s, age_s) : MAX(ttl_s, age_s);
        limits->bytes_max = bytes > 0 ? bytes : -1;
        limits->ttl_ms = seconds > 0 ? MIN(seconds, INT32_MAX) * 1000 : -1;
        limits->is_compacted =
            json_get(json_get(stats, "subscriptions"), PULSAR_COMPACTION_SUBSCRIPTION) != NULL;
    }
    if (ret_knows_ttl != NULL)
        *ret_knows_ttl = ttl_s >= 0;
    return finish(r) && ok;
}

bool pulsar_read_limits(void *writer, const struct source_delivery *first,
                        struct destination_limits *limits) {
    struct pulsar_writer *w = writer;
    const struct source_config *config = w->client.context->config;
    char topic[PULSAR_NAME_SIZE];
    if (w->admin.url == NULL || !pulsar_full_name(config, first->topic, topic) ||
        !(first->is_return || pulsar_topic_matches(config, config->allow, span_str(topic))))
        return true;
    return pulsar_limits_read(&w->admin, topic, limits, NULL);
}

/* Of the letter's own subscription, or else of the slowest one that has a consumer. A delayed message is not ahead of a letter. */
static void read_backlog(const struct json *subscriptions, struct span consumer,
                         struct destination_load *load) {
    char name[PULSAR_NAME_SIZE];
    snprintf(name, sizeof name, "%.*s", (int)consumer.n,
             consumer.n > 0 ? (const char *)consumer.p : "");
    const struct json *own = json_get(subscriptions, name);
    load->messages = 0;
    load->lacks_consumer = true;
    for (size_t i = 0; json_is(subscriptions, JSON_OBJECT) && i < json_count(subscriptions); i++) {
        const struct json *s = json_member_at(subscriptions, i);
        const bool has_consumer = json_count(member_array(s, "consumers")) > 0;
        if (own != NULL ? s != own : !has_consumer || !member_is_true(s, "isDurable"))
            continue;
        load->messages =
            MAX(load->messages, MIN(member_integer(s, "msgBacklogNoDelayed", 0), INT32_MAX));
        load->lacks_consumer &= !has_consumer;
    }
}

bool pulsar_read_load(void *writer, const struct source_delivery *first,
                      struct destination_load *load) {
    struct pulsar_writer *w = writer;
    char topic[PULSAR_NAME_SIZE];
    load->messages = -1;
    if (!pulsar_full_name(w->client.context->config, first->topic, topic))
        return true;
    const struct json *stats;
    struct rest_request *r = read_statistics(&w->admin, topic, &stats);
    if (stats != NULL) {
        read_backlog(json_get(stats, "subscriptions"), first->record.origin.consumer, load);
        /* The quota counts the backlog of the slowest subscription, even if the letter's own has none. */
        const int64_t bytes = MAX(MIN(member_integer(stats, "backlogSize", 0), INT64_MAX / 4), 0),
                      quota = member_integer(stats, "backlogQuotaLimitSize", 0);
        if (quota > 0 && bytes > (first->is_return ? 0 : quota / 2))
            load->messages = MAX(load->messages, 1);
        load->message_bytes = load->messages > 0 ? bytes / load->messages : 0;
        load->total_bytes = bytes;
        load->includes_delivered = true;
    }
    return finish(r);
}
