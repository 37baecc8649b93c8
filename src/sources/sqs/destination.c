#include "sources/sqs/destination.h"

#include "base/clock.h"
#include "base/mem.h"
#include "sources/depth.h"
#include "sources/dialects.h"
#include "sources/room.h"
#include "sources/sqs/endpoint.h"
#include "sources/sqs/message.h"
#include "sources/sqs/writer.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

/* -- the check before a send ----------------------------------------------------------------- */

/* False if a service of AWS moved the letter, or if nothing shows who did. */
static bool is_moved_by_application(const struct source_config *config,
                                    struct source_record letter) {
    static const char *const others[] = {
        "sqs", "sns-lambda", "eventbridge", "lambda-destination", "celery", "laravel", "dramatiq"};
    struct buf scratch = {.max = SIZE_MAX};
    letter.error_class = letter.error = (struct span){0};
    source_dialect_read(config, &letter,
                        &scratch); /* a release may have stored it without a dialect */
    bool result = letter.origin.dialect.n + letter.error_class.n + letter.error.n > 0;
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++)
        result &= !span_equal_str(letter.origin.dialect, others[i]);
    buf_release(&scratch);
    return result;
}

static bool needs_no_policy(const struct source_config *config,
                            const struct source_destination *d) {
    for (size_t i = 0; i < d->example_count; i++)
        if (!is_moved_by_application(config, d->examples[i]))
            return false;
    return d->example_count > 0;
}

static void inspect_policy(const struct source_config *config, const struct sqs_queue *q,
                           struct source_destination *d) {
    const struct sqs_attributes *a = &q->attributes;
    if (needs_no_policy(config, d))
        return;
    if (a->dead_letter_queue[0] == '\0')
        source_destination_report(
            d, FINDING_NO_WAY_BACK,
            "The queue %s has no redrive policy, so a message that fails again would not come back, and would expire there.",
            q->name);
    else if (!source_names_match(config->dead, span_str(a->dead_letter_queue)))
        source_destination_report(
            d, FINDING_NO_WAY_BACK,
            "The redrive policy of %s leads to %s, which this source does not collect.", q->name,
            a->dead_letter_queue);
    else if (a->retention_ms >= 0 && a->retention_ms <= a->retry_ms)
        source_destination_report(d, FINDING_NO_WAY_BACK,
                                  "The queue %s deletes a message after %" PRId64
                                  " seconds, but its redrive policy needs %" PRId64
                                  " seconds to move one that fails.",
                                  q->name, a->retention_ms / 1000, a->retry_ms / 1000);
    else if (d->observe_ms > 0 && d->observe_ms < a->retry_ms)
        source_destination_report(
            d, FINDING_WARNING,
            "A message can take %" PRId64
            " seconds to fail again in %s (visibility timeout times maxReceiveCount), but the observation period is %" PRId64
            " second%s.",
            a->retry_ms / 1000, q->name, d->observe_ms / 1000,
            d->observe_ms / 1000 == 1 ? "" : "s");
}

static void inspect_order(const struct source_config *config, const struct sqs_queue *q,
                          struct source_destination *d) {
    bool lacks_group = false;
    for (size_t i = 0; i < d->example_count; i++)
        lacks_group |= sqs_message_group(&d->examples[i]).n == 0;
    if (sqs_name_is_fifo(d->topic) && lacks_group)
        source_destination_report(
            d, source_option(config, "default-message-group") ? FINDING_NOTE : FINDING_WARNING,
            "In %s, the letters without a message group get the group %s, which the option default-message-group sets.",
            q->name, sqs_default_group(config));
    else if (sqs_name_is_fifo(d->topic))
        source_destination_report(
            d, FINDING_NOTE, "In %s, a redriven message follows the newer messages of its group.",
            q->name);
    else if (d->example_count > 0 && sqs_name_is_fifo(d->examples->origin.read_from))
        source_destination_report(
            d, FINDING_WARNING,
            "The letters come from a FIFO queue, but the standard queue %s does not keep their order.",
            q->name);
}

static void inspect_differences(const struct sqs_queue *q, struct source_destination *d) {
    source_destination_report(
        d, FINDING_NOTE,
        "The consumers of the queue %s will see a new MessageId%s and SentTimestamp, and the receive count starts again.",
        q->name, sqs_name_is_fifo(d->topic) ? ", MessageDeduplicationId, SequenceNumber" : "");
}

static void inspect_retention(const struct sqs_queue *q, struct source_destination *d) {
    const int64_t ms = q->attributes.retention_ms;
    if (ms >= 0 && d->letters > (uint64_t)room_first_burst(ms))
        source_destination_report(
            d, FINDING_NOTE,
            "The queue %s has a retention period of %" PRId64
            " seconds, so letters are sent only as fast as its consumers take them.",
            q->name, ms / 1000);
}

static void inspect_return(const struct sqs_queue *q, struct source_destination *d) {
    source_destination_report(
        d, FINDING_NOTE,
        "In %s, a returned message has a new MessageId and no DeadLetterQueueSourceArn, which only SQS can set.",
        q->name);
    if (q->attributes.retention_ms >= 0)
        source_destination_report(d, FINDING_WARNING,
                                  "The queue %s deletes a returned message after %" PRId64
                                  " seconds.",
                                  q->name, q->attributes.retention_ms / 1000);
    if (q->attributes.messages > 0)
        source_destination_report(
            d, FINDING_WARNING,
            "The queue %s is not empty. A letter that Nixie could not delete from it will be there twice if the server or the source has restarted since.",
            q->name);
    if (sqs_name_is_fifo(d->topic) && q->attributes.messages != 0)
        source_destination_report(
            d, FINDING_WARNING,
            "In %s, a returned message follows the newer messages of its group that were not collected.",
            q->name);
}

static void report_missing(const struct sqs_queue *q, struct source_destination *d) {
    const bool is_transport = d->example_count > 0 && span_equal(d->topic, d->consumer) &&
                              span_equal_str(d->examples->origin.dialect, "symfony");
    source_destination_report(
        d, FINDING_MISSING, "The queue %.*s " SQS_NOT_FOUND " (%s).%s", (int)d->topic.n, d->topic.p,
        q->error,
        is_transport
            ? " That is the name of a Symfony transport: add the source again with --replace --option default-topic=TRANSPORT=QUEUE, and run nixie source remap."
            : sqs_name_hint(d->topic));
}

static void inspect_queue(struct source_context *context, const struct sqs_queue *q,
                          struct source_destination *d) {
    const struct source_config *config = context->config;
    const bool is_busy = q->attributes.messages != 0;
    d->forecast = (struct source_forecast){.lacks_proof = is_busy,
                                           .delay_ms = sqs_count_lag_ms(context),
                                           .retry_ms = is_busy ? q->attributes.retry_ms : 0};
    if (q->error[0] != '\0' && q->failure == SQS_NO_QUEUE) {
        report_missing(q, d);
    } else if (q->url[0] == '\0') {
        source_destination_report(d, FINDING_MISSING, "The queue %s cannot be looked up (%s).",
                                  q->name, q->error);
    } else if (d->is_return) {
        inspect_return(q, d);
    } else if (source_names_match(config->dead, d->topic)) {
        source_destination_report(
            d, FINDING_WARNING, "This source collects %s, so the letters would come straight back.",
            q->name);
    } else {
        inspect_differences(q, d);
        inspect_order(config, q, d);
        inspect_retention(q, d);
        if (q->error[0] == '\0')
            inspect_policy(config, q, d);
        else
            source_destination_report(
                d, FINDING_WARNING,
                "The settings and the depth of %s cannot be read, so letters could expire there, and no sample can pass (%s).",
                q->name, q->error);
    }
}

bool sqs_inspect(void *writer, struct source_destination *destinations, size_t count) {
    struct sqs_writer *w = writer;
    struct sqs_queue *queues = mem_alloc(SQS_CONCURRENT_REQUESTS * sizeof *queues);
    bool ok = true;
    for (size_t start = 0; ok && start < count; start += SQS_CONCURRENT_REQUESTS) {
        const size_t n = MIN(count - start, SQS_CONCURRENT_REQUESTS);
        for (size_t i = 0; i < n; i++)
            sqs_queue_init(&queues[i], destinations[start + i].topic);
        sqs_queues_find(w->client, queues, n);
        sqs_queues_describe(w->client, queues, n);
        for (size_t i = 0; ok && i < n; i++) {
            if (queues[i].error[0] != '\0' && queues[i].failure == SQS_TRANSIENT)
                ok = source_fail(w->context, "%s", queues[i].error);
            else
                inspect_queue(w->context, &queues[i], &destinations[start + i]);
        }
    }
    free(queues);
    return ok;
}

/* -- evidence (src/sources/README.md#sqs) ------------------------------------------ */

enum { READINGS = 3 }; /* the highest depth of so many counts, because each is approximate */

struct observation {
    struct sqs_queue queue;
    int64_t started_at, lag_ms;
    int64_t recent[READINGS];
    size_t readings;
    struct depth_history depth;
};

static struct observation *observation_of(struct sqs_writer *w, struct source_cohort *cohort) {
    if (cohort->state.n == 0) {
        struct observation o = {.started_at = clock_awake_ms(),
                                .lag_ms = sqs_count_lag_ms(w->context)};
        sqs_queue_init(&o.queue, cohort->destination->topic);
        buf_add(&cohort->state, &o, sizeof o);
    }
    return (void *)cohort->state.p;
}

/* Adds a reading. -1 until there are enough. */
static int64_t highest_recent_depth(struct observation *o, int64_t depth) {
    o->recent[o->readings++ % READINGS] = depth;
    for (size_t i = 0; i < READINGS; i++)
        depth = MAX(depth, o->recent[i]);
    return o->readings >= READINGS ? depth : -1;
}

static struct depth_reading reading_of(const struct sqs_attributes *a) {
    return (struct depth_reading){.messages = a->messages,
                                  .waiting = a->messages - a->in_flight,
                                  .has_consumer = a->in_flight > 0};
}

static void conclude_without_depth(const struct sqs_queue *q, struct source_cohort *cohort) {
    const bool has_error = q->error[0] != '\0';
    source_cohort_conclude(cohort, EVIDENCE_UNAVAILABLE,
                           "the depth of the queue %.100s is unknown (%.300s)%s", q->name,
                           has_error ? q->error : "the server does not report it",
                           has_error && q->failure == SQS_DENIED
                               ? "; the permission sqs:GetQueueAttributes would show it"
                               : "");
}

static void conclude_from_depth(struct observation *o, struct source_cohort *cohort) {
    const struct sqs_queue *q = &o->queue;
    depth_conclude(&o->depth, span_str(q->name), reading_of(&q->attributes), cohort);
    if (cohort->evidence == EVIDENCE_ACTIVE)
        source_cohort_conclude(
            cohort, EVIDENCE_ACTIVE,
            "the queue %s has a consumer, but has not drained, and SQS does not show which messages remain",
            q->name);
}

/* The wait for current counts is no observation period, or a job without a sample would end before its proof. */
static void conclude(struct observation *o, struct source_cohort *cohort) {
    const struct sqs_queue *q = &o->queue;
    const struct sqs_attributes *a = &q->attributes;
    const int64_t elapsed_ms = clock_awake_ms() - o->started_at;
    const int64_t highest = highest_recent_depth(o, a->messages);
    const bool may_have_expired = evidence_may_have_expired(cohort->age_ms, a->retention_ms);
    const bool is_current = elapsed_ms >= o->lag_ms;
    cohort->depth =
        is_current && !may_have_expired && a->messages >= 0 ? (uint64_t)MAX(highest, 0) : 0;
    cohort->progress += !is_current;
    if (is_current && a->messages == 0)
        depth_note(&o->depth, reading_of(a));
    if (q->error[0] != '\0' || a->messages < 0)
        conclude_without_depth(q, cohort);
    else if (may_have_expired)
        source_cohort_conclude(
            cohort, EVIDENCE_UNAVAILABLE,
            "the letters may have expired in the queue %s; a proof needs a longer MessageRetentionPeriod",
            q->name);
    else if (!is_current)
        source_cohort_conclude(cohort, EVIDENCE_IDLE,
                               "the counts of the queue %s may not include the letters yet",
                               q->name);
    else if (a->messages > 0)
        conclude_from_depth(o, cohort);
    else
        source_cohort_conclude(cohort, highest == 0 ? EVIDENCE_PROVEN : EVIDENCE_ACTIVE,
                               "the queue %s has not stayed empty yet", q->name);
    cohort->retry_ms = cohort->evidence == EVIDENCE_PROVEN ? 0 : a->retry_ms;
}

struct sqs_depth_query {
    struct sqs_client *client;
    struct sqs_queue queue;
};

static bool read_sqs_depth(void *ctx, struct depth_reading *ret) {
    struct sqs_depth_query *query = ctx;
    sqs_queues_describe(query->client, &query->queue, 1);
    *ret = reading_of(&query->queue.attributes);
    return query->queue.error[0] == '\0' && ret->messages >= 0;
}

bool sqs_observe(void *writer, struct source_cohort *cohort) {
    struct sqs_writer *w = writer;
    struct observation *o = observation_of(w, cohort);
    struct sqs_queue *q = &o->queue;
    if (q->url[0] == '\0')
        sqs_queues_find(w->client, q, 1);
    sqs_queues_describe(w->client, q, 1);
    if (q->error[0] != '\0' && q->failure == SQS_TRANSIENT)
        return source_fail(w->context, "%s", q->error);
    conclude(o, cohort);
    /* The counts of AWS are approximate, and their noise would add up as departures. */
    if (cohort->evidence == EVIDENCE_BEHIND && !sqs_is_aws(w->context))
        depth_follow(&o->depth, read_sqs_depth, &(struct sqs_depth_query){w->client, *q});
    return true;
}
