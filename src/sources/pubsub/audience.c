#include "sources/pubsub/audience.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "sources/pubsub/message.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

enum { MEMBERS_MAX = 100 }; /* each takes a request */

/* The listing has only one page, so the addressee is looked up by its name. */
static bool find_addressees(struct pubsub_client *c, struct audience *audiences, size_t count) {
    struct remote_subscription *named[PUBSUB_CONCURRENT_REQUESTS] = {0};
    size_t n = 0;
    for (struct audience *a = audiences; a < audiences + count; a++) {
        a->members = mem_alloc(sizeof *a->members);
        a->members->name = pubsub_name_read(c->project, PUBSUB_SUBSCRIPTIONS,
                                            a->is_return ? a->destination : a->consumer);
        if (a->members->name.text[0] != '\0')
            named[n++] = a->members;
    }
    if (!pubsub_subscriptions_get(c, named, n))
        return false;
    for (struct audience *a = audiences; a < audiences + count; a++) {
        a->topic = a->is_return ? a->members->topic
                                : pubsub_name_read(c->project, PUBSUB_TOPICS, a->destination);
        a->has_addressee =
            a->topic.text[0] != '\0' && pubsub_name_equal(&a->members->topic, &a->topic);
        a->count = a->has_addressee;
        if (a->topic.text[0] == '\0')
            a->rejection = a->is_return && a->members->is_hidden ? 403 : 404;
    }
    return true;
}

static bool read_listing(const char *project, struct rest_request *r, struct audience *a) {
    if (!pubsub_request_finish(r) && !pubsub_request_is_rejected(r))
        return false;
    a->rejection = r->status != 200 ? r->status : 0;
    const struct json *names = member_array(r->reply, PUBSUB_SUBSCRIPTIONS);
    const struct remote_subscription first = *a->members;
    free(a->members);
    a->members = mem_alloc(MIN(json_count(names) + 1, MEMBERS_MAX) * sizeof *a->members);
    *a->members = first;
    for (size_t i = 0; i < json_count(names); i++) {
        const struct json *item = json_at(names, i);
        const struct resource_name name =
            pubsub_name_read(project, PUBSUB_SUBSCRIPTIONS,
                             json_is(item, JSON_STRING) ? json_string(item) : (struct span){0});
        if (name.text[0] == '\0' || (a->has_addressee && pubsub_name_equal(&name, &first.name)))
            continue;
        if (a->count < MEMBERS_MAX)
            a->members[a->count++] = (struct remote_subscription){.name = name};
        else
            a->omitted++;
    }
    return true;
}

static bool list_members(struct pubsub_client *c, struct audience *audiences, size_t count) {
    struct rest_request *requests[PUBSUB_CONCURRENT_REQUESTS] = {0};
    bool ok = true;
    for (size_t i = 0; i < count; i++) {
        if (audiences[i].rejection != 0)
            continue;
        requests[i] = pubsub_request_new(c, "ListTopicSubscriptions");
        pubsub_request_start(c, requests[i], PUBSUB_TOPICS, &audiences[i].topic,
                             "/" PUBSUB_SUBSCRIPTIONS "?pageSize=1000");
    }
    for (size_t i = 0; i < count; i++) {
        ok = ok && (requests[i] == NULL || read_listing(c->project, requests[i], &audiences[i]));
        rest_request_free(requests[i]);
    }
    return ok;
}

bool pubsub_audiences_load(struct pubsub_client *c, struct audience *audiences, size_t count) {
    assert(count <= PUBSUB_CONCURRENT_REQUESTS);
    if (!find_addressees(c, audiences, count) || !list_members(c, audiences, count))
        return false;
    struct remote_subscription *others[PUBSUB_CONCURRENT_REQUESTS * MEMBERS_MAX];
    size_t n = 0;
    for (struct audience *a = audiences; a < audiences + count; a++)
        for (size_t i = a->has_addressee; i < a->count; i++)
            others[n++] = &a->members[i];
    return pubsub_subscriptions_get(c, others, n);
}

void pubsub_audience_release(struct audience *a) {
    free(a->members);
}

int64_t pubsub_audience_retry_ms(const struct audience *a) {
    int64_t retry_ms = 0;
    for (size_t i = 0; i < pubsub_audience_consumers(a); i++)
        retry_ms = MAX(retry_ms, a->members[i].retry_ms);
    return retry_ms;
}

size_t pubsub_examples_accepted(const struct source_destination *d,
                                const struct remote_subscription *member) {
    if (member->name.text[0] == '\0' || member->is_detached)
        return 0;
    size_t accepted = d->example_count == 0;
    for (size_t i = 0; i < d->example_count; i++) {
        struct json *attributes =
            pubsub_delivery_attributes(&(struct source_delivery){.record = d->examples[i],
                                                                 .topic = d->topic,
                                                                 .mark = span_str("1"),
                                                                 .is_return = d->is_return});
        accepted += pubsub_subscription_accepts(member, attributes);
        json_free(attributes);
    }
    return accepted;
}
