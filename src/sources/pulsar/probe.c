#include "sources/pulsar/probe.h"

#include "base/mem.h"
#include "sources/pulsar/client.h"

#include <stdlib.h>

enum { TESTED_MAX = 10 }; /* topics per permission; a test loads the topic on its broker */

struct topics {
    char *names[PULSAR_TOPICS_MAX];
    size_t count;
};

static void add_topic(void *ctx, const char *topic) {
    struct topics *t = ctx;
    for (size_t i = 0; i < t->count; i++)
        if (strcmp(t->names[i], topic) == 0)
            return;
    if (t->count < PULSAR_TOPICS_MAX)
        t->names[t->count++] = mem_strdup(topic);
}

/* False if a connection failed; that is reported too. */
static bool test_permission(struct pulsar_client *c, const char *topic, bool is_sending,
                            struct source_report *report) {
    struct pulsar_connection *pool = NULL, *owner = pulsar_lookup(c, topic, &pool);
    bool is_granted = owner != NULL;
    if (is_granted && is_sending) {
        Pw__Producer body = PW(producer, .topic = pw_text(topic), .request = ++c->last_id);
        is_granted = pulsar_request(c, owner, PW_COMMAND(.producer = &body)) != NULL;
    } else if (is_granted) {
        char name[PULSAR_NAME_SIZE];
        pulsar_reader_name(c->context->config, name);
        is_granted = pulsar_join(c, owner, topic, name, true) != 0;
    }
    pulsar_disconnect(pool);
    if (!is_granted && c->error == PULSAR_NOT_AUTHORIZED)
        source_report_note(report, true,
                           "The role lacks the permission `%s` on %s. The broker answered: %s.",
                           is_sending ? "produce" : "consume", topic, c->context->error);
    else if (!is_granted && c->error < 0)
        source_report_note(report, true, "The broker of %s cannot be reached: %s.", topic,
                           c->context->error);
    else if (!is_granted)
        source_report_note(report, false, "The permission `%s` on %s could not be tested: %s.",
                           is_sending ? "produce" : "consume", topic, c->context->error);
    return is_granted || c->error >= 0;
}

static bool probe_topics(struct pulsar_client *c, enum pulsar_selection selection,
                         struct source_report *report) {
    const bool is_sending = selection == PULSAR_ALLOWED;
    struct topics *topics = mem_alloc(sizeof *topics);
    bool ok = pulsar_discover(c, selection, add_topic, topics), is_reachable = true;
    if (is_sending && !ok)
        source_report_note(report, true, "The permission `produce` cannot be tested: %s.",
                           c->context->error);
    else if (is_sending && topics->count == 0 && c->context->config->allow.count > 0)
        source_report_note(
            report, false,
            "The permission `produce` is not tested, because no topic matches `allow`.");
    if (ok && topics->count > TESTED_MAX)
        source_report_note(report, false, "The permission `%s` is tested on %d of %zu topics.",
                           is_sending ? "produce" : "consume", TESTED_MAX, topics->count);
    for (size_t i = 0; i < topics->count; i++) {
        if (!is_sending)
            source_report_topic(report, span_str(topics->names[i]), selection == PULSAR_LIVE, -1);
        if (ok && is_reachable && i < TESTED_MAX)
            is_reachable = test_permission(c, topics->names[i], is_sending, report);
        free(topics->names[i]);
    }
    free(topics);
    return ok || is_sending;
}

static void note_retention(const struct source_config *config, struct source_report *report) {
    char subscription[PULSAR_NAME_SIZE];
    pulsar_own_subscription(config, subscription);
    if (config->copies)
        source_report_note(
            report, false,
            "Nixie copies dead letters with a reader, which neither deletes nor keeps "
            "them. It sees those that a subscription or a retention policy keeps.");
    if (!config->copies || config->live.count > 0)
        source_report_note(
            report, false,
            "Nixie acknowledges messages on the subscription %s. Pulsar then deletes them, "
            "unless another subscription or a retention policy keeps them.",
            subscription);
    if (!config->copies && config->dead.count > 0)
        source_report_note(report, true,
                           "Pulsar deletes a dead-letter topic that has no subscription. Set "
                           "initialSubscriptionName to %s in the consumers' dead-letter policy.",
                           subscription);
}

bool pulsar_probe(struct source_context *context, struct source_report *report) {
    struct pulsar_client client;
    bool ok = pulsar_client_init(&client, context) && probe_topics(&client, PULSAR_DEAD, report) &&
              probe_topics(&client, PULSAR_LIVE, report) &&
              probe_topics(&client, PULSAR_ALLOWED, report);
    pulsar_client_release(&client);
    if (ok)
        note_retention(context->config, report);
    return ok;
}
