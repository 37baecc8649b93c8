#include "sources/rabbitmq/statistics.h"

#include "base/clock.h"
#include "sources/rabbitmq/management.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

enum { DELAY_MS = 10000 }; /* twice the default interval at which RabbitMQ collects statistics */

struct figures {
    int64_t delivered, acknowledged; /* counters; a redelivery is not counted */
    int64_t unfinished; /* unacknowledged, or handed back by a consumer that has gone */
    bool has_priorities;
};

/* The API omits a counter that is 0. */
static int64_t read_count(const struct json *object, const char *name) {
    const struct json *value = json_get(object, name);
    return json_is(value, JSON_INTEGER) ? MIN(MAX(json_integer(value), 0), INT64_MAX / 8) : 0;
}

static bool read_figures(const struct rabbit_client *c, struct span name, struct figures *ret) {
    struct json *queue = rabbit_management_queue(
        c, name, "arguments,consumers,messages_ready,messages_unacknowledged,message_stats");
    const struct json *counters = json_get(queue, "message_stats");
    *ret = (struct figures){
        .delivered = read_count(counters, "deliver_get") - read_count(counters, "redeliver"),
        .acknowledged = read_count(counters, "ack") + read_count(counters, "deliver_no_ack") +
                        read_count(counters, "get_no_ack"),
        .unfinished =
            read_count(queue, "messages_unacknowledged") +
            (read_count(queue, "consumers") == 0 ? read_count(queue, "messages_ready") : 0),
        .has_priorities = json_get(json_get(queue, "arguments"), "x-max-priority") != NULL};
    const bool ok = json_is(json_get(queue, "messages_unacknowledged"), JSON_INTEGER);
    json_free(queue);
    return ok;
}

static void begin_phase(struct rabbit_statistics *s, int64_t ahead) {
    s->current_at = clock_awake_ms() + DELAY_MS;
    s->ahead = ahead;
    s->baseline = -1;
}

static int64_t count_down(struct rabbit_statistics *s, int64_t counter) {
    if (s->baseline < 0)
        s->baseline = MAX(counter, 0);
    return MAX(s->ahead - MAX(counter - s->baseline, 0), 0);
}

/* In a queue without priorities, every delivery brings the sample one place closer to the head. */
static void count_deliveries(struct rabbit_statistics *s, const struct rabbit_client *c,
                             struct drain_reading reading, struct source_sample *sample) {
    struct figures f;
    sample->is_too_early = clock_awake_ms() < s->current_at;
    if (sample->is_too_early || !read_figures(c, reading.queue, &f) || f.has_priorities)
        return;
    reading.depth = count_down(s, f.delivered);
    if (reading.depth < sample->ahead)
        drain_update(&(struct drain){0}, reading, sample);
}

static void count_acknowledgements(struct rabbit_statistics *s, const struct rabbit_client *c,
                                   struct span queue, struct source_sample *sample) {
    struct figures f;
    sample->evidence = EVIDENCE_WAITING;
    sample->ahead = -1;
    sample->is_too_early = clock_awake_ms() < s->current_at;
    char *error = c->context->error;
    error[0] = '\0';
    if (sample->is_too_early || !read_figures(c, queue, &f)) {
        snprintf(sample->reason, sizeof sample->reason,
                 "the management API has no current statistics of the queue %.*s yet%s%.300s",
                 (int)queue.n, queue.p, error[0] != '\0' ? ": " : "", error);
        return;
    }
    if (s->baseline < 0)
        s->ahead = f.unfinished;
    const int64_t left = count_down(s, f.acknowledged);
    sample->ahead = MIN(left, f.unfinished);
    if (sample->ahead == 0)
        sample->evidence = EVIDENCE_TAKEN;
    else
        snprintf(sample->reason, sizeof sample->reason,
                 "the consumers of the queue %.*s have not acknowledged %" PRId64
                 " message%s, which may include the sample",
                 (int)queue.n, queue.p, sample->ahead, sample->ahead == 1 ? "" : "s");
}

void rabbit_statistics_update(struct rabbit_statistics *s, const struct rabbit_client *c,
                              bool is_first, struct drain_reading reading,
                              struct source_sample *sample) {
    if (is_first) {
        struct figures f;
        s->is_available =
            rabbit_has_management(c->context->config) && read_figures(c, reading.queue, &f);
        begin_phase(s, reading.depth);
    }
    if (!s->is_available || sample->evidence == EVIDENCE_UNAVAILABLE)
        return;
    if (!s->is_delivered && sample->evidence == EVIDENCE_WAITING)
        count_deliveries(s, c, reading, sample);
    if (!s->is_delivered && sample->evidence == EVIDENCE_TAKEN) {
        s->is_delivered = true;
        begin_phase(s, 0);
    }
    if (s->is_delivered)
        count_acknowledgements(s, c, reading.queue, sample);
}
