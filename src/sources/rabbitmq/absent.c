/* Replaces the connector in a build without AMQP. */
#include "sources/rabbitmq/rabbitmq.h"

static bool refuse(struct source_context *context) {
    return source_fail(context, "this program was built without AMQP");
}

/* The data directory may contain a source that another build has accepted. */
static void *open_writer(struct source_context *context) {
    refuse(context);
    return NULL;
}

static void *open_reader(struct source_context *context, const struct source_position *positions,
                         size_t count) {
    (void)positions, (void)count;
    return open_writer(context);
}

static const struct source_option options[] = {{"*", "ignored", false}, {0}};

const struct connector rabbitmq_connector = {
    .name = "rabbitmq",
    .schemes = {"amqp", "amqps"},
    .options = options,
    .check = refuse,
    .reader_open = open_reader,
    .writer_open = open_writer,
};
