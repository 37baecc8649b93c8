#include "sources/kafka/kafka.h"

#include "sources/kafka/inspect.h"
#include "sources/kafka/options.h"
#include "sources/kafka/reader.h"
#include "sources/kafka/writer.h"

const struct connector kafka_connector = {
    .name = "kafka",
    .schemes = {"kafka", "kafka+ssl"},
    .options = kafka_options,
    .writes_back = true,
    .check = kafka_options_check,
    .probe = kafka_probe,
    .reader_open = kafka_reader_open,
    .receive = kafka_reader_receive,
    .acknowledge = kafka_reader_acknowledge,
    .progress = kafka_reader_progress,
    .reader_close = kafka_reader_close,
    .writer_open = kafka_writer_open,
    .send = kafka_writer_send,
    .writer_close = kafka_writer_close,
    .plan = kafka_plan,
};
