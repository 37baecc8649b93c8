#include "sources/pubsub/subscriptions.h"

#include "base/glob.h"
#include "base/json_member.h"

#include <stdlib.h>
#include <sys/param.h>

/* Pub/Sub's defaults and limits. */
enum {
    ATTEMPTS_DEFAULT = 5,
    ATTEMPTS_MAX = 100,
    DELAY_SECONDS_DEFAULT = 10,
    DELAY_SECONDS_MAX = 600,
    RETENTION_SECONDS_DEFAULT = 7 * 86400,
    RETENTION_SECONDS_MAX = 31 * 86400,
};

struct discovery {
    struct pubsub_client *client;
    struct remote_subscriptions *list;
    const char *pattern;
    bool is_live, has_match;
};

static int64_t read_count(const struct json *object, const char *name, int64_t fallback,
                          int64_t max) {
    const struct json *v = json_get(object, name);
    return json_is(v, JSON_INTEGER) && json_integer(v) > 0 ? MIN(json_integer(v), max) : fallback;
}

/* A duration such as "1.5s". */
static int64_t read_duration_ms(const struct json *object, const char *name,
                                double fallback_seconds, double max_seconds) {
    const struct span text = member_text(object, name);
    const double seconds = text.n > 0 ? strtod((const char *)text.p, NULL) : fallback_seconds;
    return seconds > 0 ? (int64_t)(MIN(seconds, max_seconds) * 1000) : 0;
}

static int64_t read_backoff_ms(const struct json *policy, const char *name,
                               double fallback_seconds) {
    return read_duration_ms(policy, name, fallback_seconds, DELAY_SECONDS_MAX);
}

/* A message stays for as long as the subscription or its topic retains it. */
static int64_t read_retention_ms(const struct json *resource) {
    const int64_t own = read_duration_ms(resource, "messageRetentionDuration",
                                         RETENTION_SECONDS_DEFAULT, RETENTION_SECONDS_MAX),
                  of_topic = read_duration_ms(resource, "topicMessageRetentionDuration", 0,
                                              RETENTION_SECONDS_MAX);
    return MAX(own, of_topic);
}

/* Each attempt can last until the ack deadline. The backoff is exponential; its factor is assumed to be 2. */
static int64_t read_retry_ms(const struct json *resource) {
    const struct json *policy = json_get(resource, "retryPolicy");
    const int64_t attempts = read_count(json_get(resource, "deadLetterPolicy"),
                                        "maxDeliveryAttempts", ATTEMPTS_DEFAULT, ATTEMPTS_MAX),
                  backoff_max = read_backoff_ms(policy, "maximumBackoff", DELAY_SECONDS_MAX);
    int64_t total = attempts * 1000 *
                    read_count(resource, "ackDeadlineSeconds", DELAY_SECONDS_DEFAULT,
                               DELAY_SECONDS_MAX),
            backoff = read_backoff_ms(policy, "minimumBackoff", DELAY_SECONDS_DEFAULT);
    for (int64_t i = 1; json_is(policy, JSON_OBJECT) && i < attempts; i++) {
        total += backoff;
        backoff = MIN(MAX(2 * backoff, 1000), backoff_max);
    }
    return total;
}

struct remote_subscription pubsub_subscription_read(const char *project,
                                                    const struct json *resource) {
    const struct json *policy = json_get(resource, "deadLetterPolicy");
    const struct span filter = member_text(resource, "filter");
    struct remote_subscription s = {
        .name = pubsub_name_read(project, PUBSUB_SUBSCRIPTIONS, member_text(resource, "name")),
        .topic = pubsub_name_read(project, PUBSUB_TOPICS, member_text(resource, "topic")),
        .dead_letter_topic =
            pubsub_name_read(project, PUBSUB_TOPICS, member_text(policy, "deadLetterTopic")),
        .retention_ms = read_retention_ms(resource),
        .is_detached = member_is_true(resource, "detached"),
        .is_ordered = member_is_true(resource, "enableMessageOrdering")};
    s.cannot_be_pulled = member_text(json_get(resource, "pushConfig"), "pushEndpoint").n > 0 ||
                         json_count(json_get(resource, "bigqueryConfig")) > 0 ||
                         json_count(json_get(resource, "cloudStorageConfig")) > 0 || s.is_detached;
    if (s.dead_letter_topic.text[0] != '\0')
        s.retry_ms = read_retry_ms(resource);
    if (filter.n > 0 && filter.n < sizeof s.filter)
        memcpy(s.filter, filter.p, filter.n);
    return s;
}

bool pubsub_subscription_accepts(const struct remote_subscription *s,
                                 const struct json *attributes) {
    struct predicate_error error;
    struct predicate *p =
        s->filter[0] != '\0' ? attribute_filter_parse(span_str(s->filter), &error) : NULL;
    bool is_accepted =
        p == NULL || predicate_matches(p, &(struct predicate_input){.headers = attributes});
    predicate_free(p);
    return is_accepted;
}

static bool finish_get(const char *project, struct rest_request *r, struct remote_subscription *s) {
    if (!pubsub_request_finish(r) && !pubsub_request_is_rejected(r))
        return false;
    const struct resource_name name = s->name;
    *s = pubsub_subscription_read(project, r->reply);
    s->is_hidden = r->status == 403;
    if (r->status == 200 || s->is_hidden)
        s->name = name;
    return true;
}

bool pubsub_subscriptions_get(struct pubsub_client *c, struct remote_subscription *const *items,
                              size_t count) {
    struct rest_request *requests[PUBSUB_CONCURRENT_REQUESTS];
    bool ok = true;
    for (size_t start = 0; ok && start < count; start += PUBSUB_CONCURRENT_REQUESTS) {
        const size_t n = MIN(count - start, PUBSUB_CONCURRENT_REQUESTS);
        for (size_t i = 0; i < n; i++) {
            requests[i] = pubsub_request_new(c, "GetSubscription");
            pubsub_request_start(c, requests[i], PUBSUB_SUBSCRIPTIONS, &items[start + i]->name, "");
        }
        for (size_t i = 0; i < n; i++) {
            ok = ok && finish_get(c->project, requests[i], items[start + i]);
            rest_request_free(requests[i]);
        }
    }
    return ok;
}

bool pubsub_subscription_get(struct pubsub_client *c, const struct resource_name *name,
                             struct remote_subscription *ret) {
    *ret = (struct remote_subscription){.name = *name};
    return pubsub_subscriptions_get(c, &ret, 1);
}

size_t pubsub_subscriptions_index(const struct remote_subscriptions *list,
                                  const struct resource_name *name) {
    size_t i = 0;
    while (i < list->count && !pubsub_name_equal(&list->items[i].name, name))
        i++;
    return i;
}

static bool add(struct discovery *d, struct remote_subscription *s) {
    if (s->name.text[0] == '\0')
        return true;
    d->has_match = true;
    if (pubsub_subscriptions_index(d->list, &s->name) < d->list->count)
        return true;
    if (d->list->count == PUBSUB_SUBSCRIPTIONS_MAX)
        return source_fail(d->client->rest.context,
                           "more than %d subscriptions match; use several sources",
                           PUBSUB_SUBSCRIPTIONS_MAX);
    s->is_live = d->is_live;
    d->list->items[d->list->count++] = *s;
    return true;
}

static bool add_if_matching(void *ctx, const struct json *resource) {
    struct discovery *d = ctx;
    struct remote_subscription s = pubsub_subscription_read(d->client->project, resource);
    return !glob_match(span_str(d->pattern), span_str(s.name.text)) ||
           glob_match(span_str(PUBSUB_COPY_PREFIX "*"), span_str(s.name.text)) || add(d, &s);
}

static bool add_pattern(struct discovery *d) {
    if (strchr(d->pattern, '*') != NULL) {
        long rejection;
        return pubsub_client_list(d->client, NULL, add_if_matching, d, &rejection) &&
               rejection == 0;
    }
    /* This needs no permission to list subscriptions. */
    const struct resource_name name =
        pubsub_name_read(d->client->project, PUBSUB_SUBSCRIPTIONS, span_str(d->pattern));
    struct remote_subscription s;
    return name.text[0] == '\0' || (pubsub_subscription_get(d->client, &name, &s) && add(d, &s));
}

static bool add_patterns(struct discovery *d, struct source_names patterns, bool is_live) {
    d->is_live = is_live;
    for (size_t i = 0; i < patterns.count; i++) {
        d->pattern = patterns.items[i];
        d->has_match = false;
        if (!add_pattern(d))
            return false;
        if (!d->has_match)
            d->list->unmatched = d->pattern;
    }
    return true;
}

bool pubsub_subscriptions_discover(struct pubsub_client *c, struct remote_subscriptions *list) {
    const struct source_config *config = c->rest.context->config;
    struct discovery d = {.client = c, .list = list};
    list->count = 0;
    list->unmatched = NULL;
    /* A subscription that matches both kinds holds dead letters. */
    return add_patterns(&d, config->dead, false) && add_patterns(&d, config->live, true);
}
