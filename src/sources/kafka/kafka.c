#include "sources/kafka/kafka.h"

#include "sources/kafka/client.h"
#include "sources/kafka/options.h"
#include "sources/kafka/peek.h"
#include "sources/kafka/probe.h"
#include "sources/kafka/reader.h"
#include "sources/kafka/skip.h"
#include "sources/kafka/watch.h"
#include "sources/kafka/writer.h"
#include "sources/registry.h"

#include <stdlib.h>

static bool check(struct source_context *context) {
    return kafka_options_check(context) && kafka_watch_check(context);
}

static bool probe(struct source_context *context, struct source_report *report) {
    return kafka_probe(context, report) && kafka_watch_probe(context, report) &&
           registry_probe(context, report);
}

const struct connector kafka_connector = {
    .name = "kafka",
    .schemes = {"kafka", "kafka+ssl"},
    .is_stable = true,
    .options = kafka_options,
    .scope_options = {"start"},
    .auth_methods = {"aws", "google", "azure", "oauth2"},
    .writes_back = true,
    .hides_retries = true,
    .is_log = true,
    .return_refusal =
        "collecting removes nothing from Kafka, so the dead-letter topic keeps its own records",
    .shared_new = kafka_shared_new,
    .shared_free = free,
    .check = check,
    .probe = probe,
    .reader_open = kafka_reader_open,
    .receive = kafka_reader_receive,
    .acknowledge = kafka_reader_acknowledge,
    .progress = kafka_reader_progress,
    .list_queues = kafka_reader_list_queues,
    .reader_close = kafka_reader_close,
    .writer_open = kafka_writer_open,
    .send = kafka_writer_send,
    .writer_close = kafka_writer_close,
    .read_limits = kafka_writer_read_limits,
    .inspect = kafka_writer_inspect,
    .observe = kafka_writer_observe,
    .watcher_open = kafka_watcher_open,
    .watch = kafka_watch,
    .stall_ms = kafka_stall_ms,
    .watcher_close = kafka_watcher_close,
    .skip = kafka_skip,
    .peek = kafka_peek,
};
