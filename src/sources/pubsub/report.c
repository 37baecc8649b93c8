#include "sources/pubsub/report.h"

#include "base/mem.h"
#include "sources/pubsub/subscriptions.h"

#include <stdlib.h>

enum {
    STORED_BYTES_MAX = 10 * 1024 * 1024, /* the largest message with its metadata */
    DEAD_LETTER_TOPICS_MAX = 20,         /* each takes a request */
    NOTE_NAMES_BYTES = 512,
};

/* -- the connection test --------------------------------------------------------------------- */

struct survey {
    struct pubsub_client client;
    struct source_report *report;
    struct remote_subscriptions matched;
    bool is_fed[PUBSUB_SUBSCRIPTIONS_MAX]; /* a dead-letter policy names its topic */
    struct resource_name uncollected[DEAD_LETTER_TOPICS_MAX];
    size_t uncollected_count;
};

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
    else if (allow.count > 0 && feeder.topic.text[0] != '\0' &&
             !source_names_match(allow, span_str(feeder.topic.text)))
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
    source_report_topic(s->report, span_str(m->name.text), m->is_live, -1);
    if (m->is_hidden)
        source_report_note(
            s->report, true,
            "The credentials may not view %s, so it is not known to exist. Grant the role pubsub.viewer.",
            m->name.text);
    else if (m->cannot_be_pulled)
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
    for (size_t i = 0; i < s->matched.count; i++)
        review_subscription(s, &s->matched.items[i], rejection == 0 && !s->is_fed[i]);
    if (s->matched.unmatched != NULL)
        source_report_note(s->report, true, "No subscription matches %s.", s->matched.unmatched);
    for (size_t i = 0; i < s->uncollected_count; i++)
        if (!review_uncollected(s, &s->uncollected[i]))
            return false;
    if (s->matched.count > 0)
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
    bool ok = pubsub_client_init(&s->client, context);
    if (ok) {
        ok = survey_project(s);
        pubsub_client_release(&s->client);
    }
    free(s);
    return ok;
}

/* -- the redrive plan ------------------------------------------------------------------------ */

/* The subscriptions that a redrive to one topic reaches. */
struct audience {
    const char *project;
    struct source_report *report;
    struct resource_name topic, failed_in;
    struct buf others; /* names that are not reported yet */
    size_t count;
    bool has_failed_in;
};

static void report_others(struct audience *a) {
    const char *failed_in = a->failed_in.text;
    if (a->others.n > 0)
        source_report_note(
            a->report, true,
            "Letters%s%.100s that are sent to %.100s %s, unless a filter excludes them: %.*s.",
            failed_in[0] != '\0' ? " of " : "", failed_in, a->topic.text,
            failed_in[0] != '\0' ? "also reach these subscriptions" : "reach all its subscriptions",
            (int)a->others.n, a->others.p);
    buf_clear(&a->others);
}

static bool add_to_audience(void *ctx, const struct json *item) {
    struct audience *a = ctx;
    const struct resource_name name =
        pubsub_name_read(a->project, PUBSUB_SUBSCRIPTIONS,
                         json_is(item, JSON_STRING) ? json_string(item) : (struct span){0});
    if (name.text[0] == '\0')
        return true;
    a->count++;
    if (pubsub_name_equal(&name, &a->failed_in)) {
        a->has_failed_in = true;
        return true;
    }
    if (a->others.n + strlen(name.text) > NOTE_NAMES_BYTES)
        report_others(a);
    buf_printf(&a->others, "%s%s", a->others.n > 0 ? ", " : "", name.text);
    return true;
}

static bool plan_target(struct pubsub_client *c, const struct source_origin *target,
                        struct source_report *report) {
    struct audience a = {.project = c->project,
                         .report = report,
                         .topic = pubsub_name_read(c->project, PUBSUB_TOPICS, target->topic),
                         .failed_in =
                             pubsub_name_read(c->project, PUBSUB_SUBSCRIPTIONS, target->consumer),
                         .others = {.max = SIZE_MAX}};
    long rejection = 404;
    bool ok =
        a.topic.text[0] == '\0' || pubsub_client_list(c, &a.topic, add_to_audience, &a, &rejection);
    report_others(&a);
    buf_release(&a.others);
    if (!ok)
        return false;
    if (rejection == 404)
        source_report_note(report, true, "The topic %.*s does not exist.", (int)target->topic.n,
                           target->topic.p);
    else if (rejection != 0)
        source_report_note(
            report, true,
            "Every subscription of %s will receive the letters, and they cannot be listed: %s",
            a.topic.text, c->rest.context->error);
    else if (a.count == 0)
        source_report_note(
            report, true, "The topic %s has no subscription, so Pub/Sub would discard the letters.",
            a.topic.text);
    else if (a.failed_in.text[0] != '\0' && !a.has_failed_in)
        source_report_note(report, true,
                           "%s, where the letters failed, is not a subscription of %s.",
                           a.failed_in.text, a.topic.text);
    return true;
}

bool pubsub_plan(struct source_context *context, const struct source_origin *targets, size_t count,
                 struct source_report *report) {
    struct pubsub_client client;
    if (!pubsub_client_init(&client, context))
        return false;
    bool ok = true;
    for (size_t i = 0; ok && i < count; i++)
        ok = plan_target(&client, &targets[i], report);
    pubsub_client_release(&client);
    return ok;
}
