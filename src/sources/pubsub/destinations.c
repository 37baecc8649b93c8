#include "sources/pubsub/destinations.h"

#include "sources/pubsub/audience.h"
#include "sources/room.h"

#include <inttypes.h>
#include <sys/param.h>

enum { FINDING_NAMES_BYTES = 512 };

struct review {
    const struct source_config *config;
    const struct remote_subscriptions *collected;
    const struct audience *audience;
    struct source_destination *destination;
};

static void report_names(const struct review *v, struct buf *names) {
    const struct audience *a = v->audience;
    if (names->n > 0 && a->has_addressee)
        source_destination_report(
            v->destination, FINDING_WARNING,
            "Letters of %.100s that are sent to %.100s also reach these subscriptions: %.*s.",
            a->members->name.text, a->topic.text, (int)names->n, names->p);
    else if (names->n > 0)
        source_destination_report(
            v->destination, a->count > 1 ? FINDING_WARNING : FINDING_NOTE,
            "Letters that are sent to %.100s reach these subscriptions: %.*s.", a->topic.text,
            (int)names->n, names->p);
    buf_clear(names);
}

/* Names the subscriptions that receive the letters, apart from the addressee. Returns their number. */
static size_t review_others(const struct review *v) {
    const struct audience *a = v->audience;
    struct buf names;
    size_t count = a->omitted;
    buf_init(&names, SIZE_MAX);
    for (size_t i = a->has_addressee; i < a->count; i++) {
        if (pubsub_examples_accepted(v->destination, &a->members[i]) == 0)
            continue;
        if (names.n + strlen(a->members[i].name.text) > FINDING_NAMES_BYTES)
            report_names(v, &names);
        buf_printf(&names, "%s%s", names.n > 0 ? ", " : "", a->members[i].name.text);
        count++;
    }
    report_names(v, &names);
    buf_release(&names);
    if (a->omitted > 0)
        source_destination_report(
            v->destination, FINDING_WARNING,
            "The topic %s has at least %zu more subscriptions, which were not checked.",
            a->topic.text, a->omitted);
    return count;
}

/* False only if it is certain that the source does not collect what dies in the subscription. */
static bool may_collect(const struct review *v, const struct remote_subscription *s) {
    /* A dead-letter subscription may filter by the origin, which only the addressee's next letters share with these. */
    const struct source_destination as_collected = {
        .is_return = true,
        .examples = v->destination->examples,
        .example_count = v->audience->has_addressee ? v->destination->example_count : 0};
    for (size_t i = 0; s->dead_letter_topic.text[0] != '\0' && i < v->collected->count; i++) {
        const struct remote_subscription *dead = &v->collected->items[i];
        if (!dead->is_live &&
            (dead->is_hidden || (pubsub_name_equal(&dead->topic, &s->dead_letter_topic) &&
                                 (v->config->copies || !dead->cannot_be_pulled) &&
                                 pubsub_examples_accepted(&as_collected, dead) > 0)))
            return true;
    }
    return false;
}

static void review_second_failure(const struct review *v, const struct remote_subscription *s) {
    const char *name = s->name.text, *topic = v->audience->topic.text;
    if (s->is_hidden)
        source_destination_report(
            v->destination, FINDING_WARNING,
            "The credentials may not view the subscription %s of %s, so its filter and dead-letter policy are unknown. Grant the role pubsub.viewer.",
            name, topic);
    else if (s->dead_letter_topic.text[0] == '\0')
        source_destination_report(
            v->destination, FINDING_NO_WAY_BACK,
            "The subscription %s of %s has no dead-letter policy, so a second failure would not come back.",
            name, topic);
    else if (!may_collect(v, s))
        source_destination_report(
            v->destination, FINDING_NO_WAY_BACK,
            "The subscription %s of %s sends its dead letters to %s, where this source does not collect them.",
            name, topic, s->dead_letter_topic.text);
    else if (v->destination->observe_ms > 0 && v->destination->observe_ms < s->retry_ms)
        source_destination_report(v->destination, FINDING_WARNING,
                                  "The retries of the subscription %s of %s can take %" PRId64
                                  " seconds, which is longer than the observation period.",
                                  name, topic, s->retry_ms / 1000);
}

static void review_retention(const struct review *v, const struct remote_subscription *s) {
    if (!s->is_hidden && v->destination->letters > (uint64_t)room_first_burst(s->retention_ms))
        source_destination_report(
            v->destination, FINDING_NOTE,
            "The subscription %s deletes a message after %" PRId64
            " seconds. Pub/Sub shows no backlog, so only the steps of a job with a sample keep letters from expiring there.",
            s->name.text, s->retention_ms / 1000);
}

static void review_addressee(const struct review *v) {
    const struct remote_subscription *s = v->audience->members;
    const char *topic = v->audience->topic.text;
    if (s->is_detached)
        source_destination_report(
            v->destination, FINDING_BLIND,
            "The subscription %s is detached from %s, so it would not receive the letters.",
            s->name.text, topic);
    else if (pubsub_examples_accepted(v->destination, s) < v->destination->example_count)
        source_destination_report(
            v->destination, FINDING_BLIND,
            "The subscription %s of %s would drop letters, because of its filter: %s", s->name.text,
            topic, s->filter);
    else if (!v->destination->is_return)
        review_second_failure(v, s);
}

static void review_without_addressee(const struct review *v, size_t receivers) {
    const struct audience *a = v->audience;
    struct source_destination *d = v->destination;
    if (receivers == 0)
        source_destination_report(
            d, FINDING_BLIND,
            "The topic %s has no subscription%s, so Pub/Sub would discard the letters.",
            a->topic.text, a->count > 0 ? " that accepts them" : "");
    bool is_listed = false;
    for (size_t i = 0; i < a->count; i++) {
        is_listed |= span_equal_str(d->consumer, a->members[i].name.text);
        if (pubsub_examples_accepted(d, &a->members[i]) > 0)
            review_second_failure(v, &a->members[i]);
    }
    if (receivers > 0 && d->consumer.n > 0 && !is_listed)
        source_destination_report(d, FINDING_WARNING,
                                  "%.*s, where the letters failed, is not a subscription of %s.",
                                  (int)d->consumer.n, d->consumer.p, a->topic.text);
}

static void review(const struct review *v) {
    const struct audience *a = v->audience;
    struct source_destination *d = v->destination;
    if (d->is_return && a->topic.text[0] == '\0') {
        source_destination_report(
            d, FINDING_MISSING,
            "The subscription %.*s or its topic does not exist, or the credentials may not view it.",
            (int)d->topic.n, d->topic.p);
        return;
    }
    if (a->rejection == 404) {
        source_destination_report(d, FINDING_MISSING, "The topic %.*s does not exist.",
                                  (int)d->topic.n, d->topic.p);
        return;
    }
    source_destination_report(
        d, FINDING_NOTE,
        "The subscribers of %s will see a new message id and publish time, and the delivery attempts start again.",
        a->topic.text);
    for (size_t i = 0; !d->is_return && i < pubsub_audience_consumers(a); i++)
        review_retention(v, &a->members[i]);
    const size_t others = review_others(v);
    if (a->rejection != 0)
        source_destination_report(
            d, FINDING_WARNING,
            "Every subscription of %s will receive the letters, and they cannot be listed. Grant the role pubsub.viewer.",
            a->topic.text);
    if (a->has_addressee)
        review_addressee(v);
    else if (a->rejection == 0)
        review_without_addressee(v, others);
}

bool pubsub_destinations_inspect(struct pubsub_client *c, struct source_destination *destinations,
                                 size_t count) {
    struct remote_subscriptions collected;
    struct audience audiences[PUBSUB_CONCURRENT_REQUESTS];
    bool ok = pubsub_subscriptions_discover(c, &collected);
    for (size_t start = 0; ok && start < count; start += PUBSUB_CONCURRENT_REQUESTS) {
        struct source_destination *d = destinations + start;
        const size_t n = MIN(count - start, PUBSUB_CONCURRENT_REQUESTS);
        for (size_t i = 0; i < n; i++)
            audiences[i] = (struct audience){
                .destination = d[i].topic, .consumer = d[i].consumer, .is_return = d[i].is_return};
        ok = pubsub_audiences_load(c, audiences, n);
        for (size_t i = 0; i < n; i++) {
            if (ok)
                review(&(struct review){c->rest.context->config, &collected, &audiences[i], &d[i]});
            pubsub_audience_release(&audiences[i]);
        }
    }
    return ok;
}
