/* The interface between the source runner and one kind of broker (docs/sources.md).
 *
 * 1. A connector knows nothing of the engine or the event loop. Its calls block, on threads that the
 *    runner owns. A handle is used by one thread at a time; different handles run concurrently.
 * 2. Every call has a time limit, and returns within about a second once source_is_stopping().
 * 3. A call that returns false or NULL has called source_fail(). The runner then closes the handle and
 *    opens a new one after a delay. Error texts never contain credentials.
 * 4. Spans are borrowed for the call in which they are passed, in both directions. */
#pragma once

#include "base/json.h"
#include "model/metadata/metadata.h"
#include "model/source_record.h"

#include <stdatomic.h>

/* Added to every redriven record as a string header, and reported back in `redrive_mark`. */
#define SOURCE_REDRIVE_HEADER "nixie-redrive"
#define SOURCE_TEXT_MAX 512     /* an error text, with its NUL */
#define SOURCE_IDENTITY_MAX 512 /* bytes of an identity, a position's name or a position's value */

/* -- configuration --------------------------------------------------------------------------- */

struct source_names {
    const char **items;
    size_t count;
};

/* A validated source definition. Immutable; a string that is not set is NULL. */
struct source_config {
    const char *name;
    const char *url;
    struct source_names dead, allow; /* patterns with `*` */
    struct source_names live, watch; /* topics or queues; consumer groups */
    const char *group;               /* consumer group or subscription */
    const char *dlt;
    const struct json *options; /* an object of strings, or NULL */
};

/* Set with `--option NAME=VALUE`. */
struct source_option {
    const char *name; /* may contain `*`; NULL ends the table */
    const char *help;
    bool is_secret; /* the value is the name of a secret */
};

/* The environment of one handle, or of one call without a handle. It outlives the handle. */
struct source_context {
    const struct source_config *config;
    size_t value_bytes_max; /* a longer value cannot be stored whole */
    const atomic_bool *stopping;
    char error[SOURCE_TEXT_MAX];
};

bool source_names_match(struct source_names patterns, struct span name);
const char *source_option(const struct source_config *config, const char *name); /* or NULL */
/* Appends the current value of the secret that an option names; nothing if the option is not set. The
 * runner also reopens the handles when the value changes. */
bool source_secret(struct source_context *context, const char *option, struct buf *out);
/* Sets the error text, and returns false. */
bool source_fail(struct source_context *context, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static inline bool source_is_stopping(const struct source_context *context) {
    return atomic_load(context->stopping);
}

/* -- records --------------------------------------------------------------------------------- */

struct source_record {
    struct span key, value;   /* p is NULL for null, which differs from empty */
    struct metadata metadata; /* standard properties and the header list; `flags` is ignored */
    /* For AMQP, a packed envelope that replaces `metadata` on input. Output has both. */
    struct span envelope;
    struct source_origin origin; /* start from SOURCE_ORIGIN_UNKNOWN */

    /* The rest is input only. Texts may have any length and encoding. */
    bool is_dead;         /* false: a live record, for workers */
    enum reason reason;   /* REASON_NONE: max_retries */
    int64_t died_at;      /* 0: unknown */
    int64_t available_at; /* of a live record; 0: now */
    struct span error_class, error, detail;
    /* If not empty, the record is dropped when one with this identity was stored recently. */
    struct span identity;
    /* The identity is a hash of the content. A repeat is stored, and marked as a possible duplicate if
     * the broker says that it is redelivered. */
    bool is_identity_weak, is_redelivered;
    /* Link a second death to the first: the value of SOURCE_REDRIVE_HEADER, or else the `sent_id` that
     * source_delivery reported. */
    struct span redrive_mark, sent_id;
};

/* Records and positions that become durable together. */
struct source_batch;
/* Copies the record. One that exceeds the limits becomes a dead letter that says so; the result is false if it
 * also had to be truncated, and must therefore not be removed from the broker. */
bool source_batch_add(struct source_batch *batch, const struct source_record *record);
/* Stop adding once this is true, except to complete one of the broker's own batches. */
bool source_batch_is_full(const struct source_batch *batch);
/* A connector with positions calls this after each record, with the position that follows it. It is stored only if
 * the batch needs several log frames. Ignored if no record was added since the last call. */
void source_batch_checkpoint(struct source_batch *batch, struct source_position position);
/* Call once per partition and batch. An empty value deletes the position. */
void source_batch_set_position(struct source_batch *batch, struct source_position position);
/* Whatever the connector appends here is passed to acknowledge(). Not stored. */
struct buf *source_batch_receipt(struct source_batch *batch);
/* Only within skip(): waits until the batch is durable, and empties it. False after source_fail(). */
bool source_batch_commit(struct source_batch *batch);

/* The most records to receive now. With 0, pause that kind but keep the connection alive. */
struct source_demand {
    size_t dead, live;
};

struct source_progress {
    int64_t lag;   /* records still to be read; -1: unknown */
    uint64_t lost; /* removed by the broker before they were read, since the last call */
    char warning[SOURCE_TEXT_MAX]; /* a current problem that does not stop the reader, or empty */
};

enum source_outcome {
    SOURCE_RETRY,   /* not confirmed; it is sent again later */
    SOURCE_SENT,    /* the broker has confirmed it */
    SOURCE_REFUSED, /* retrying cannot help: no such topic, too large */
};

struct source_delivery {
    /* As stored, or edited. The connector strips the framework's headers and any old mark. */
    struct source_record record;
    struct span
        topic;        /* origin.topic or the operator's choice, checked against `allow`; or `dlt` */
    struct span mark; /* for SOURCE_REDRIVE_HEADER; unique per letter and generation; [0-9a-z.-] */
    bool
        is_write_back; /* a dead letter for `dlt`: the record's error members and died_at are set */
    bool may_be_repeat; /* an earlier attempt may have reached the broker */

    enum source_outcome outcome; /* preset to SOURCE_RETRY */
    /* Sent: the `sent_id`, only if the mark might not come back. Otherwise the error. */
    char result[SOURCE_TEXT_MAX];
};

/* Sets the outcome, and as much of the result as fits. */
void source_delivery_settle(struct source_delivery *d, enum source_outcome outcome,
                            struct span result);

struct skip_request;

/* Findings for the operator, from probe() and plan(). */
struct source_report;
/* A topic or queue that matches `dead` or `live`; `records` is -1 if unknown. */
void source_report_topic(struct source_report *report, struct span name, bool is_live,
                         int64_t records);
void source_report_note(struct source_report *report, bool is_warning, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* -- the connector --------------------------------------------------------------------------- */

struct connector {
    const char *name;       /* "kafka" */
    const char *schemes[4]; /* of its URLs, without "://" */
    const struct source_option *options;
    bool removes_records; /* collecting removes them from the broker */
    bool writes_back;     /* supports `dlt` */

    /* Validates the URL and the option values, without I/O. Runs on the event loop. */
    bool (*check)(struct source_context *context);
    /* Tests the connection, and changes nothing on the broker. */
    bool (*probe)(struct source_context *context, struct source_report *report);

    void *(*reader_open)(struct source_context *context, const struct source_position *positions,
                         size_t count);
    /* Waits up to about wait_ms for a first record, then adds those at hand. It is called continually,
     * also while earlier batches await acknowledgement. On failure the batch is dropped. */
    bool (*receive)(void *reader, struct source_demand demand, int wait_ms,
                    struct source_batch *batch);
    /* Called in order, once a batch of this reader that has a receipt is durable. */
    bool (*acknowledge)(void *reader, struct span receipt);
    void (*progress)(void *reader, struct source_progress *ret); /* about once a second */
    void (*reader_close)(void *reader);

    void *(*writer_open)(struct source_context *context);
    /* Sends in order and waits for the outcomes, which count even if the call fails. The deliveries then stay
     * valid until writer_close() returns. */
    bool (*send)(void *writer, struct source_delivery *deliveries, size_t count);
    void (*writer_close)(void *writer);
    /* Optional. Notes for a redrive plan; only `topic` and `consumer` of the targets are set. */
    bool (*plan)(struct source_context *context, const struct source_origin *targets, size_t count,
                 struct source_report *report);

    /* Optional, for `watch`. About once a second, watch() writes one object per stalled partition into
     * an open array, with at least `group`, `topic`, `partition`, `offset` and `lag`. Record contents
     * belong in the member `records`, which only administrators see. */
    void *(*watcher_open)(struct source_context *context);
    bool (*watch)(void *watcher, struct json_writer *stalls);
    void (*watcher_close)(void *watcher);
    /* Optional: POST /sources/{name}/skip. Writes members into the open reply object. */
    bool (*skip)(struct source_context *context, const struct skip_request *request,
                 struct source_batch *batch, struct json_writer *reply);
};

/* The connector for a URL's scheme, or NULL. The table is in connectors.c. */
const struct connector *connector_find(const char *url);
