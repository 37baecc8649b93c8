#include "sources/pubsub/subscriptions.h"

#include "base/glob.h"
#include "sources/members.h"

struct discovery {
    struct pubsub_client *client;
    struct remote_subscriptions *list;
    const char *pattern;
    bool is_live, has_match;
};

struct remote_subscription pubsub_subscription_read(const char *project,
                                                    const struct json *resource) {
    const struct json *detached = json_get(resource, "detached"),
                      *policy = json_get(resource, "deadLetterPolicy");
    return (struct remote_subscription){
        .name = pubsub_name_read(project, PUBSUB_SUBSCRIPTIONS, member_text(resource, "name")),
        .topic = pubsub_name_read(project, PUBSUB_TOPICS, member_text(resource, "topic")),
        .dead_letter_topic =
            pubsub_name_read(project, PUBSUB_TOPICS, member_text(policy, "deadLetterTopic")),
        .cannot_be_pulled = member_text(json_get(resource, "pushConfig"), "pushEndpoint").n > 0 ||
                            json_count(json_get(resource, "bigqueryConfig")) > 0 ||
                            json_count(json_get(resource, "cloudStorageConfig")) > 0 ||
                            (json_is(detached, JSON_BOOL) && json_bool(detached))};
}

bool pubsub_subscription_get(struct pubsub_client *c, const struct resource_name *name,
                             struct remote_subscription *ret) {
    struct rest_request *r = pubsub_request_new(c, "GetSubscription");
    pubsub_request_start(c, r, PUBSUB_SUBSCRIPTIONS, name, "");
    bool ok = pubsub_request_finish(r) || pubsub_request_is_rejected(r);
    if (ok) {
        *ret = pubsub_subscription_read(c->project, r->reply);
        ret->is_hidden = r->status == 403;
        if (r->status == 200 || ret->is_hidden)
            ret->name = *name;
    }
    rest_request_free(r);
    return ok;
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
    return !glob_match(span_str(d->pattern), span_str(s.name.text)) || add(d, &s);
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
