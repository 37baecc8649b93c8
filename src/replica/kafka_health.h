/* Errors that Kafka reported to one node, by kind: the common source for the server log, the
 * metrics and the doctor. Any thread. */
#pragma once

#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>

#define KAFKA_TROUBLE 512

enum kafka_error_kind {
    KAFKA_ERROR_CONNECTION,
    KAFKA_ERROR_AUTHENTICATION,
    KAFKA_ERROR_PRODUCE,
    KAFKA_ERROR_CONSUME,
    KAFKA_ERROR_TRIM,
    KAFKA_ERROR_TOPIC,
    KAFKA_ERROR_REPLICATION,
    KAFKA_ERROR_RETENTION,
    KAFKA_ERROR_KINDS
};

struct kafka_error {
    const char *kind;   /* metric label; static */
    const char *advice; /* for the operator; static */
    bool is_critical;   /* stops the node's work or endangers data */
    uint64_t count;
    bool is_current;          /* occurred in the last minute and is not known to be resolved */
    char text[KAFKA_TROUBLE]; /* of the latest occurrence */
};

struct kafka_health {
    pthread_mutex_t lock;
    struct kafka_health_entry {
        struct kafka_error error;
        int64_t current_until_ms, logged_ms;
        uint64_t logged_hash;
    } entries[KAFKA_ERROR_KINDS];
};

void kafka_health_init(struct kafka_health *h);
void kafka_health_release(struct kafka_health *h);

/* Counts an error and logs it. Log lines are rate-limited per kind. */
void kafka_health_report(struct kafka_health *h, enum kafka_error_kind kind, const char *format,
                         ...) __attribute__((format(printf, 3, 4)));
void kafka_health_resolve(struct kafka_health *h, enum kafka_error_kind kind);
void kafka_health_get(struct kafka_health *h, struct kafka_error ret[static KAFKA_ERROR_KINDS]);
