/* What a message is, in plain structs: the words of design and API, and nothing that acts. Any
 * thread. */
#pragma once

#include "base/bytes.h"
#include "model/excuse.h"
#include "model/lease_origin.h"

#include <stdbool.h>
#include <stdint.h>

/* Stored in the log by number: append only. */
enum state {
    STATE_PENDING = 0,
    STATE_PROCESSING = 1,
    STATE_SUCCEEDED = 2,
    STATE_DEAD = 3,
    STATE_PARKED = 4,
    STATE_DISCARDED = 5,
};
#define STATE_COUNT 6

/* Why a message died. Stored in the log by number: append only. */
enum reason {
    REASON_NONE = 0,
    REASON_MAX_RETRIES = 1,
    REASON_PERMANENT = 2,
    REASON_REJECTED = 3,
    REASON_EXPIRED = 4,
    REASON_MAX_LENGTH = 5,
    REASON_DELIVERY_LIMIT = 6,
    REASON_LEASE_EXPIRED = 7,
    REASON_UNROUTABLE = 8,
    REASON_MANUAL = 9,
};
#define REASON_COUNT 10

/* What happened to a message, one line of its story. Stored in the log by number: append only. */
enum event {
    EVENT_NONE = 0,
    EVENT_CLAIMED = 1,
    EVENT_FAILED = 2,
    EVENT_LEASE_EXPIRED = 3,
    EVENT_RELEASED = 4,
    EVENT_EXPIRED = 5, /* its time to live ran out */
    EVENT_REPLAYED = 6,
    EVENT_SUCCEEDED = 7,
    EVENT_REDRIVEN = 8, /* sent again by a job */
    EVENT_EDITED = 9,   /* a changed copy was sent in its place, by a person */
    EVENT_PATCHED = 10, /* the same, by a job */
    EVENT_DISCARDED = 11,
    EVENT_UNDISCARDED = 12,
    EVENT_DEAD_LETTERED = 13, /* moved to its queue's target when it died */
    EVENT_WITHDRAWN = 14,     /* format 4: dead again without having been sent; `error` says why */
    EVENT_RECALLED = 15,      /* format 4: the kept copy of a sent letter is a dead letter again */
};
#define EVENT_COUNT 16

/* Why a person discarded a dead letter. Stored in the log by number: append only. */
enum discard_reason {
    DISCARD_NONE = 0,
    DISCARD_FIXED = 1,
    DISCARD_OBSOLETE = 2,
    DISCARD_DUPLICATE = 3,
    DISCARD_BAD_DATA = 4,
    DISCARD_TEST = 5,
    DISCARD_OTHER = 6,
};
#define DISCARD_COUNT 7

/* Whose decision a death was. */
enum decider { BY_SYSTEM, BY_RECEIVER, BY_OPERATOR };

/* Where a message stands in a job. Stored in the log by number. */
enum job_part {
    JOB_PART_NONE = 0,      /* in none, or its outcome there is known */
    JOB_PART_REMAINING = 1, /* selected, still to be sent (or discarded) */
    JOB_PART_OPEN = 2,      /* sent, its outcome is awaited */
};

const char *state_name(enum state s);
int state_parse(struct span name); /* -1 when it is none */
const char *reason_name(enum reason r);
const char *event_name(enum event e);
int event_parse(struct span name); /* -1 when it is none */
const char *decider_name(enum decider d);
/* permanent and rejected are the receiver's decision, manual is an operator's, all else the
 * system's. */
enum decider reason_decider(enum reason r);
/* True if an exhausted limit on attempts or deliveries can give this reason. A rejection is one only where it is retried. */
bool reason_may_be_limit(enum reason r);
const char *discard_reason_name(enum discard_reason r); /* "bad data" */
int discard_reason_parse(struct span name);             /* -1 when it is none */
int reason_parse(struct span name);                     /* -1 when it is none */

#define PRIORITY_MAX 9    /* of what comes by HTTP */
#define PRIORITY_MOST 255 /* of all, AMQP's */

/* A message to be accepted. Spans are borrowed for the call. */
struct message_new {
    struct span payload;
    struct span headers; /* a JSON object as text, or empty */
    struct span key;     /* ordering key, or empty */
    struct span idempotency_key;
    struct span envelope;    /* packed (model/metadata/envelope.h), or empty */
    struct span routing_key; /* for a topic, unless the envelope has routing keys */
    uint8_t max_retries;     /* 0 = the queue's */
    uint8_t priority;
    bool priority_is_hint; /* ignored by a queue without priority levels */
    int64_t delay_ms;      /* -1 = the queue's */
    int64_t ttl_ms;        /* -1 = the queue's, 0 = none */
    int64_t ttl_max_ms;    /* an upper bound on that TTL; 0 = none */
    /* For an alert, which is needed most when a backlog fills the memory, and for an admitted transaction. */
    bool ignores_memory_max;
};

/* Stored in the log by number, up to RESULT_SUPERSEDED. */
enum result_kind {
    RESULT_NONE = 0,
    RESULT_STORED = 1,
    RESULT_TOO_LARGE = 2,
    RESULT_DISK_FULL = 3,
    /* It was forwarded, or a newer message with its uid had not succeeded by then, so this success says nothing about the job. */
    RESULT_SUPERSEDED = 4,
    RESULT_LOST,
    RESULT_MASKED,
};

/* What a worker reports with a success. Only RESULT_STORED has a text, which may be empty. */
struct job_result {
    enum result_kind kind;
    struct span text;
};

/* Why a result is omitted. NULL if there was none, or it is stored. */
const char *result_omission_name(enum result_kind kind);

/* The terms of conservation that are totals: of one queue, or of all queues that were deleted. */
struct ledger {
    uint64_t accepted, moved_in;
    uint64_t succeeded, discarded, moved_out;
    uint64_t expired; /* part of discarded: by retention of dead letters */
    /* discards that were undone, since ever; `discarded` is without them */
    uint64_t undiscarded;
};

/* One line of a story, as written and as read. */
struct history_entry {
    enum event event;
    uint32_t attempt; /* the delivery it belongs to; 0 before the first */
    int64_t at;
    int64_t next_at; /* claimed: end of the lease; failed, released: due again; else 0 */
    /* worker: of who did it, for what a person or a job did */
    struct span worker, worker_version;
    /* discarded: error_class is the reason's name, error the text; edited and patched: error is the
     * copy's id; redriven to another queue: error is where from and where to */
    struct span error_class, error, detail;
    struct span fingerprint; /* the worker's own */
    bool is_unconfirmed;     /* succeeded: it was sent to a broker and has not returned */
    /* A failure has neither if the history does not show whether it counted. */
    bool is_counted;
    enum excuse excuse;
};

/* The reason why a pending message cannot be delivered now. */
enum wait_reason {
    WAIT_NONE,
    WAIT_DEFERRED,
    WAIT_UNROUTABLE,
    WAIT_SUSPENDED,
    WAIT_BACKOFF,
    WAIT_DELAY,
    WAIT_KEY,
    WAIT_PAUSED,
    WAIT_BREAKER,
    WAIT_THROTTLED,
    WAIT_MAX_PROCESSING,
    WAIT_MAX_RATE,
};

struct message_wait {
    enum wait_reason reason;
    int64_t until; /* 0 = unknown; for WAIT_SUSPENDED, the latest end */
};

/* Neither is for WAIT_NONE. The summary is one sentence, without a final period. */
const char *wait_reason_name(enum wait_reason reason);
const char *wait_reason_summary(enum wait_reason reason);

/* A place in the order of deaths: (died_at, dead_seq). */
struct letter_place {
    int64_t died_at;
    uint64_t dead_seq;
};

/* A message as it is now. */
struct message_view {
    uint64_t id;
    uint64_t sequence; /* its position in the queue: the id, unless it came from another queue */
    struct span queue;
    enum state state;
    enum reason reason;
    uint8_t retry_count, max_retries, priority;
    bool has_own_max_retries; /* its producer set max_retries */
    uint32_t deliveries;
    uint32_t tries; /* deliveries that count against the limit, including one in progress */
    uint32_t delivery_limit; /* of its queue, on `tries`; 0 = none */
    struct lease_origin lease_origin;
    uint32_t deliveries_before; /* it was last sent again, or on to this queue */
    int64_t created_at, updated_at;
    int64_t retry_after;  /* 0 = none */
    int64_t available_at; /* 0 = now */
    int64_t expires_at;   /* 0 = never */
    int64_t ttl_ms;       /* its time to live, which starts anew when it is sent again; 0 = none */
    int64_t lease_expires_at; /* 0 = neither processing nor a leased dead letter */
    int64_t attempt_max_ms;   /* the time limit of its queue; 0 = none */
    int64_t died_at;          /* 0 = not dead or discarded */
    int64_t first_failed_at;  /* since ever; 0 = never */
    struct span payload, headers, key;
    /* The payload was not read, and its p is NULL: whoever writes the message says here where in the
     * text it belongs; NULL = it is there */
    size_t *payload_place;
    bool is_masked;  /* engine_mask hid part of the payload or headers */
    bool is_emptied; /* succeeded: payload, headers and the like made way, for want of room */
    bool is_damaged; /* its content cannot be read from the disk; implies is_emptied */
    bool has_error;  /* a failure since the last replay: */
    int64_t failed_at;
    struct span error_class, error, detail, fingerprint;
    struct span worker, worker_version; /* of that failure; only known of dead letters */
    struct span holder, holder_version; /* who has it, as far as engine_message_holder said */
    struct message_wait wait;           /* set by engine_message_wait */
    struct job_result result;           /* set by engine_message_result */

    /* the dead letter; all 0 or empty for a message that never died */
    /* Before a move to a dead-letter queue changed them; otherwise the current values. */
    uint8_t source_priority, source_max_retries;
    bool source_has_own_max_retries;
    int64_t source_ttl_ms;
    uint64_t dead_seq;       /* while it is dead or discarded */
    int64_t dead_expires_at; /* when retention discards it, 0 = never; discarded: when it is gone */
    uint64_t group_key;      /* of its cause group, 0 = none; kept until its outcome is known */
    uint32_t redrive_count;  /* replays and redrives; its generation is one more */
    uint32_t job;            /* the last job that took it, 0 = none */
    enum job_part job_part;
    uint64_t edited_to;  /* id of the newest edited copy */
    uint64_t parent_id;  /* of what it is an edited copy of */
    uint64_t publish_id; /* shared by the copies of a published message, or 0 */
    uint64_t origin_id;  /* the id it had where it was imported from, when that is another */
    uint64_t
        failed_id; /* of the message in whose place this copy of its dead letter was redriven, or 0 */
    struct span origin;              /* the queue it was accepted in, when that is another */
    struct span first_origin, trail; /* as in struct record_message; they select masks */
    uint64_t failed_in; /* the number of the queue that it left after its last failure, or 0 */
    enum discard_reason discard_reason;
    struct span envelope; /* packed (model/metadata/envelope.h), or empty */
    /* its queue's dead-letter exchange led nowhere: it is dead, or pending until there is a way */
    bool is_unroutable;
    bool is_letter;     /* dead, or moved to another queue since, and pending there */
    struct span source; /* the queue where it failed, if another queue stores it */
    /* The queues where it may have failed, if that is ambiguous. */
    const struct span *candidates;
    size_t candidate_count;
    /* Like `reason` and `died_at`, but also set while a consumer of the dead-letter queue holds the letter. */
    struct {
        enum reason reason;
        int64_t at;
        struct span queue; /* where it died last, if it has moved since; else empty */
        uint32_t attempts; /* there */
        /* If `deliveries` also counts those that failures of its key's earlier messages caused: the rest. Else 0. */
        uint32_t own_attempts;
    } death;
    bool is_held;                    /* pending: waits behind the head of its key */
    bool is_deferred;                /* only a claim by sequence number takes it */
    bool is_outbound;                /* redriven to a broker (engine/redrive/sources/outbound.c) */
    int64_t kept_until;              /* of a kept copy (engine/kept_copies.h), else 0 */
    struct span provenance;          /* a packed source_origin (model/source_record.h), or empty */
    struct decoded_payload *decoded; /* set by engine_decode, or NULL */
};

/* The name of its state, or for an outbound letter "sending", "sent" or "not_returned". */
const char *message_status_name(const struct message_view *m);

/* Whether JSON holds a payload as text: it is UTF-8, and no longer so than in base64. */
bool payload_is_text(struct span payload);

/* Stored in the log by number: append only. */
enum breaker_state { BREAKER_CLOSED = 0, BREAKER_OPEN = 1, BREAKER_HALF_OPEN = 2 };
const char *breaker_state_name(enum breaker_state s); /* "half_open" */
