#include "cycle.h"

#include "base/clock.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/number.h"
#include "cli/bench/load.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

/* A stamp is hexadecimal: the low bits of the monotonic clock in microseconds, then the length. */
enum { TIME_DIGITS = 10, LENGTH_DIGITS = CYCLE_STAMP_BYTES - TIME_DIGITS, DETAIL_BYTES_MAX = 300 };
#define TIME_MASK ((UINT64_C(1) << 4 * TIME_DIGITS) - 1)

struct message {
    struct buf encoded;
    size_t stamp_at, payload_bytes;
};

struct cycle cycle;

static struct message *messages;
static size_t message_count;
static struct load_histogram latencies;
static uint64_t payload_bytes_sent;
static int64_t start_us, last_send_us;
static clock_t start_cpu;

void cycle_fail(const char *what, struct span detail) {
    fprintf(stderr, "cycles: %s", what);
    if (detail.n > 0)
        fprintf(stderr, ": %.*s", (int)(detail.n < DETAIL_BYTES_MAX ? detail.n : DETAIL_BYTES_MAX),
                (const char *)detail.p);
    fputc('\n', stderr);
    exit(1);
}

static void add_message(struct span content, cycle_encoder *encode, bool as_json) {
    cycle_require(content.n <= CYCLE_PAYLOAD_MAX - CYCLE_STAMP_BYTES, "a payload is too large");
    struct buf payload = {.max = SIZE_MAX};
    memset(buf_reserve(&payload, CYCLE_STAMP_BYTES), '#', CYCLE_STAMP_BYTES);
    payload.n = CYCLE_STAMP_BYTES;
    if (as_json) {
        cycle_require(span_is_utf8(content), "a payload is not UTF-8");
        struct json_writer writer;
        payload.n--; /* the stamp overwrites the opening quote */
        json_writer_init(&writer, &payload);
        json_put_string(&writer, content);
        payload.n--;
    } else {
        buf_add_span(&payload, content);
    }
    number_put_hex(payload.n, LENGTH_DIGITS, (char *)payload.p + TIME_DIGITS);

    messages = mem_grow(messages, (message_count + 1) * sizeof *messages);
    struct message *m = &messages[message_count++];
    *m = (struct message){.encoded.max = SIZE_MAX, .payload_bytes = CYCLE_STAMP_BYTES + content.n};
    encode(buf_span(&payload), &m->encoded);
    const uint8_t *stamp = memmem(m->encoded.p, m->encoded.n, payload.p, CYCLE_STAMP_BYTES);
    m->stamp_at = (size_t)(stamp - m->encoded.p);
    buf_release(&payload);
}

static void add_file(const char *path, cycle_encoder *encode, bool as_json) {
    FILE *file = fopen(path, "re");
    if (file == NULL)
        cycle_fail(path, span_str(strerror(errno)));
    char *line = NULL;
    size_t capacity = 0;
    for (ssize_t n; (n = getline(&line, &capacity, file)) > 0;)
        add_message(span_of(line, (size_t)n - (line[n - 1] == '\n')), encode, as_json);
    free(line);
    fclose(file);
    cycle_require(message_count > 0, "the file has no payloads");
}

void cycle_prepare(cycle_encoder *encode, bool as_json) {
    if (cycle.payloads_path != NULL) {
        add_file(cycle.payloads_path, encode, as_json);
        return;
    }
    char *content = mem_alloc(cycle.size);
    load_fill(content, cycle.size);
    add_message(span_of(content, cycle.size - CYCLE_STAMP_BYTES), encode, as_json);
    free(content);
}

void cycle_start(void) {
    start_us = last_send_us = clock_monotonic_us();
    start_cpu = clock();
}

struct span cycle_next_message(void) {
    struct message *m = &messages[cycle.sent++ % message_count];
    last_send_us = clock_monotonic_us();
    number_put_hex((uint64_t)last_send_us, TIME_DIGITS, (char *)m->encoded.p + m->stamp_at);
    payload_bytes_sent += m->payload_bytes;
    return buf_span(&m->encoded);
}

static uint64_t parse_hex(const uint8_t *p, unsigned digits) {
    uint64_t value = 0;
    for (unsigned i = 0; i < digits; i++)
        value = value << 4 | ((p[i] & 15U) + (p[i] > '9' ? 9 : 0));
    return value;
}

size_t cycle_stamped_length(struct span bytes) {
    cycle_require(bytes.n >= CYCLE_STAMP_BYTES, "a received payload has no stamp");
    return parse_hex(bytes.p + TIME_DIGITS, LENGTH_DIGITS);
}

void cycle_receive(struct span payload) {
    if (cycle_stamped_length(payload) != payload.n)
        cycle_fail("a received payload has the wrong length", payload);
    int64_t now_us = clock_monotonic_us();
    int64_t age_us = (int64_t)(((uint64_t)now_us - parse_hex(payload.p, TIME_DIGITS)) & TIME_MASK);
    if (cycle.sent == 0 || age_us > now_us - start_us)
        return;
    cycle_require(++cycle.received <= cycle.sent, "a message was delivered twice");
    load_histogram_add(&latencies, age_us * 1000);
}

static bool has_sent_all(void) {
    return cycle.messages > 0 ? cycle.sent >= cycle.messages
                              : (uint64_t)(last_send_us - start_us) >= cycle.duration_ms * 1000;
}

bool cycle_may_send(uint64_t count) {
    return cycle.sent + count - cycle.confirmed <= cycle.window &&
           cycle.sent + count - cycle.received <= 2 * cycle.window && !has_sent_all();
}

bool cycle_is_done(void) {
    return has_sent_all() && cycle.confirmed == cycle.sent && cycle.received == cycle.sent;
}

void cycle_report(void) {
    double seconds = (double)(clock_monotonic_us() - start_us) / 1e6;
    printf("{\"messages\": %" PRIu64 ", \"payload_bytes\": %" PRIu64
           ", \"seconds\": %.3f, \"messages_per_second\": %.0f, \"p50_ms\": %.3f, "
           "\"p99_ms\": %.3f, \"generator_cpu_seconds\": %.3f}\n",
           cycle.sent, payload_bytes_sent, seconds, (double)cycle.sent / seconds,
           (double)load_histogram_at(&latencies, 0.5) / 1e6,
           (double)load_histogram_at(&latencies, 0.99) / 1e6,
           (double)(clock() - start_cpu) / CLOCKS_PER_SEC);
}
