#include "sources/pubsub/probe.h"

#include "base/json_member.h"
#include "base/mem.h"
#include "sources/pubsub/copy.h"
#include "sources/pubsub/evidence.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
    STORED_BYTES_MAX = 10 * 1024 * 1024, /* the largest message with its metadata */
    DEAD_LETTER_TOPICS_MAX = 20,         /* each takes a request */
};

struct survey {
    struct pubsub_client client;
    struct source_report *report;
    struct remote_subscriptions matched;
    bool is_fed[PUBSUB_SUBSCRIPTIONS_MAX]; /* a dead-letter policy names its topic */
    struct resource_name uncollected[DEAD_LETTER_TOPICS_MAX];
    size_t uncollected_count;
    struct buf requirements; /* struct requirement */
};

/* -- permissions ----------------------------------------------------------------------------- */

struct permission {
    const char *collection, *name, *role, *purpose;
};

static const struct permission consume = {PUBSUB_SUBSCRIPTIONS, "pubsub.subscriptions.consume",
                                          "pubsub.subscriber", "collect from"},
                               publish = {PUBSUB_TOPICS, "pubsub.topics.publish",
                                          "pubsub.publisher", "redrive to"},
                               attach = {PUBSUB_TOPICS, "pubsub.topics.attachSubscription",
                                         "pubsub.subscriber", "copy from"};

struct requirement {
    const struct permission *permission;
    struct resource_name resource;
};

static void require(struct survey *s, const struct permission *permission,
                    const struct resource_name *resource) {
    const struct requirement *known = (const void *)s->requirements.p,
                             added = {permission, *resource};
    for (size_t i = 0; i < s->requirements.n / sizeof added; i++)
        if (known[i].permission == permission && pubsub_name_equal(&known[i].resource, resource))
            return;
    if (resource->text[0] != '\0')
        buf_add(&s->requirements, &added, sizeof added);
}

/* False if the server does not answer such questions, as emulators do not. */
static bool review_permission(const struct survey *s, const struct requirement *q,
                              struct rest_request *r) {
    const struct permission *p = q->permission;
    if (!pubsub_request_finish(r) && !(r->status == 404 && pubsub_request_is_rejected(r)))
        return false;
    if (r->status == 404)
        source_report_note(s->report, true, "Nixie cannot %s %s, because it does not exist.",
                           p->purpose, q->resource.text);
    else if (json_count(member_array(r->reply, "permissions")) == 0)
        source_report_note(s->report, true,
                           "Nixie cannot %s %s without the permission %s. Grant the role %s.",
                           p->purpose, q->resource.text, p->name, p->role);
    return true;
}

static void test_permissions(struct survey *s) {
    const struct requirement *all = (const void *)s->requirements.p;
    const size_t count = s->requirements.n / sizeof *all;
    struct rest_request *requests[PUBSUB_CONCURRENT_REQUESTS];
    bool ok = true;
    for (size_t start = 0; ok && start < count; start += PUBSUB_CONCURRENT_REQUESTS) {
        const size_t n = MIN(count - start, PUBSUB_CONCURRENT_REQUESTS);
        for (size_t i = 0; i < n; i++) {
            const struct requirement *q = &all[start + i];
            requests[i] = pubsub_request_new(&s->client, "TestIamPermissions");
            buf_printf(&requests[i]->body, "{\"permissions\":[\"%s\"]}", q->permission->name);
            pubsub_request_start(&s->client, requests[i], q->permission->collection, &q->resource,
                                 ":testIamPermissions");
        }
        for (size_t i = 0; i < n; i++) {
            ok = ok && review_permission(s, &all[start + i], requests[i]);
            rest_request_free(requests[i]);
        }
    }
    if (!ok)
        source_report_note(s->report, false, "The permissions could not be tested: %s",
                           s->client.rest.context->error);
}

static void review_access(struct survey *s) {
    const struct source_context *context = s->client.rest.context;
    const struct source_names allow = context->config->allow;
    for (size_t i = 0; i < s->matched.count; i++) {
        require(s, &consume, &s->matched.items[i].name);
        if (context->config->copies)
            require(s, &attach, &s->matched.items[i].topic);
    }
    for (size_t i = 0; i < allow.count; i++) {
        const struct resource_name topic =
            pubsub_name_read(s->client.project, PUBSUB_TOPICS, span_str(allow.items[i]));
        require(s, &publish, &topic);
    }
    test_permissions(s);
    if (allow.count > 0 && s->matched.count > 0 &&
        !pubsub_evidence_test(&s->client, &s->matched.items[0].name))
        source_report_note(s->report, s->client.monitoring_endpoint[0] != '\0',
                           "A redrive will stop after its sample, because %s.", context->error);
}

/* -- subscriptions and their policies -------------------------------------------------------- */

static void note_uncollected(struct survey *s, const struct resource_name *topic) {
    for (size_t i = 0; i < s->uncollected_count; i++)
        if (pubsub_name_equal(&s->uncollected[i], topic))
            return;
    if (s->uncollected_count < DEAD_LETTER_TOPICS_MAX)
        s->uncollected[s->uncollected_count++] = *topic;
}

static bool review_policy(void *ctx, const struct json *resource) {
    struct survey *s = ctx;
    const struct source_names allow = s->client.rest.context->config->allow;
    const struct remote_subscription feeder = pubsub_subscription_read(s->client.project, resource);
    if (feeder.dead_letter_topic.text[0] == '\0')
        return true;
    bool is_collected = false;
    for (size_t i = 0; i < s->matched.count; i++)
        if (!s->matched.items[i].is_live &&
            pubsub_name_equal(&s->matched.items[i].topic, &feeder.dead_letter_topic))
            is_collected = s->is_fed[i] = true;
    if (!is_collected)
        note_uncollected(s, &feeder.dead_letter_topic);
    else if (source_names_match(allow, span_str(feeder.topic.text)))
        require(s, &publish, &feeder.topic);
    else if (allow.count > 0 && feeder.topic.text[0] != '\0')
        source_report_note(
            s->report, true,
            "The dead letters of %s cannot be redriven, because `allow` does not match its topic %s.",
            feeder.name.text, feeder.topic.text);
    return true;
}

static bool count_item(void *count, const struct json *item) {
    (void)item;
    ++*(size_t *)count;
    return true;
}

static bool review_uncollected(struct survey *s, const struct resource_name *topic) {
    size_t count = 0;
    long rejection;
    if (!pubsub_client_list(&s->client, topic, count_item, &count, &rejection))
        return false;
    if (rejection == 404)
        source_report_note(s->report, true, "The dead-letter topic %s does not exist.",
                           topic->text);
    else if (rejection == 0 && count == 0)
        source_report_note(
            s->report, true,
            "The dead-letter topic %s has no subscription, so Pub/Sub discards its messages.",
            topic->text);
    else
        source_report_note(s->report, false,
                           "This source does not collect the dead-letter topic %s.", topic->text);
    return true;
}

static void review_subscription(const struct survey *s, const struct remote_subscription *m,
                                bool is_unfed) {
    const struct source_config *config = s->client.rest.context->config;
    source_report_topic(s->report, span_str(m->name.text), m->is_live, -1);
    for (const struct remote_subscription *other = s->matched.items; other < m; other++)
        if (!m->is_live && m->topic.text[0] != '\0' && pubsub_name_equal(&m->topic, &other->topic))
            source_report_note(
                s->report, true,
                "%s and %s both subscribe to %s, so its dead letters may be collected twice.",
                other->name.text, m->name.text, m->topic.text);
    if (m->is_hidden)
        source_report_note(
            s->report, true,
            "The credentials may not view %s, so it is not known to exist. Grant the role pubsub.viewer.",
            m->name.text);
    else if (config->copies ? m->is_detached : m->cannot_be_pulled)
        source_report_note(s->report, true,
                           "%s cannot be pulled, because it pushes, exports or is detached.",
                           m->name.text);
    else if (!m->is_live && (m->dead_letter_topic.text[0] != '\0' || is_unfed))
        source_report_note(
            s->report, true,
            "%s may be a work subscription, because %s. All its messages would become dead letters.",
            m->name.text,
            m->dead_letter_topic.text[0] != '\0'
                ? "it has its own dead-letter policy"
                : "no dead-letter policy in the project names its topic");
}

/* Only an attempt shows whether Pub/Sub makes a snapshot, and a check must create nothing. */
static bool review_copy(struct survey *s, const struct resource_name *original) {
    const struct resource_name name = pubsub_copy_name(s->client.rest.context->config, original);
    bool exists, lacks_backlog;
    if (!pubsub_copy_find(&s->client, &name, &exists, &lacks_backlog))
        return false;
    if (lacks_backlog)
        source_report_note(s->report, true,
                           "The copy is incomplete: " PUBSUB_COPY_LACKS_BACKLOG ".", original->text,
                           name.text);
    else if (!exists)
        source_report_note(
            s->report, false,
            "Nixie will create the subscription %s beside %s. That needs the role pubsub.editor, which cannot be tested. "
            "Pub/Sub copies none of the backlog if its oldest message is about seven days old or more; the source then has a warning.",
            name.text, original->text);
    return true;
}

static bool survey_project(struct survey *s) {
    const struct source_context *context = s->client.rest.context;
    long rejection;
    if (s->client.uses_emulator_host)
        source_report_note(
            s->report, true,
            "The server's variable PUBSUB_EMULATOR_HOST directs this source to %s, without credentials.",
            s->client.endpoint);
    if (!pubsub_subscriptions_discover(&s->client, &s->matched) ||
        !pubsub_client_list(&s->client, NULL, review_policy, s, &rejection))
        return false;
    if (rejection != 0)
        source_report_note(s->report, true, "The dead-letter policies were not checked: %s",
                           context->error);
    for (size_t i = 0; i < s->matched.count; i++) {
        if (context->config->copies && !review_copy(s, &s->matched.items[i].name))
            return false;
        review_subscription(s, &s->matched.items[i], rejection == 0 && !s->is_fed[i]);
    }
    if (s->matched.unmatched != NULL)
        source_report_note(s->report, true, "No subscription matches %s.", s->matched.unmatched);
    for (size_t i = 0; i < s->uncollected_count; i++)
        if (!review_uncollected(s, &s->uncollected[i]))
            return false;
    review_access(s);
    if (s->matched.count > 0 && !context->config->copies)
        source_report_note(
            s->report, false,
            "Other readers of these subscriptions will not receive the messages that Nixie pulls.");
    if (context->value_bytes_max < STORED_BYTES_MAX)
        source_report_note(
            s->report, true,
            "With this log's segment size, a message of more than about %zu KiB stays in Pub/Sub and blocks its ordering key.",
            context->value_bytes_max / 1024);
    return true;
}

bool pubsub_probe(struct source_context *context, struct source_report *report) {
    struct survey *s = mem_alloc(sizeof *s);
    s->report = report;
    buf_init(&s->requirements, SIZE_MAX);
    bool ok = pubsub_client_init(&s->client, context);
    if (ok) {
        ok = survey_project(s);
        pubsub_client_release(&s->client);
    }
    buf_release(&s->requirements);
    free(s);
    return ok;
}
