#include "sources/connector.h"
#include "sources/kafka/kafka.h"
#include "sources/postgres/postgres.h"
#include "sources/pubsub/pubsub.h"
#include "sources/pulsar/pulsar.h"
#include "sources/rabbitmq/rabbitmq.h"
#include "sources/servicebus/servicebus.h"
#include "sources/sqs/sqs.h"

static const struct connector *const connectors[] = {
    &kafka_connector,    &postgres_connector,   &pubsub_connector, &pulsar_connector,
    &rabbitmq_connector, &servicebus_connector, &sqs_connector,    NULL,
};

const struct connector *connector_find(const char *url) {
    const char *end = strstr(url, "://");
    for (const struct connector *const *c = connectors; end && *c; c++)
        for (size_t i = 0; i < sizeof(*c)->schemes / sizeof(*c)->schemes[0] && (*c)->schemes[i];
             i++)
            if (span_equal_str(span_of(url, (size_t)(end - url)), (*c)->schemes[i]))
                return *c;
    return NULL;
}
