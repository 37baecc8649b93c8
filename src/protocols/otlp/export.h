/* Extracts the consumer spans and the exceptions from an OTLP export request, and discards everything else. Time is
 * linear in the inflated body, apart from sorting the exceptions. Pure functions; any thread. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"

#define OTLP_RECORDS_MAX 50000       /* consumer spans or exceptions in one request */
#define OTLP_JSON_VALUES_MAX 2000000 /* in one request; each takes up to 64 bytes during parsing */
#define OTLP_NAME_BYTES_MAX 255      /* a longer message id or destination is ignored */

enum otlp_signal { OTLP_TRACES, OTLP_LOGS };

struct otlp_request {
    enum otlp_signal signal;
    bool is_json, is_gzip;
    struct span body;
    size_t bytes_max; /* of the inflated body */
};

/* All zeros if unknown. */
struct span_context {
    uint8_t trace_id[16], span_id[8];
};

bool span_context_is_valid(const struct span_context *c);

/* Identifies the message that a worker was processing. Any member may be missing. */
struct otlp_target {
    struct span message_id, destination;
    bool is_queue;              /* the destination is certainly the queue or subscription */
    bool is_sender_id;          /* the sender chose the message id, and not a broker */
    bool is_external;           /* this server does not speak the broker's protocol */
    struct span_context parent; /* the trace context that the message carried */
};

bool otlp_target_is_known(const struct otlp_target *t);

/* The texts are UTF-8, and within the limits of a stored failure. */
struct otlp_exception {
    struct span type, message; /* of the root cause */
    struct span stacktrace, worker, worker_version;
    int64_t time;    /* by the worker's clock; 0 if unknown */
    bool is_outcome; /* recorded by the instrumentation or the framework, not the application */
};

/* Ranks the exceptions of one span; higher is better. An outcome is above all others, and then a later one above an earlier. */
uint64_t otlp_exception_rank(const struct otlp_exception *e);

/* A consumer span, or a log record with an exception. */
struct otlp_record {
    bool is_span;
    bool is_outranked; /* by another log record of its span in this request */
    struct span_context context;
    struct otlp_target target;
    const struct otlp_exception *exception; /* NULL for a span without one */
};

/* Owns everything that its records point to. */
struct otlp_export {
    struct otlp_record *records;
    size_t count;
    uint64_t item_count; /* all spans or log records of the request */
    struct arena arena;
    char error[160];
};

/* ERR_INVALID or ERR_TOO_LARGE, with `error` set and no records. Release the export in either case. */
enum err otlp_export_decode(const struct otlp_request *r, struct otlp_export *ret) MUST_CHECK;
void otlp_export_release(struct otlp_export *e);
