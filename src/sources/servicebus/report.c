#include "sources/servicebus/report.h"

#include "sources/servicebus/client.h"
#include "sources/servicebus/message.h"

#include <sys/param.h>

enum { TARGETS_MAX = 32 };

#define TEXT(s) (int)MIN((s).n, BUS_NAME_BYTES_MAX), (const char *)(s).p

struct inspector {
    struct source_report *report;
    struct bus_client *client;
    struct bus_link link;
};

/* A broker does not tell over AMQP whether an entity detects duplicates. */
static void note_duplicate_detection(const struct source_config *config,
                                     struct source_report *report) {
    if (bus_keeps_message_id(config))
        source_report_note(report, true,
                           "Redriven messages keep their MessageId. An entity with duplicate "
                           "detection accepts and silently drops those whose id is still in its "
                           "window. Wait until the window has passed, or remove message-id=keep.");
    else
        source_report_note(report, false,
                           "Redriven messages get a new MessageId, so that duplicate detection "
                           "does not drop them. The first id is in the property %s.",
                           BUS_ORIGINAL_ID_PROPERTY);
}

static bool check_target(struct inspector *in, struct bus_origin origin) {
    if (!bus_name_is_valid(origin.target)) {
        source_report_note(in->report, true, "The name %.*s is not valid in Service Bus.",
                           TEXT(origin.target));
        return true;
    }
    if (origin.subscription.n > 0)
        source_report_note(
            in->report, true,
            "Letters of the subscription %.*s can be redriven only to its topic %.*s. Every "
            "subscription whose rules match receives them again, and they are lost if none does. "
            "Rules can test the property %s.",
            TEXT(origin.subscription), TEXT(origin.target), BUS_SUBSCRIPTION_PROPERTY);
    if (!bus_attach(in->client, &in->link, AMQP1_SENDER, origin.target))
        return false;
    if (!in->link.is_attached)
        source_report_note(in->report, true, "Letters cannot be sent to %s: %s", in->link.path,
                           in->link.error.text);
    return true;
}

static bool check_redrive(struct inspector *in, const struct source_config *config,
                          const struct bus_entity *e) {
    if (e->is_live || e->origin.target.n == 0 || config->allow.count == 0)
        return true;
    if (source_names_match(config->allow, e->origin.target))
        return check_target(in, e->origin);
    source_report_note(in->report, true,
                       "Letters of %s cannot be redriven, because `allow` lacks %.*s.", e->path,
                       TEXT(e->origin.target));
    return true;
}

/* As for the reader, an entity that cannot be read is a warning, unless none can. */
static bool check_entities(struct inspector *in, struct source_context *context) {
    const size_t count = bus_entity_count(context->config);
    size_t unreadable = 0;
    for (size_t i = 0; i < count; i++) {
        const struct bus_entity e = bus_entity_at(context->config, i);
        if (!bus_attach(in->client, &in->link, AMQP1_RECEIVER, span_str(e.path)))
            return false;
        if (in->link.is_attached) {
            source_report_topic(in->report, span_str(e.path), e.is_live, -1);
            if (!check_redrive(in, context->config, &e))
                return false;
        } else if (++unreadable < count) {
            source_report_note(in->report, true, "%s cannot be read: %s", e.path,
                               in->link.error.text);
        } else {
            return bus_fail_link(context, &in->link, &in->link.error);
        }
    }
    return true;
}

bool bus_probe(struct source_context *context, struct source_report *report) {
    struct inspector in = {.report = report,
                           .client = bus_client_open(context, (struct bus_handlers){0})};
    bool ok = in.client != NULL && check_entities(&in, context);
    if (ok && context->config->dead.count > 0)
        note_duplicate_detection(context->config, report);
    bus_client_close(in.client);
    return ok;
}

bool bus_plan(struct source_context *context, const struct source_origin *targets, size_t count,
              struct source_report *report) {
    note_duplicate_detection(context->config, report);
    struct inspector in = {.report = report,
                           .client = bus_client_open(context, (struct bus_handlers){0})};
    bool ok = in.client != NULL;
    for (size_t i = 0; ok && i < MIN(count, TARGETS_MAX); i++)
        ok = check_target(&in, (struct bus_origin){targets[i].topic, targets[i].consumer});
    bus_client_close(in.client);
    return ok;
}
