#include "replica/kafka_health.h"

#include "base/clock.h"
#include "base/hash.h"
#include "base/logging.h"

#include <stdarg.h>
#include <stdio.h>

#define CURRENT_MS 60000 /* librdkafka repeats a lasting connection error every 30 s */
#define LOG_CHANGED_MS 10000
#define LOG_REPEATED_MS 600000

static const struct kafka_error kinds[KAFKA_ERROR_KINDS] = {
    [KAFKA_ERROR_CONNECTION] = {.kind = "connection",
                                .advice = "check the brokers and the network path to them"},
    [KAFKA_ERROR_AUTHENTICATION] =
        {.kind = "authentication",
         .advice = "check the credentials and certificates in kafka-properties",
         .is_critical = true},
    [KAFKA_ERROR_PRODUCE] =
        {.kind = "produce",
         .advice = "check the Write permission and max.message.bytes of the topic; "
                   "after \"Invalid timestamp\", check the clocks of the node and the broker",
         .is_critical = true},
    [KAFKA_ERROR_CONSUME] = {.kind = "consume",
                             .advice =
                                 "check the Read permission of the topic and the broker's disk",
                             .is_critical = true},
    [KAFKA_ERROR_TRIM] = {.kind = "trim",
                          .advice =
                              "grant the Delete permission on the topic; it grows until then"},
    [KAFKA_ERROR_TOPIC] =
        {.kind = "topic",
         .advice =
             "restore the topic settings and permissions listed in docs/operations/kafka-for-clusters.md",
         .is_critical = true},
    [KAFKA_ERROR_REPLICATION] = {.kind = "replication",
                                 .advice =
                                     "keep three replicas in sync, with min.insync.replicas=2"},
    [KAFKA_ERROR_RETENTION] = {.kind = "retention",
                               .advice =
                                   "see Incomplete topic in docs/operations/cluster-recovery.md",
                               .is_critical = true},
};

void kafka_health_init(struct kafka_health *h) {
    pthread_mutex_init(&h->lock, NULL);
    for (int i = 0; i < KAFKA_ERROR_KINDS; i++)
        h->entries[i] = (struct kafka_health_entry){.error = kinds[i]};
}

void kafka_health_release(struct kafka_health *h) {
    pthread_mutex_destroy(&h->lock);
}

void kafka_health_report(struct kafka_health *h, enum kafka_error_kind kind, const char *format,
                         ...) {
    struct kafka_health_entry *e = &h->entries[kind];
    int64_t now = clock_awake_ms();
    pthread_mutex_lock(&h->lock);
    va_list args;
    va_start(args, format);
    vsnprintf(e->error.text, sizeof e->error.text, format, args);
    va_end(args);
    uint64_t hash = hash64(span_str(e->error.text), 0);
    int64_t interval_ms = hash == e->logged_hash ? LOG_REPEATED_MS : LOG_CHANGED_MS;
    if (now >= e->current_until_ms || now - e->logged_ms >= interval_ms) {
        log_warn("kafka: %s", e->error.text);
        e->logged_ms = now;
        e->logged_hash = hash;
    }
    e->error.count++;
    e->current_until_ms = now + CURRENT_MS;
    pthread_mutex_unlock(&h->lock);
}

void kafka_health_resolve(struct kafka_health *h, enum kafka_error_kind kind) {
    struct kafka_health_entry *e = &h->entries[kind];
    pthread_mutex_lock(&h->lock);
    if (clock_awake_ms() < e->current_until_ms)
        log_info("kafka: the %s error is resolved", e->error.kind);
    e->current_until_ms = 0;
    pthread_mutex_unlock(&h->lock);
}

void kafka_health_get(struct kafka_health *h, struct kafka_error ret[static KAFKA_ERROR_KINDS]) {
    int64_t now = clock_awake_ms();
    pthread_mutex_lock(&h->lock);
    for (int i = 0; i < KAFKA_ERROR_KINDS; i++) {
        ret[i] = h->entries[i].error;
        ret[i].is_current = now < h->entries[i].current_until_ms;
    }
    pthread_mutex_unlock(&h->lock);
}
