/* Pub/Sub's API shows no backlog, and a Pull would take messages from the application. Cloud Monitoring records the age
 * of a subscription's oldest unacknowledged message. Everything published before that message was acknowledged or
 * dead-lettered, however busy the subscription is, unless it has expired. */
#include "sources/pubsub/evidence.h"

#include "base/clock.h"
#include "base/json_member.h"
#include "base/number.h"
#include "base/percent.h"
#include "sources/pubsub/audience.h"
#include "wire/pubsub/json.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#define NO_MONITORING                                                                              \
    "Pub/Sub reports a subscription's progress only to Cloud Monitoring, and the option monitoring-endpoint is not set"

enum {
    MARGIN_MS =
        60000, /* one sampling interval: a point may not include a message yet, and clocks differ */
    DELAY_MS = 240000, /* the margin, the next point, and the time until that can be read */
    WINDOW_MS = 600000,
    POLL_MS = 5000,
};

/* The state of a cohort. The subscriptions that have yet to settle it follow. */
struct observation {
    int64_t sent_at;
    int64_t poll_at;            /* on clock_awake_ms() */
    struct backlog_point point; /* the newest of the last of those subscriptions */
};

struct receiver {
    struct resource_name name;
    int64_t retention_ms;
};

struct backlog_point pubsub_evidence_read(const struct json *reply) {
    const struct json *series = member_array(reply, "timeSeries"),
                      *points = json_count(series) == 1 ? member_array(json_at(series, 0), "points")
                                                        : NULL,
                      *newest = json_count(points) > 0 ? json_at(points, 0) : NULL;
    Ps__Timestamp at = PS__TIMESTAMP__INIT;
    uint64_t age_seconds;
    if (!pb_parse_timestamp(member_text(json_get(newest, "interval"), "endTime"), &at) ||
        !number_parse(member_text(json_get(newest, "value"), "int64Value"), INT32_MAX,
                      &age_seconds))
        return (struct backlog_point){0};
    return (struct backlog_point){pb_timestamp_ms(&at),
                                  pb_timestamp_ms(&at) - (int64_t)age_seconds * 1000};
}

/* Returns the finished request. */
static struct rest_request *query(struct pubsub_client *c,
                                  const struct resource_name *subscription) {
    struct span project, id;
    char filter[700], start[TIME_TEXT_SIZE], end[TIME_TEXT_SIZE];
    pubsub_name_split(c->project, PUBSUB_SUBSCRIPTIONS, subscription, &project, &id);
    snprintf(
        filter, sizeof filter,
        "metric.type=\"pubsub.googleapis.com/subscription/oldest_unacked_message_age\""
        " AND resource.labels.project_id=\"%.*s\" AND resource.labels.subscription_id=\"%.*s\"",
        (int)project.n, project.p, (int)id.n, id.p);
    time_format(clock_now_ms() - WINDOW_MS, start);
    time_format(clock_now_ms(), end);
    *strchr(start, ' ') = *strchr(end, ' ') = 'T';
    struct buf url;
    buf_init(&url, SIZE_MAX);
    buf_printf(&url, "%s/v3/projects/", c->monitoring_endpoint);
    percent_encode(project, &url);
    buf_printf(&url, "/timeSeries?interval.startTime=%sZ&interval.endTime=%sZ&filter=", start, end);
    percent_encode(span_str(filter), &url);
    buf_add_byte(&url, '\0');
    struct rest_request *r = pubsub_request_new(c, "ListTimeSeries");
    pubsub_request_start_url(c, r, (const char *)url.p);
    buf_release(&url);
    if (!pubsub_request_finish(r))
        source_fail(c->rest.context, "Cloud Monitoring cannot be read%s: %s",
                    r->status == 403 ? " (it needs the role monitoring.viewer)" : "",
                    c->rest.context->error);
    return r;
}

static bool has_succeeded(const struct rest_request *r) {
    return r->status == 200 && json_is(r->reply, JSON_OBJECT);
}

bool pubsub_evidence_test(struct pubsub_client *c, const struct resource_name *subscription) {
    if (c->monitoring_endpoint[0] == '\0')
        return source_fail(c->rest.context, NO_MONITORING);
    struct rest_request *r = query(c, subscription);
    const bool ok = has_succeeded(r);
    rest_request_free(r);
    return ok;
}

struct source_forecast pubsub_evidence_forecast(const struct pubsub_client *c) {
    const bool has_monitoring = c->monitoring_endpoint[0] != '\0';
    return (struct source_forecast){.lacks_proof = !has_monitoring,
                                    .delay_ms = has_monitoring ? DELAY_MS : 0};
}

static void give_up(struct source_cohort *cohort, const char *reason) {
    source_cohort_conclude(cohort, EVIDENCE_UNAVAILABLE, "%s", reason);
    buf_clear(&cohort->state);
}

/* A filter acknowledges what it drops, so a subscription counts only if it is known to receive the letters. */
static bool begin(struct pubsub_client *c, struct source_cohort *cohort) {
    const struct source_destination *d = cohort->destination;
    struct audience a = {.destination = d->topic, .consumer = d->consumer};
    const bool ok = pubsub_audiences_load(c, &a, 1);
    if (ok) {
        const struct observation o = {.sent_at = clock_now_ms()};
        bool is_hidden = !a.has_addressee && a.rejection == 403;
        buf_add(&cohort->state, &o, sizeof o);
        for (size_t i = 0; i < pubsub_audience_consumers(&a); i++) {
            is_hidden |= a.members[i].is_hidden;
            const struct receiver receiver = {a.members[i].name, a.members[i].retention_ms};
            if (pubsub_examples_accepted(d, &a.members[i]) > 0)
                buf_add(&cohort->state, &receiver, sizeof receiver);
        }
        cohort->retry_ms = pubsub_audience_retry_ms(&a);
        if (is_hidden)
            give_up(
                cohort,
                "the credentials may not view the topic's subscriptions; grant the role pubsub.viewer");
        else if (cohort->state.n == sizeof o)
            give_up(cohort, "no subscription of the topic receives the letters");
        else if (c->monitoring_endpoint[0] == '\0')
            give_up(cohort, NO_MONITORING);
    }
    pubsub_audience_release(&a);
    return ok;
}

/* The usual delay of the metric is no observation period, or a job without a sample would end before its proof. */
static void report_waiting(const struct observation *o, const struct resource_name *subscription,
                           struct source_cohort *cohort) {
    const int64_t now = clock_now_ms();
    const bool is_early = now < o->sent_at + DELAY_MS && o->point.at <= o->sent_at + MARGIN_MS;
    const int64_t progress = is_early ? now : o->point.settled_before;
    if (llabs(progress - cohort->progress) > 1000) /* ages are whole seconds */
        cohort->progress = progress;
    if (o->point.at > o->sent_at + MARGIN_MS)
        source_cohort_conclude(
            cohort, EVIDENCE_BEHIND,
            "the subscription %s has not acknowledged all messages up to the letters",
            subscription->text);
    else
        source_cohort_conclude(
            cohort, is_early ? EVIDENCE_IDLE : EVIDENCE_PENDING,
            "Cloud Monitoring has no data about the subscription %s from after the letters",
            subscription->text);
}

bool pubsub_evidence_observe(struct pubsub_client *c, struct source_cohort *cohort) {
    if (cohort->state.n == 0 && !begin(c, cohort))
        return false;
    if (cohort->state.n == 0)
        return true;
    struct observation *o = (void *)cohort->state.p;
    const struct receiver *receivers = (const void *)(o + 1);
    size_t count = (cohort->state.n - sizeof *o) / sizeof *receivers;
    for (size_t i = 0; i < count; i++) {
        if (!evidence_may_have_expired(cohort->age_ms, receivers[i].retention_ms))
            continue;
        source_cohort_conclude(
            cohort, EVIDENCE_UNAVAILABLE,
            "the letters may have expired in the subscription %s; a proof needs a longer messageRetentionDuration",
            receivers[i].name.text);
        return true;
    }
    while (count > 0 && clock_awake_ms() >= o->poll_at) {
        struct rest_request *r = query(c, &receivers[count - 1].name);
        const bool ok = has_succeeded(r), is_rejected = pubsub_request_is_rejected(r);
        o->point = pubsub_evidence_read(r->reply);
        rest_request_free(r);
        if (is_rejected)
            give_up(cohort, c->rest.context->error);
        if (!ok)
            return is_rejected;
        if (o->point.settled_before > o->sent_at + MARGIN_MS)
            cohort->state.n = sizeof *o + --count * sizeof *receivers;
        else
            o->poll_at = clock_awake_ms() + POLL_MS;
    }
    if (count > 0) {
        report_waiting(o, &receivers[count - 1].name, cohort);
    } else {
        cohort->evidence = EVIDENCE_PROVEN;
        cohort->retry_ms = 0; /* a settled message is not retried */
    }
    return true;
}
