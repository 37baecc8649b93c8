/* Errors that workers report by a message's id or trace context (docs/workers/reporting-errors.md). Loop thread. */
#pragma once

#include "base/err.h"
#include "model/lease_origin.h"
#include "model/metadata/report_keys.h"

struct engine;

/* Spans are borrowed for the call. Texts must be UTF-8, and are cut to their limits. */
struct error_report {
    struct span queue; /* as the worker knows it; it need not exist. Empty: any permitted queue */
    struct span permitted;  /* the caller's queue patterns (model/access.h) */
    struct span message_id; /* any id of the message, or a task id; may be empty */
    bool is_sender_id;      /* it is certainly not an id that this server assigned */
    bool
        is_external; /* the worker consumes from another broker, so only a collected letter can match */
    /* The trace context that the message carries, in binary; both may be empty. */
    struct span trace_id, parent_span_id;
    int64_t failed_at; /* by the worker's clock; 0 = now */
    struct span error_class, error, detail, fingerprint;
    struct span worker, worker_version;
};

enum report_outcome {
    REPORT_ATTACHED,
    REPORT_WAITING,
    /* The reasons for dropping a report: */
    REPORT_DUPLICATE, /* the attempt already has an error, or a newer report replaced this one */
    REPORT_OBSOLETE,  /* the message has succeeded, or was discarded */
    REPORT_AMBIGUOUS, /* several messages match */
    REPORT_EXPIRED,
    REPORT_OVERFLOW,
};
#define REPORT_OUTCOME_COUNT 7

/* Attaches the error, stores it until its message fails or is collected, or drops it. The caller has authorized `queue`.
 * ERR_INVALID (no id or trace context, or no texts), ERR_DISK_FULL. */
enum err engine_report_error(struct engine *e, int64_t now, const struct error_report *report,
                             enum report_outcome *ret) MUST_CHECK;

struct delivery_ref {
    uint64_t id;
    uint32_t lease; /* as in a receipt */
    struct lease_origin origin;
};
/* False unless the queue has exactly one message in flight. */
bool engine_sole_delivery(const struct engine *e, struct span queue, struct delivery_ref *ret);
/* Stores the report's texts as the error of a delivery in progress, without settling it. They apply if it then fails without an
 * error of its own. ERR_NO_QUEUE, ERR_NO_MESSAGE, ERR_STALE_LEASE, ERR_WRONG_STATE (it is a dead letter), ERR_DISK_FULL. */
enum err engine_attach_error(struct engine *e, int64_t now, struct delivery_ref delivery,
                             const struct error_report *report) MUST_CHECK;

struct report_limits {
    int64_t bytes_max;  /* of all waiting reports */
    int64_t age_max_ms; /* of a waiting report, and of a failure that a report can match */
};
#define REPORT_LIMITS_DEFAULT ((struct report_limits){INT64_C(32) << 20, INT64_C(24) * 3600 * 1000})
void engine_limit_reports(struct engine *e, struct report_limits limits);

struct report_stats {
    uint64_t waiting, waiting_bytes;
    uint64_t outcomes[REPORT_OUTCOME_COUNT]; /* since the start */
    int64_t last_at[REPORT_OUTCOME_COUNT];
};
struct report_stats engine_report_stats(const struct engine *e);
