/* cycles: sends, receives and acknowledges messages on a server at 127.0.0.1, and prints throughput and latency as JSON. */
#include "cycle.h"

#include "base/number.h"
#include "cli/bench/load.h"

#include <stdio.h>

static const char usage[] =
    "usage: cycles http|redis|sqs|amqp|amqp1|nats|pubsub PORT [OPTION VALUE]...\n"
    "  --queue NAME      created if necessary (default cycles)\n"
    "  --size BYTES      of each payload, 16 to 100000 (default 256)\n"
    "  --payloads FILE   one payload per line, instead of --size\n"
    "  --ms N            duration in milliseconds (default 2000)\n"
    "  --messages N      number of messages, instead of --ms\n"
    "  --connections N   http, redis, sqs: each has one request in flight (default 64)\n"
    "  --window N        the others: unconfirmed messages, and the prefetch (default 512)\n"
    "  --reject-every N  amqp: one message in N is rejected into the queue cycles-dead\n"
    "  --batch N         sqs, pubsub: messages per request (default 1)\n"
    "  --streams N       pubsub: StreamingPull calls (default 1)\n";

static const struct {
    const char *name;
    void (*run)(void);
} protocols[] = {
    {"amqp", run_amqp},     {"amqp1", run_amqp1}, {"http", run_http}, {"nats", run_nats},
    {"pubsub", run_pubsub}, {"redis", run_redis}, {"sqs", run_sqs},
};

static const struct {
    const char *name;
    uint64_t *value, min, max;
} numbers[] = {
    {"--size", &cycle.size, CYCLE_STAMP_BYTES, CYCLE_PAYLOAD_MAX},
    {"--ms", &cycle.duration_ms, 1, UINT32_MAX},
    {"--messages", &cycle.messages, 1, UINT32_MAX},
    {"--connections", &cycle.connections, 1, LOAD_CONNECTIONS_MAX},
    {"--window", &cycle.window, 1, UINT16_MAX},
    {"--reject-every", &cycle.reject_every, 1, UINT32_MAX},
    {"--batch", &cycle.batch, 1, CYCLE_BATCH_MAX},
    {"--streams", &cycle.streams, 1, 100},
};

static bool set_option(const char *name, const char *value) {
    if (strcmp(name, "--queue") == 0) {
        cycle.queue = value;
        return strlen(value) <= 80;
    }
    if (strcmp(name, "--payloads") == 0) {
        cycle.payloads_path = value;
        return true;
    }
    for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++) {
        if (strcmp(name, numbers[i].name) == 0)
            return number_parse(span_str(value), numbers[i].max, numbers[i].value) &&
                   *numbers[i].value >= numbers[i].min;
    }
    return false;
}

int main(int argc, char **argv) {
    cycle = (struct cycle){.queue = "cycles",
                           .size = 256,
                           .duration_ms = 2000,
                           .connections = 64,
                           .window = 512,
                           .batch = 1,
                           .streams = 1};
    bool is_valid = argc >= 3 && argc % 2 == 1;
    for (int i = 3; is_valid && i < argc; i += 2)
        is_valid = set_option(argv[i], argv[i + 1]);
    for (size_t i = 0; is_valid && i < sizeof protocols / sizeof protocols[0]; i++) {
        if (strcmp(argv[1], protocols[i].name) == 0) {
            cycle.port = argv[2];
            protocols[i].run();
            return 0;
        }
    }
    fputs(usage, stderr);
    return 2;
}
