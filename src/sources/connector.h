/* The interface between the source runner and one kind of broker (docs/sources/overview.md).
 *
 * 1. A connector knows nothing of the engine or the event loop. Its calls block, on threads that the
 *    runner owns. A handle is used by one thread at a time; different handles run concurrently.
 * 2. Every call has a time limit, and returns within about a second once source_is_stopping().
 * 3. A call that returns false or NULL has called source_fail(). The runner then closes the handle and
 *    opens a new one after a delay. Error texts never contain credentials.
 * 4. Spans are borrowed for the call in which they are passed, in both directions. */
#pragma once

#include "base/json.h"
#include "model/evidence.h"
#include "model/metadata/metadata.h"
#include "model/source_record.h"

#include <stdatomic.h>

/* Added to every redriven record as a string header, and reported back in `redrive_mark`. */
#define SOURCE_REDRIVE_HEADER "nixie-redrive"
#define SOURCE_UNKNOWN_RETRY_MS 20000 /* assumed for retries that leave no trace */
#define SOURCE_TEXT_MAX 512           /* an error text, with its NUL */
#define SOURCE_IDENTITY_MAX 512 /* bytes of an identity, a position's name or a position's value */

/* -- configuration --------------------------------------------------------------------------- */

struct credential_provider;
struct source_throttle;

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
    const char *outbox;   /* a table */
    bool copies;          /* collect without removing anything from the broker */
    int64_t since;        /* collect only dead letters from this time on; 0: all */
    uint64_t collect_max; /* dead letters; 0: no limit. The runner enforces it through the demand */
    int64_t observe_ms;   /* 0: derived from the broker's retry settings */
    const struct json *options; /* an object of strings, or NULL */
    struct json *queues;        /* the option of that name, parsed; or NULL */
    struct credential_provider *credentials, *registry_credentials; /* sources/auth.h; or NULL */
    struct source_throttle *throttle;                               /* sources/throttle.h */
    void *shared; /* from the connector's shared_new(), or NULL */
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
    bool is_preview; /* with `copies`: the reader of a log must not even report its position */
    char error[SOURCE_TEXT_MAX];
};

bool source_names_match(struct source_names patterns, struct span name);
const char *source_option(const struct source_config *config, const char *name); /* or NULL */
/* Appends the current value of the secret that an option names; nothing if the option is not set. The
 * runner also reopens the handles when the value changes. */
bool source_secret(struct source_context *context, const char *option, struct buf *out);
/* Sets the error text, without the source's tokens, and returns false. */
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
    bool is_dead;       /* false: a live record, for workers */
    enum reason reason; /* REASON_NONE: max_retries */
    int64_t died_at;    /* 0: unknown */
    /* Without died_at: the latest time that the record has; 0: none. It dates only the letters of a backlog. */
    int64_t died_after;
    bool follows_backlog; /* it is known to have arrived after the reader first saw its queue */
    int64_t available_at; /* of a live record; 0: now */
    int64_t ttl_ms;       /* what is left of a live record's time to live; 0: it has none */
    struct span error_class, error, detail;
    /* If not empty, the record is dropped when one with this identity was stored recently. */
    struct span identity;
    /* A hash that is the same whether a dead letter is read with or without `copies`; 0 if positions tell that. */
    uint64_t copy_key;
    /* The identity is a hash of the content. A repeat is stored, and marked as a possible duplicate if
     * the broker says that it is redelivered. */
    bool is_identity_weak, is_redelivered;
    /* Evidence that this is the second death of a sent letter: the value of SOURCE_REDRIVE_HEADER, and the broker's id
     * of the record that failed, in the form of a delivery's `result`. The engine also compares the content. */
    struct span redrive_mark, sent_id;
    /* Evidence that an unmarked record with the same content is another message. */
    int64_t enqueued_at; /* by the broker's clock, not copied from an earlier record; 0: unknown */
    /* If the broker moved the record: a static pattern of the headers that it added. The others are as they were sent. */
    const char *broker_headers;
    bool
        has_dialect_applied; /* by the connector (sources/dialects.h), so source_batch_add does not */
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

#define SOURCE_TOO_LARGE_WARNING                                                                   \
    "a message is too large to store whole and remains in the broker; save and remove it there"

struct source_progress {
    int64_t lag;     /* records still to be read; -1: unknown */
    uint64_t lost;   /* removed by the broker before they were read, since the last call */
    bool is_stalled; /* records wait that cannot be read now, so no observation period ends */
    char warning[SOURCE_TEXT_MAX]; /* a current problem that does not stop the reader, or empty */
    bool is_warning_historical;    /* it concerns only earlier records, so new ones are all read */
};

/* The dead-letter queues that a reader finds. */
struct source_queues;
/* `name` is as in origin.read_from, and may be repeated for each partition. `was_read`: the broker has let this reader read it.
 * `error` is empty unless the queue is missing or forbidden now. A missing queue that matches `dead` may also be left out. */
void source_queues_add(struct source_queues *list, struct span name, bool was_read,
                       const char *error);

enum source_outcome {
    SOURCE_RETRY, /* not attempted if `result` is empty; otherwise not confirmed. It is sent again */
    SOURCE_SENT,  /* the broker has confirmed it */
    SOURCE_REFUSED, /* not stored, and an operator has to act: no such topic, no permission, too large */
    SOURCE_DEFERRED, /* certainly not stored, for a reason that may pass: throttled, not connected. It is sent again */
};

struct source_delivery {
    /* As stored or edited, and prepared for its framework (sources/dialects.h). The connector strips the broker's own
     * failure headers and any old mark. */
    struct source_record record;
    struct span
        topic;        /* origin.topic or the operator's choice, checked against `allow`; or `dlt` */
    struct span mark; /* for SOURCE_REDRIVE_HEADER; unique per letter and generation; [0-9a-z.-] */
    bool
        is_write_back; /* a dead letter for `dlt`: the record's error members and died_at are set */
    /* `topic` is origin.read_from: the record goes back as it was collected, with its failure headers and no new mark. */
    bool is_return;
    bool may_be_repeat; /* an earlier attempt may have reached the broker */
    bool is_forced;     /* it may go to a compacted topic */

    enum source_outcome outcome; /* preset to SOURCE_RETRY */
    /* Sent: the broker's id of the new record, if a dead letter can name it (`sent_id`). Otherwise the error. */
    char result[SOURCE_TEXT_MAX];
    int64_t retry_ms; /* sent: how long the destination's own retries can take; 0: unknown */
};

/* Sets the outcome, and as much of the result as fits. */
void source_delivery_settle(struct source_delivery *d, enum source_outcome outcome,
                            struct span result);
void source_deliveries_settle(struct source_delivery *deliveries, size_t count,
                              enum source_outcome outcome, const char *result);

struct record_address;
struct skip_request;

/* Findings for the operator, from probe(). */
struct source_report;
/* A topic or queue that matches `dead` or `live`; `records` is -1 if unknown. */
void source_report_topic(struct source_report *report, struct span name, bool is_live,
                         int64_t records);
void source_report_note(struct source_report *report, bool is_warning, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* A warning that clients can select by the option's name. The text follows "The option NAME ". */
void source_report_option(struct source_report *report, const char *option, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* -- destinations ---------------------------------------------------------------------------- */

/* A topic or queue that letters are sent to, and the consumer that they failed in. */
struct source_destination {
    struct span topic, consumer; /* the consumer may be unknown */
    bool is_return;              /* as in struct source_delivery */
    uint64_t letters;
    /* Some of the letters, as stored; they differ in dialect, dead-letter topic or routing key. Values may be left out. */
    const struct source_record *examples;
    size_t example_count;
    /* See struct send_target. */
    int64_t framework_retry_ms, original_partition, original_offset, last_died_at;
    bool has_unknown_retries;         /* inspect() may set it too */
    int64_t death_ms, late_return_ms; /* see engine/return_time.h */
    int64_t observe_ms;               /* the setting of the job, or else of the source; 0: none */
    bool keeps_retry_count;           /* the letters are sent with their retries used up */
    struct span patch;                /* of a planned job, or empty */

    /* Set by inspect(), for the duration of a plan. */
    struct source_forecast {
        bool lacks_proof;
        int64_t delay_ms; /* until the broker shows that a quick consumer has taken a letter */
        int64_t retry_ms; /* as in struct source_cohort */
        int64_t sample_retry_ms; /* the minimum that is assumed until a sample has passed */
    } forecast;
    /* Written by source_destination_report. */
    struct buf findings;               /* each a kind (1 byte) and a text with its NUL */
    char blind[SOURCE_TEXT_MAX];       /* the first FINDING_BLIND, or empty */
    char no_way_back[SOURCE_TEXT_MAX]; /* the first FINDING_NO_WAY_BACK, or empty */
};

enum source_finding {
    FINDING_NOTE,
    FINDING_WARNING,   /* known to go wrong here, such as other subscribers */
    FINDING_MISSING,   /* a warning that the destination does not exist, or cannot be reached */
    FINDING_COMPACTED, /* a warning that only forced letters are sent */
    /* A warning that the broker's routes would not return a second failure. An application may, so the letters are only unverified. */
    FINDING_NO_WAY_BACK,
    /* A warning that no proof is possible, for example because the broker would deliver nothing. No sample passes. */
    FINDING_BLIND,
};
/* The text is a whole sentence that names the destination. */
void source_destination_report(struct source_destination *d, enum source_finding kind,
                               const char *format, ...) __attribute__((format(printf, 3, 4)));

/* For a topic with several partitions: reports letters with a key whose partition is unknown. */
void source_destination_check_partitions(struct source_destination *d);

/* The settings of a destination with which a send could do harm (sources/room.h). */
struct destination_limits {
    int64_t messages_max, bytes_max, ttl_ms; /* -1: none */
    bool is_compacted;
};
#define DESTINATION_UNLIMITED ((struct destination_limits){-1, -1, -1, false})

/* A reading of a destination that has a length limit or a time to live. */
struct destination_load {
    int64_t messages; /* -1: the broker does not tell */
    int64_t waiting;  /* the part that no consumer holds, without any lag; -1: not distinguished */
    int64_t prefetch; /* with `waiting`: the most that consumers can hold; -1: unknown */
    int64_t message_bytes;   /* the average size; 0: unknown */
    int64_t total_bytes;     /* they take at most so much; 0: unknown */
    int64_t lag_ms;          /* until `messages` includes a send */
    bool includes_delivered; /* `messages` falls only when a consumer settles one */
    bool lacks_consumer;     /* the broker shows that there is none */
    int64_t settled;         /* a counter of the messages that consumers have settled; -1: none */
    int64_t statistics_at;   /* the connector's own, to read expensive figures less often */
};

/* Letters that a job sent to one destination at about the same time. The broker has confirmed all of them. */
struct source_cohort {
    const struct source_destination *destination;
    const struct span *sent_ids; /* the deliveries' results; none after a restart */
    size_t sent_id_count;
    bool needs_evidence, follows_sample; /* as in struct cohort_view */
    int64_t age_ms;                      /* since the first of them was sent */
    struct buf state;                    /* the connector's, between calls; empty at first */

    enum evidence evidence;
    bool is_settled; /* with EVIDENCE_ACTIVE: the observation period ends with a proof */
    /* Unless proven: a clause such as "the queue orders has no consumer". */
    char reason[SOURCE_TEXT_MAX];
    int64_t retry_ms; /* how much longer retries can delay a second death; 0: unknown or none */
    int64_t settled_retry_ms; /* the same for a letter that `depth` or `is_proven` covers */
    /* Any number that changes when the consumer advances, or while that cannot be known yet. Kept between calls. */
    int64_t progress;
    uint64_t depth; /* unless proven: all messages of the queue, also those in flight; 0: unknown */
    /* Optional output: one for each sent id. Initially false, and kept between calls. */
    bool *is_proven;
};
/* Sets the evidence and the reason. */
void source_cohort_conclude(struct source_cohort *cohort, enum evidence evidence,
                            const char *format, ...) __attribute__((format(printf, 3, 4)));

/* -- the connector --------------------------------------------------------------------------- */

struct connector {
    const char *name;       /* "kafka" */
    const char *schemes[4]; /* of its URLs, without "://" */
    const struct source_option *options;
    /* The options that decide which records a dead-letter queue of a given name delivers. */
    const char *scope_options[2];
    const char *auth_methods[5]; /* the values of the option `auth` (credentials/method.h) */
    /* Optional: the method of a source without that option, or NULL. */
    const char *(*default_auth)(const struct source_config *config);
    /* The URL is not the address that receives the credentials, so the connector validates that address itself. */
    bool derives_endpoint;
    bool is_stable; /* as in docs/reference/stability.md */
    /* It has only check(), probe() and a writer_open() that fails; see sources/runner/outbox.c. */
    bool is_outbox;
    bool removes_records; /* collecting removes them from the broker */
    bool hides_retries;   /* a consumer may settle a record that it will retry later */
    bool writes_back;     /* supports `dlt` */
    bool
        is_log; /* all consumers of a topic read the same record, so their letters of it are sent once */
    const char
        *return_refusal; /* why letters cannot be put back where they were collected, or NULL */

    /* Optional: state that all handles of a source share, with a lock of its own. */
    void *(*shared_new)(void);
    void (*shared_free)(void *shared);

    /* Validates the URL and the option values, without I/O, and refuses `copies` and `since` with the reason if the
     * broker does not allow them. Runs on the event loop. */
    bool (*check)(struct source_context *context);
    /* Tests the connection and the permissions to read and to send, and changes nothing on the broker. */
    bool (*probe)(struct source_context *context, struct source_report *report);

    void *(*reader_open)(struct source_context *context, const struct source_position *positions,
                         size_t count);
    /* Waits up to about wait_ms for a first record, then adds those at hand. It is called continually,
     * also while earlier batches await acknowledgement. On failure the batch is dropped. */
    bool (*receive)(void *reader, struct source_demand demand, int wait_ms,
                    struct source_batch *batch);
    /* Called in order, once a batch of this reader that has a receipt is durable. */
    bool (*acknowledge)(void *reader, struct span receipt);
    void (*progress)(void *reader, struct source_progress *ret);   /* about once a second */
    void (*list_queues)(void *reader, struct source_queues *list); /* after each progress() */
    void (*reader_close)(void *reader);
    /* Optional: replaces source_names_match for the names that list_queues() reports. */
    bool (*matches)(const struct source_config *config, struct source_names patterns,
                    struct span name);

    void *(*writer_open)(struct source_context *context);
    /* One round of sending to one topic: makes as many concurrent or pipelined requests as keep each key in order, waits
     * for their outcomes, and returns after about one round trip. It attempts at least the first delivery; the runner
     * passes the rest again, so pauses and crashes affect only one round. A failed request sets its own deliveries' results.
     * The call fails only if the handle is unusable; outcomes count even then, and the deliveries stay valid until
     * writer_close() returns. A handle serves any topic, and never creates one. */
    bool (*send)(void *writer, struct source_delivery *deliveries, size_t count);
    void (*writer_close)(void *writer);
    /* Optional: called before a round, at most every few seconds, with its first delivery. The limits hold the previous result, or
     * DESTINATION_UNLIMITED, and stay unchanged if the broker does not tell. */
    bool (*read_limits)(void *writer, const struct source_delivery *first,
                        struct destination_limits *limits);
    /* Required if read_limits() can find a length limit or a time to live. The load holds the previous reading. */
    bool (*read_load)(void *writer, const struct source_delivery *first,
                      struct destination_load *load);
    /* The check before a send: reports the findings about any number of destinations. Changes nothing on the broker. */
    bool (*inspect)(void *writer, struct source_destination *destinations, size_t count);
    /* Reads the progress of a cohort's consumer. Called at most once a second, until the cohort is decided. */
    bool (*observe)(void *writer, struct source_cohort *cohort);

    /* Optional, for `watch`. About once a second, watch() writes one object per stalled partition into
     * an open array, with at least `group`, `topic`, `partition`, `offset` and `lag`. Record contents
     * belong in the member `records`, which only administrators see. */
    void *(*watcher_open)(struct source_context *context);
    bool (*watch)(void *watcher, struct json_writer *stalls);
    int64_t (*stall_ms)(const void *watcher); /* after which watch() reports a partition */
    void (*watcher_close)(void *watcher);
    /* Optional: POST /sources/{name}/skip. Writes members into the open reply object. */
    bool (*skip)(struct source_context *context, const struct skip_request *request,
                 struct source_batch *batch, struct json_writer *reply);
    /* Optional: adds the records at these addresses to the batch, in order, as live records. It leaves out those that are gone, may stop
     * early, and changes nothing on the broker. The batch is not stored. */
    bool (*peek)(struct source_context *context, const struct record_address *addresses,
                 size_t count, struct source_batch *batch);
};

/* The connector for a URL's scheme, or NULL. The table is in connectors.c. */
const struct connector *connector_find(const char *url);
