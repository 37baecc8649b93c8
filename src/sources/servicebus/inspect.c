#include "sources/servicebus/inspect.h"

#include "base/mem.h"
#include "sources/room.h"
#include "sources/servicebus/rules.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

enum { GROUP = 32, FORWARDS_MAX = 4 };

#define TEXT(s) (int)MIN((s).n, BUS_NAME_BYTES_MAX), (const char *)(s).p

/* -- routes ---------------------------------------------------------------------------------- */

static bool is_subscription(const struct bus_route *r) {
    return !span_equal_str(r->destination->topic, r->path);
}

static bool start_route(struct bus_writer *w, struct bus_route *r) {
    const struct source_destination *d = r->destination;
    if (!bus_name_is_valid(d->topic))
        return true;
    struct source_origin origin = {.topic = d->topic, .consumer = d->consumer};
    if (d->example_count > 0 || d->is_return)
        origin.topic = d->is_return ? span_str("") : d->examples->origin.topic;
    bus_consumed_path(w->context->config, d->topic, &origin, r->path);
    r->queries[0] = bus_query_start(&w->admin, d->topic);
    if (is_subscription(r))
        r->queries[1] = bus_query_start(&w->admin, span_str(r->path));
    return bus_attach_start(w->client, &r->sender, AMQP1_SENDER, d->topic) &&
           bus_attach_start(w->client, &r->receiver, AMQP1_RECEIVER, span_str(r->path));
}

static void close_link(struct bus_link *l) {
    if (l->is_attached)
        l->error = (struct bus_error){0};
    bus_detach(l);
}

void bus_follow_forwarding(struct bus_writer *w, char path[static BUS_PATH_SIZE],
                           struct bus_settings *settings) {
    for (int hop = 0; hop < FORWARDS_MAX && settings->forward_to[0] != '\0'; hop++) {
        bus_consumed_path(w->context->config, span_str(settings->forward_to),
                          &SOURCE_ORIGIN_UNKNOWN, path);
        *settings = bus_settings_get(&w->admin, span_str(path));
    }
}

static void finish_route(struct bus_writer *w, struct bus_route *r) {
    close_link(&r->sender);
    close_link(&r->receiver);
    r->target = bus_query_finish(&w->admin, r->queries[0]);
    r->consumed = is_subscription(r) ? bus_query_finish(&w->admin, r->queries[1]) : r->target;
    memcpy(r->final, r->path, sizeof r->final);
    bus_follow_forwarding(w, r->final, &r->consumed);
}

bool bus_routes_resolve(struct bus_writer *w, struct bus_route *routes, size_t count) {
    bool ok = true;
    for (size_t i = 0; ok && i < count; i++)
        ok = start_route(w, &routes[i]);
    for (size_t i = 0; ok && i < count; i++)
        ok = bus_attach_wait(w->client, &routes[i].sender) &&
             bus_attach_wait(w->client, &routes[i].receiver);
    for (size_t i = 0; i < count; i++)
        finish_route(w, &routes[i]);
    return ok;
}

/* The condition is the same as for an entity with sessions, so only the text tells. */
bool bus_route_is_lost(const struct bus_route *r) {
    return strcmp(r->path, r->final) == 0 && strstr(r->receiver.error.text, "auto-forward") != NULL;
}

int64_t bus_shortest_ttl_ms(struct bus_writer *w, const struct bus_settings *target,
                            const struct bus_settings *consumed,
                            const struct source_record *letters, size_t count) {
    int64_t ms = MIN(target->ttl_ms > 0 ? target->ttl_ms : INT64_MAX,
                     consumed->ttl_ms > 0 ? consumed->ttl_ms : INT64_MAX);
    for (size_t i = 0; i < count; i++) {
        struct amqp1_message m;
        if (!bus_letter_read(&w->converter, &letters[i], &m))
            continue;
        const struct amqp1_value ttl = amqp1_list_field(&m.header, AMQP1_TTL);
        if (ttl.type == AMQP1_UINT)
            ms = MIN(ms, (int64_t)ttl.number);
    }
    return ms < UINT32_MAX ? ms : -1; /* the greatest value of AMQP stands for no limit */
}

/* -- findings -------------------------------------------------------------------------------- */

static void check_duplicate_detection(const struct source_config *config, const struct bus_route *r,
                                      struct source_destination *d) {
    const bool may_detect =
        !r->target.is_known || r->target.detects_duplicates || r->consumed.detects_duplicates;
    if (may_detect && (bus_keeps_message_id(config) || d->is_return))
        source_destination_report(
            d, r->target.is_known || !d->is_return ? FINDING_WARNING : FINDING_NOTE,
            "The messages keep their MessageId. %s%.*s detects duplicates, %sit accepts and "
            "silently drops those whose id is still in its window.",
            r->target.is_known ? "" : "If ", TEXT(d->topic), r->target.is_known ? "so " : "");
}

static void check_differences(const struct source_config *config, struct source_destination *d) {
    const bool keeps_id = bus_keeps_message_id(config);
    source_destination_report(
        d, FINDING_NOTE,
        "The consumers of %.*s will see a new %ssequence number and enqueued time, and the delivery count starts again.%s",
        TEXT(d->topic), keeps_id ? "" : "MessageId, ",
        keeps_id ? "" : " The first id is in the property " BUS_ORIGINAL_ID_PROPERTY ".");
}

static void check_expiry(struct bus_writer *w, const struct bus_route *r,
                         struct source_destination *d) {
    const int64_t ms =
        bus_shortest_ttl_ms(w, &r->target, &r->consumed, d->examples, d->example_count);
    if (ms < 0 || d->letters <= (uint64_t)room_first_burst(ms))
        return;
    const bool is_counted = r->consumed.is_known && !r->consumed.is_topic;
    source_destination_report(
        d, is_counted ? FINDING_NOTE : FINDING_WARNING,
        "Messages expire in %s after %" PRId64 " seconds%s.", r->final, howmany(ms, 1000),
        is_counted ? ", so letters are sent only as fast as its consumers take them"
        : r->consumed.is_known
            ? ", and Nixie cannot count those of a topic to prevent that"
            : ", and Nixie needs the administration API and the right Manage to prevent that");
}

static void check_subscribers(const struct bus_route *r, struct source_destination *d) {
    const struct span name = bus_origin_of(span_str(r->path)).subscription;
    if (name.n == 0 || (r->target.is_known && r->target.subscriptions == 1))
        return;
    char others[64] = "";
    if (r->target.subscriptions > 1)
        snprintf(others, sizeof others, ", which has %" PRId64 " subscriptions",
                 r->target.subscriptions);
    source_destination_report(
        d, FINDING_WARNING,
        "Letters of the subscription %.*s can be redriven only to its topic %.*s%s. Every "
        "subscription whose rules match receives them again. Rules can test the property %s.",
        TEXT(name), TEXT(d->topic), others, BUS_SUBSCRIPTION_PROPERTY);
}

static void check_consumer(const struct bus_route *r, struct source_destination *d) {
    if (strcmp(r->path, r->final) != 0)
        source_destination_report(d, FINDING_NOTE, "%s forwards its messages to %s.", r->path,
                                  r->final);
    if (r->consumed.refuses_receivers || strstr(r->receiver.error.text, "entity-disabled") != NULL)
        source_destination_report(d, FINDING_WARNING,
                                  "%s is disabled for receiving, so no consumer gets the letters.",
                                  r->final);
    for (size_t i = 0; r->consumed.requires_session && i < d->example_count; i++) {
        if (d->examples[i].key.n > 0)
            continue;
        /* Only a queue refuses them. Behind a topic or forwarding, they are dead-lettered. */
        source_destination_report(d, r->target.requires_session ? FINDING_MISSING : FINDING_WARNING,
                                  "%s requires sessions, but some letters have no session id.",
                                  r->final);
        break;
    }
    if (d->observe_ms > 0 && d->observe_ms < r->consumed.retry_ms)
        source_destination_report(
            d, FINDING_WARNING,
            "The observation period is shorter than the %" PRId64
            " seconds for which %s can retry a message (LockDuration times MaxDeliveryCount).",
            r->consumed.retry_ms / 1000, r->final);
}

/* A letter from an error queue was put there by a framework or by forwarding, which will do so again. */
static void check_way_back(const struct source_config *config, const struct bus_route *r,
                           struct source_destination *d) {
    const struct span errors = span_str(r->consumed.forward_dead_letters_to);
    const bool has_error_queue = bus_collects_error_queue(config, span_str(""));
    if (has_error_queue && d->example_count == 0)
        return;
    for (size_t i = 0; i < d->example_count; i++) {
        const struct span from = d->examples[i].origin.read_from;
        if (from.n > 0 && bus_collects_error_queue(config, from))
            return;
    }
    if (bus_route_is_lost(r))
        source_destination_report(
            d, FINDING_NO_WAY_BACK,
            "%s forwards its messages, so a second failure would happen in an "
            "entity that Nixie cannot identify without the right Manage.",
            r->path);
    else if (errors.n > 0 && !bus_collects_error_queue(config, errors))
        source_destination_report(d, FINDING_NO_WAY_BACK,
                                  "%s forwards its dead letters to %.*s, which the source does not "
                                  "collect, so a second failure would not be seen.",
                                  r->final, TEXT(errors));
    else if (errors.n == 0 && !bus_collects_dead_letters(config, span_str(r->final)) &&
             (r->consumed.is_known || !has_error_queue))
        source_destination_report(d, FINDING_NO_WAY_BACK,
                                  "The source does not collect the dead letters of %s, so a second "
                                  "failure would not be seen.",
                                  r->final);
}

static bool check_rules(struct bus_writer *w, const struct bus_route *r,
                        struct source_destination *d) {
    bool drops_letters = false;
    if (is_subscription(r) && d->example_count > 0 &&
        !bus_rules_test(w, r->path, d, &drops_letters))
        return false;
    if (drops_letters)
        source_destination_report(d, FINDING_BLIND,
                                  "No rule of %s matches some of the letters, so the topic would "
                                  "accept them without delivering them there.",
                                  r->path);
    return true;
}

static bool report_route(struct bus_writer *w, const struct bus_route *r,
                         struct source_destination *d) {
    const struct source_config *config = w->context->config;
    const char *refusal = bus_target_refusal(d->topic);
    if (refusal != NULL || r->sender.error.text[0] != '\0') {
        source_destination_report(d, FINDING_MISSING, "Letters cannot be sent to %.*s: %s",
                                  TEXT(d->topic), refusal ? refusal : r->sender.error.text);
        return true;
    }
    if (w->admin.url.n > 0 && !(r->target.is_known && r->consumed.is_known))
        source_destination_report(d, FINDING_NOTE,
                                  "The settings of %s cannot be read, and were not checked (%s).",
                                  r->final, w->admin.error);
    check_duplicate_detection(config, r, d);
    if (d->is_return)
        return true;
    if (is_subscription(r) && r->receiver.error.is_missing) {
        source_destination_report(
            d, FINDING_BLIND,
            "The subscription %s does not exist, so its consumer would not get the letters.",
            r->path);
        return true;
    }
    check_differences(config, d);
    check_expiry(w, r, d);
    check_subscribers(r, d);
    check_consumer(r, d);
    if (config->dead.count > 0)
        check_way_back(config, r, d);
    return check_rules(w, r, d);
}

bool bus_inspect(void *writer, struct source_destination *destinations, size_t count) {
    struct bus_writer *w = writer;
    bool ok = true;
    for (size_t done = 0; ok && done < count; done += GROUP) {
        const size_t n = MIN(count - done, GROUP);
        struct bus_route *routes = mem_alloc(n * sizeof *routes);
        for (size_t i = 0; i < n; i++)
            routes[i].destination = &destinations[done + i];
        ok = bus_routes_resolve(w, routes, n);
        for (size_t i = 0; ok && i < n; i++)
            ok = report_route(w, &routes[i], &destinations[done + i]);
        free(routes);
    }
    return ok;
}
