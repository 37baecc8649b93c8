/* The records of the engine and their bytes. Each is an after-image keyed by message id or queue
 * id, never "run this verb again". Pure functions; any thread. Reading checks every length: a
 * record that makes no sense is ERR_CORRUPT, never a crash.
 *
 * What is counted in a queue's ledger follows from the record alone (its queue, event and state),
 * not from what is known of the message: so a record counts the same whether or not the message's
 * own image was already cleaned away. */
#pragma once

#include "base/hash.h"
#include "model/access.h"
#include "model/group_rules.h"
#include "model/policy/backlog_change.h"
#include "model/policy/policy.h"
#include "model/rabbitmq/exchange.h"
#include "model/schedule/cursor.h"
#include "model/schedule/runs.h"
#include "model/triage.h"

/* Stored by number: append only. Each type has a row in engine/store/record_types.c. */
enum record_type {
    RECORD_ENGINE = 1,     /* counters of the whole */
    RECORD_QUEUE = 2,      /* a queue's whole image */
    RECORD_QUEUE_GONE = 3, /* its ledger moves to the engine's */
    RECORD_MESSAGE = 4,    /* a message's whole image, with payload */
    RECORD_STATE = 5,      /* what changed of a message, and the event that changed it */
    RECORD_GONE = 6,       /* messages that are no more */
    RECORD_HISTORY = 7,    /* a line of a carried message's story */
    RECORD_CLEANED = 8,    /* all that lived in a segment stands before this record, above it */
    RECORD_GROUP = 9,      /* a cause group's whole image */
    RECORD_GROUP_GONE = 10,
    RECORD_JOB = 11,         /* a job's whole image */
    RECORD_JOB_LETTERS = 12, /* letters that a job selected */
    RECORD_JOB_SKIP = 13,    /* a letter that a job selected and did not send after all */
    RECORD_JOB_GONE = 14,
    RECORD_AUDIT = 15,         /* who did what: in the same frame as what was done */
    RECORD_EXCHANGE = 16,      /* an exchange's whole image */
    RECORD_EXCHANGE_GONE = 17, /* with all bindings from and to it */
    RECORD_BINDING = 18,
    RECORD_BINDING_GONE = 19,
    RECORD_PATTERN = 20, /* a policy by pattern: its whole image */
    RECORD_PATTERN_GONE = 21,
    RECORD_RUN =
        22, /* messages that were claimed for the first time, or succeeded at that attempt */
    RECORD_PARKED_KEY = 23,         /* a key that a person parked, or parked no more */
    RECORD_TOKEN = 26,              /* format 3: a named token */
    RECORD_TOKEN_GONE = 27,         /* format 3: its revocation */
    RECORD_TOPIC_KEY = 29,          /* format 3: an idempotency key of a topic */
    RECORD_TOPIC_KEYS_EXPIRED = 30, /* format 3: removes the keys that expire by a given time */
    RECORD_SOURCE = 33,             /* format 3: the definition or a position of a source */
    RECORD_REPORT = 36,             /* format 4: an error report that waits for its message */
    RECORD_REPORT_GONE = 37,        /* format 4: its removal, by identity */
    RECORD_KEY_STATE = 40,          /* format 3: the state of a key */
    RECORD_PAYLOAD = 44,            /* format 3: a payload that several messages share */
    RECORD_PAYLOAD_GONE = 45,       /* format 3: compaction found it without references */
    RECORD_SCHEDULE = 46,           /* format 8: the progress of a schedule */
};

/* True if the record can be applied without its data, so that a scan may leave large data unread. */
static inline bool record_data_is_optional(unsigned type) {
    return type == RECORD_MESSAGE || type == RECORD_STATE || type == RECORD_HISTORY ||
           type == RECORD_KEY_STATE || type == RECORD_PAYLOAD;
}

#define RECORD_META_MAX 2048 /* of all but RECORD_GONE and RECORD_JOB_LETTERS */
#define RECORD_GONE_IDS 1000
#define RECORD_GONE_META_MAX (24 + RECORD_GONE_IDS * 8)
#define RECORD_JOB_IDS 1000
#define RECORD_JOB_LETTERS_META_MAX (16 + RECORD_JOB_IDS * 8)

struct record_engine {
    uint64_t next_id;
    uint64_t next_queue;
    uint64_t next_dead_seq;
    uint64_t next_audit;
    uint32_t next_group, next_job;
    uint64_t next_exchange, next_binding;
    uint32_t next_pattern;
    struct ledger deleted;
    uint64_t audit_floor; /* format 3: audit entries below this number were removed; 0 = none */
};

struct record_queue_gone {
    uint64_t queue;
    struct ledger ledger; /* its last */
};

/* What AMQP has to say of a queue. */
struct record_queue_amqp {
    bool is_declared; /* else only the totals count */
    bool durable, exclusive, auto_delete;
    /* It was deleted while non-durable, exclusive or auto-delete, and not declared since. */
    bool was_temporary;
    enum queue_type type;
    struct queue_settings settings; /* of its arguments; its texts are among the queue's spans */
    struct span arguments;          /* a JSON object as text, or empty */
    uint64_t expired, max_length;   /* discarded for it, since ever */
};

struct record_queue {
    uint64_t queue;
    bool dropping; /* deleted; its messages are on their way out */
    int64_t created_at;
    struct span name;
    struct policy policy;
    struct backlog_change backlog_change; /* format 3 */
    struct ledger ledger;
    uint64_t deliveries, failures;
    uint64_t deaths_by[REASON_COUNT];
    uint64_t redriven, redriven_succeeded, redriven_died;
    int64_t paused_at; /* 0 = not paused */
    struct span paused_by, pause_reason;
    struct policy_texts texts;
    enum breaker_state breaker;
    int64_t breaker_at, breaker_until; /* in this state since; open: half open from */
    uint64_t breaker_opened;           /* how often */
    struct span breaker_cause;         /* what opened it last */
    uint64_t alone_claims;             /* of messages handed out alone, near their limit */
    bool has_amqp;
    struct record_queue_amqp amqp;
    int64_t
        deleted_at; /* it only holds its dead letters; 0 = it is in use. Not in the oldest logs */
    struct span extras; /* what front ends keep with it: a JSON object, or empty */
    /* Format 4: a JSON object (alerts/state.h, engine/state/retention_start.h), or empty. */
    struct span alert_state;
    struct letter_place legacy_retention_start; /* format 5; only release 0.5 writes it */
};
#define QUEUE_AMQP_SPANS 3
/* The other four are breaker_cause, extras, extensions and alert_state. */
#define QUEUE_SPANS (POLICY_TEXTS + QUEUE_AMQP_SPANS + 4)

/* What there is of a message once it died. */
struct letter_image {
    int64_t died_at; /* the last time */
    uint64_t dead_seq;
    uint64_t edited_to; /* the newest edited copy, 0 = none */
    uint32_t group;     /* of its cause, 0 = its outcome is known */
    uint32_t job;       /* the last one that took it, 0 = none */
    enum job_part job_part;
    uint32_t fan_out; /* format 5: shared by the copies that a job counts as one letter; 0 = none */
    uint32_t deliveries_before; /* it had when it was last sent again */
    uint16_t redrive_count;
    uint8_t version;  /* of the worker that failed it last: its id in the group */
    bool is_outbound; /* format 3: redriven to a broker, and not dead since */
};
#define VERSION_NONE 255 /* none was given, or no id was free */
#define REDRIVE_COUNT_MOST UINT16_MAX

/* How many unfinished messages of its key there were in a fair queue when a message came, it among them. Stored
 * by number. */
enum crowd {
    CROWD_NONE = 0, /* nobody counts: the queue is not fair, or it has no key */
    CROWD_FEW = 1,
    CROWD_MANY = 2,
    CROWD_MOST = 3,
};

#define OWN_MAX_RETRIES_FORMAT 12

/* The part of a message that changes. */
struct message_image {
    enum state state;
    enum reason reason;
    uint8_t retry_count, max_retries, priority;
    bool has_own_max_retries; /* format 12: its producer set max_retries */
    /* next_at is set by a failure; dead or discarded: it was pending in a dead-letter queue */
    bool is_retry;
    uint32_t deliveries;
    uint16_t untried; /* of them, since it was last sent again: they count for no limit */
    /* Not stored: the phase that a transition has chosen (engine/store/transition.h); 0 = none */
    uint8_t next_phase;
    int64_t updated_at;
    /* pending: claimable from; processing: end of lease; discarded: gone from; dead: when its move to a
     * dead-letter target was deferred; 0 = none */
    int64_t next_at;
    int64_t expires_at;      /* end of its time to live; 0 = none */
    int64_t first_failed_at; /* 0 = it never failed */
    bool is_alone;           /* near its limit after a lease that ran out: handed out alone */
    bool in_company;         /* processing: it was not the only one of its claim */
    bool is_excused;  /* processing: its worker is being stopped: the end of its lease counts not */
    bool is_deferred; /* format 3: only a claim by sequence number takes it */
    bool is_unroutable;  /* dead: its queue's dead-letter exchange led nowhere */
    bool is_ordered;     /* it stands in its key's line: */
    uint64_t order_key;  /* hash of the key */
    uint64_t order_rank; /* its place there: its id, or that of what it is an edited copy of */
    /* Its place among those of its queue, when that is not by its id: a number like an id. */
    uint64_t arrival;
    enum crowd crowd; /* while it is unfinished */
    bool has_letter;  /* it died once, or is the copy of one that did */
    struct letter_image letter;
};

/* A line of a story as stored; `previous` is the position of the line before, 0 = none. */
struct record_event {
    enum event event;
    uint32_t attempt;
    int64_t at, next_at;
    uint64_t previous;
    struct span worker, worker_version, error_class, error, detail;
    struct span fingerprint;  /* of EVENT_CLAIMED: the claim's id, if it has one */
    struct job_result result; /* format 10 (engine/store/results.h) */
};
#define EVENT_SPANS 7

/* How a message's image came to be written. Stored by number: append only. */
enum message_origin {
    MESSAGE_ACCEPTED = 0,
    MESSAGE_CARRIED = 1,  /* moved on by the cleaner: counted before */
    MESSAGE_IMPORTED = 2, /* counted as moved in */
    MESSAGE_MOVED = 3,    /* from another queue: out there, in here */
    MESSAGE_COPIED = 4,   /* an edited copy: accepted, and perhaps open in a job */
};

/* The settings that a moved dead letter had in the queue where it failed. Format 3. */
struct source_image {
    uint64_t queue; /* number; 0 = the record has no such image */
    int64_t ttl_ms;
    uint64_t order_key, order_rank; /* rank 0 = not ordered */
    uint8_t max_retries, priority;
    bool has_own_max_retries; /* format 12 */
};

/* Format 10: the uid in a message's headers (model/uid.h). It is in the meta part, because recovery may leave the data unread, and because
 * it outlives headers that compaction has removed. append_message derives it. */
struct record_uid {
    bool is_set;
    struct hash128 hash;
    uint64_t home; /* the number of the queue in which its producer looks for the message */
};
#define RECORD_UID_BYTES 24

struct record_message {
    uint64_t id;
    uint64_t queue;
    enum message_origin how;
    uint64_t moved_from; /* MESSAGE_MOVED: the queue it left */
    struct message_image image;
    int64_t created_at;
    int64_t ttl_ms;            /* 0 = none; a replay begins it anew */
    int64_t idempotency_until; /* 0 = no key */
    struct hash128 idempotency_hash;
    struct record_uid uid;
    uint64_t crowd_key;  /* hash of queue and key, where the image has a crowd */
    uint64_t parent_id;  /* of what it is an edited copy of, 0 = none */
    uint64_t publish_id; /* format 3: shared by the copies of a published message; 0 = none */
    uint64_t origin_id;  /* imported: the id it had, when it could not keep that; 0 = none */
    /* Format 4: of a further copy of a dead letter, the first id of the message that failed; 0 = none. Excludes origin_id. */
    uint64_t failed_id;
    struct span trail;  /* where it was dead-lettered before: struct trail_entry (record.c) */
    struct span origin; /* name of the queue it was accepted in, when that is another */
    /* format 3: the origin of the message of which this is a fan-out copy, if that is not `origin` */
    struct span first_origin;
    struct span headers, key;
    struct span envelope;   /* packed (model/metadata/envelope.h), or empty */
    struct span provenance; /* format 3: a packed source_origin (model/source_record.h), or empty */
    struct span payload;
    /* Format 3: the number of the RECORD_PAYLOAD that stores `payload`, of which this record then has only the
     * size; 0 = none. Code that replaces the payload must clear it. */
    uint64_t shared_payload;
    /* succeeded, and kept for its idempotency key alone: texts and payload made way */
    bool is_emptied;
    bool is_restored; /* format 4: a seek made this copy of the message `publish_id` */
    struct source_image source;
    /* Format 4: the content was lost with the record at this position, and `payload` is empty; 0 = it is intact. */
    uint64_t damaged_at;
    /* Format 8, only with MESSAGE_CARRIED: the time since which it has been due (engine/state/due_times.h); 0 = not stored. */
    int64_t due_at;
};

/* The effect of a record on the message's job. Stored by number: append only. */
enum job_outcome {
    JOB_OUTCOME_NONE = 0, /* it stays selected or open */
    JOB_OUTCOME_PASSED_ON =
        1, /* it leaves uncounted, and another message stays open in its place */
    JOB_OUTCOME_SENT = 2,
    JOB_OUTCOME_COPY_SENT = 3,
    JOB_OUTCOME_SUCCEEDED = 4,
    JOB_OUTCOME_DIED_AGAIN = 5,
    JOB_OUTCOME_DISCARDED = 6,
    /* Skipped: */
    JOB_OUTCOME_TAKEN = 7,
    JOB_OUTCOME_REPLAYED = 8,
    JOB_OUTCOME_EDITED = 9,
    JOB_OUTCOME_WITHDRAWN = 10,
    /* These two replace an earlier outcome, so the letter has no previous role: */
    JOB_OUTCOME_RESELECTED = 11,    /* it died in a failed sample, and remains again */
    JOB_OUTCOME_RETURNED_LATE = 12, /* it was counted as succeeded, but died again */

    JOB_OUTCOME_UNVERIFIED = 13, /* succeeded, without proof that a consumer took it */
};

struct record_state {
    uint64_t id;
    uint64_t queue;
    struct message_image image;
    enum job_part
        job_was; /* its earlier part in image.letter.job; none if the job counts nothing */
    enum job_outcome job_outcome; /* format 5; without one, the event implies it */
    struct record_event event;    /* EVENT_NONE: not part of the story */
};

struct record_history {
    uint64_t id;
    bool is_error; /* the newest failure */
    struct record_event event;
};

/* What happened at once to messages of a queue that have no other story. */
struct record_run {
    uint64_t queue;
    enum event event; /* EVENT_CLAIMED, EVENT_SUCCEEDED, or EVENT_NONE for an extension */
    int64_t at;
    int64_t until; /* the end of the leases, 0 = there is none */
    /* of a claim: */
    bool in_company;
    struct span worker, worker_version;
    struct span claim_id; /* the record's data; may be empty */
    struct span ids;      /* RUN_ID_BYTES each */
};
#define RUN_ID_BYTES 8

/* Stored by number: append only. */
enum gone_cause {
    GONE_KEPT_LONG_ENOUGH = 1, /* succeeded, and retention is over: already counted as succeeded */
    GONE_RETENTION = 2,        /* dead, and retention is over: discarded, expired */
    GONE_QUEUE_DELETED = 3,    /* unfinished, and its queue was deleted: discarded */
    GONE_DISCARDED = 4,        /* already counted as discarded; it can no longer be undone */
    GONE_PURGED = 5,           /* dead, and purged: discarded */
    GONE_EXPIRED = 6,          /* died of its time to live in a queue that keeps no such letters */
    GONE_MAX_LENGTH = 7,       /* the same, of the queue's length */
    GONE_CLEARED = 8,          /* ready, and its queue was purged by a client: discarded */
};

struct record_gone {
    uint64_t queue;
    enum gone_cause cause;
    /* the job that all of them are in, and where there; 0 = none */
    uint32_t job;
    enum job_part job_part;
    uint32_t count; /* 1..RECORD_GONE_IDS */
    const uint64_t *ids;
};

/* A key of a queue whose messages nobody gets until a person says so. */
struct record_parked_key {
    uint64_t queue;    /* number */
    int64_t parked_at; /* 0 = it is parked no more */
    struct span key, by, reason;
};
#define PARKED_KEY_SPANS 3

/* Its runs also change with each record of their messages. */
struct record_schedule {
    uint64_t queue;
    struct span name;
    bool is_removed;
    uint64_t timing_hash; /* of the definition for which the cursor was started */
    uint64_t skipped;
    struct schedule_cursor cursor;
    struct schedule_runs runs;
};

/* -- topology -------------------------------------------------------------------------------- */

struct record_exchange {
    uint64_t exchange; /* number */
    enum exchange_type type;
    bool durable, auto_delete, internal, has_alternate;
    bool is_delayed;   /* format 3 */
    bool reads_deaths; /* a default exchange's: its vhost takes x-death of clients for its own */
    enum queue_type default_queue_type; /* the same: for queues declared without a type */
    struct span name, alternate, arguments;
};
#define EXCHANGE_SPANS 3

struct record_binding {
    uint64_t binding;     /* number */
    uint64_t source;      /* exchange */
    uint64_t destination; /* queue or exchange */
    bool to_exchange;
    struct span key, arguments;
};

struct record_topic_key {
    struct hash128 hash; /* of the exchange's number and the key */
    uint64_t id;         /* the publish id */
    int64_t until;
};
#define TOPIC_KEY_META_BYTES 32

/* A policy for the queues and exchanges whose names match. */
struct record_pattern {
    uint32_t pattern; /* number */
    struct pattern_policy policy;
};
#define PATTERN_SPANS 4

/* -- cause groups ---------------------------------------------------------------------------- */

#define GROUP_MINUTES 60
#define GROUP_HOURS 24
#define GROUP_VERSIONS_STORED 16

struct group_version {
    struct span name;
    uint64_t total;
};

/* Its totals also grow by each death that names it (a state image that is dead). */
struct record_group {
    uint32_t group;
    uint64_t queue;
    uint64_t key;
    enum reason reason; /* of its first letter */
    bool is_explicit;
    enum group_state state;
    int64_t state_at;
    int64_t first_seen, last_seen;
    int64_t regressed_at, quiet_ms;
    uint64_t total;
    int64_t minute_at, hour_at; /* the number (since the epoch) of the newest in each ring */
    uint32_t minutes[GROUP_MINUTES], hours[GROUP_HOURS]; /* deaths, at (number % size) */
    uint8_t version_count;
    struct group_version versions[GROUP_VERSIONS_STORED];
    struct span title, error_class, owner, note;
    /* Name of the queue where its letters failed, if that is not `queue`. Format 3. */
    struct span source;
    /* From format 4; see diagnosis/fingerprint/cause.h. `site` is 0 without a signature. */
    uint64_t site;
    uint32_t lines;
    struct span pattern, culprit;
    /* From format 4. */
    struct group_rules rules;
    uint64_t moved_in_seq; /* a dead_seq that was allocated when a letter was last moved here */
    int64_t announce_at;   /* as in struct group_view */
    /* From format 5. Without them, the id of a version is its index. */
    bool has_version_ids;
    uint8_t version_ids[GROUP_VERSIONS_STORED];
    /* From format 11. The duration of its acknowledgement, if a person has given one; otherwise 0. */
    int64_t acknowledged_ms;
};

uint8_t record_group_version_id(const struct record_group *r, uint8_t index);
/* VERSION_NONE if the group does not list the version. */
uint8_t record_group_version_index(const struct record_group *r, uint8_t id);
/* Empty if the group does not list the version. */
struct span record_group_version_name(const struct record_group *r, uint8_t id);

/* -- jobs ------------------------------------------------------------------------------------ */

/* Its counts also grow by each record that names it. */
struct record_job {
    uint32_t job;
    enum job_kind kind;
    enum job_state state;
    bool selecting;
    bool sample_passed; /* or there is none */
    bool force, clear_deaths;
    uint64_t queue, to; /* numbers; 0: all queues, each its own */
    uint64_t fence;
    uint64_t rate_milli;
    uint32_t sample, stop_if_ppm;
    enum discard_reason why;
    int64_t created_at, changed_at, ended_at;
    struct job_counts counts;
    uint64_t sent;
    uint64_t redriven_before, at_limit;
    /* what the share of stop_if leaves out: outcomes from before the job was resumed */
    uint64_t succeeded_before, died_before;
    int64_t cursor_died_at; /* selection has reached this place */
    uint64_t cursor_seq;
    uint8_t version_count;
    struct group_version versions[GROUP_VERSIONS_STORED];
    struct span queue_name, to_name, filter, name, actor, reason, patch, stop_reason;
    struct span idempotency_key; /* of the request that made it, or empty */
    /* -- not in the oldest logs */
    int64_t ages_from; /* that ages in its filter count from; there: created_at */
    uint64_t unjudged; /* letters that its filter could not judge */
    bool home;         /* each goes to the queue that it came to first */
    bool hold;         /* it stops behind its sample, for somebody to look */
    /* selecting: what waits in the queue and is no letter becomes one first. Until then cursor_seq and
     * fence are arrivals */
    bool takes_plain;
    bool only_in_use;  /* none goes to a deleted queue that is there for its own letters */
    bool bypass_pause; /* format 3: its sample is delivered from a paused queue */
    /* Format 3: it sends letters to a broker. If `to` is 0, `to_name` is the topic for them. */
    bool is_outbound;
    bool without_evidence, is_return; /* format 4: as in struct job_new */
    /* Format 4: as in struct job_new. The job sends nothing while it awaits the deployment. */
    bool when_deployed, awaits_deployment;
    uint16_t quiet_seconds;
    bool is_adaptive; /* format 5: as in struct job_new */
    /* Format 5: repeated samples of a job with `when_deployed` (engine/redrive/jobs/deployment.c). */
    bool lacks_versions; /* only a probe can show a deployment */
    bool is_probing;     /* the sample is limited to its first letter */
    bool
        is_reselecting; /* it takes back the letters of a failed sample, and has reached the cursor */
    uint8_t failed_samples; /* including probes */
    uint64_t sent_before;   /* the current sample */
    /* Format 7: as in struct job_new. */
    uint32_t observe_seconds;
    bool sends_once;
};

/* Marks them; the job's image in the same frame counts them. */
struct record_job_letters {
    uint32_t job;
    uint32_t count; /* 1..RECORD_JOB_IDS */
    const uint64_t *ids;
};

struct record_job_skip {
    uint32_t job;
    uint64_t id;
    enum job_skip why;
};

/* Writing: fills `meta` and returns its bytes; the data spans to append, in this order, are the
 * caller's: record_*_spans; of state and history those of its event. Others: none. */
#define MESSAGE_SPANS 7
#define GROUP_SPANS (8 + GROUP_VERSIONS_STORED)
#define JOB_SPANS (9 + GROUP_VERSIONS_STORED)
void record_event_spans(const struct record_event *r, struct span ret[static EVENT_SPANS]);
void record_message_spans(const struct record_message *r, struct span ret[static MESSAGE_SPANS]);
/* return how many */
size_t record_group_spans(const struct record_group *r, struct span ret[static GROUP_SPANS]);
size_t record_job_spans(const struct record_job *r, struct span ret[static JOB_SPANS]);
void record_queue_spans(const struct record_queue *r, struct span ret[static QUEUE_SPANS]);
/* The trail of a message: a place it died in, and for what. Appends; false when it is full. */
#define TRAIL_MAX 16
#define TRAIL_ENTRY_BYTES 9
bool trail_add(struct span trail, uint64_t queue, enum reason reason,
               uint8_t ret[static TRAIL_MAX * TRAIL_ENTRY_BYTES], size_t *ret_bytes);
/* The queue number of an entry; 0 past the last one. */
uint64_t trail_queue(struct span trail, size_t index);
/* True when the message died there for that reason and was not rejected since. */
bool trail_has(struct span trail, uint64_t queue, enum reason reason);
/* True when the message died there, for any reason. */
bool trail_includes(struct span trail, uint64_t queue);
/* True when the message was in `to` before it first was in `from`: from there it comes back. */
bool trail_leads_back(struct span trail, uint64_t from, uint64_t to);
size_t record_message_put(uint8_t meta[static RECORD_META_MAX], const struct record_message *r);
size_t record_state_put(uint8_t meta[static RECORD_META_MAX], const struct record_state *r);
size_t record_run_put(uint8_t meta[static RECORD_META_MAX], const struct record_run *r);
size_t record_gone_put(uint8_t meta[static RECORD_GONE_META_MAX], const struct record_gone *r);
size_t record_history_put(uint8_t meta[static RECORD_META_MAX], const struct record_history *r);
size_t record_job_letters_put(uint8_t meta[static RECORD_JOB_LETTERS_META_MAX],
                              const struct record_job_letters *r);
void record_exchange_spans(const struct record_exchange *r, struct span ret[static EXCHANGE_SPANS]);
void record_pattern_spans(const struct record_pattern *r, struct span ret[static PATTERN_SPANS]);
void record_parked_key_spans(const struct record_parked_key *r,
                             struct span ret[static PARKED_KEY_SPANS]);

/* Reading: spans point into meta and data. `data.p` may be NULL (big data left unread): then the
 * data's spans are {NULL, n}. */
enum err record_message_get(struct span meta, struct span data,
                            struct record_message *ret) MUST_CHECK;
enum err record_state_get(struct span meta, struct span data, struct record_state *ret) MUST_CHECK;
enum err record_run_get(struct span meta, struct span data, struct record_run *ret) MUST_CHECK;
/* The same without checking each id, for an intact record that has been applied. */
enum err record_run_get_event(struct span meta, struct span data,
                              struct record_run *ret) MUST_CHECK;
void run_id_put(uint8_t out[static RUN_ID_BYTES], uint64_t id);
uint64_t run_id(const struct record_run *r, size_t i);
/* The line of each message's story, and what it takes when it is written by itself. */
struct record_event run_event(const struct record_run *r);
size_t run_event_bytes(const struct record_run *r);
/* The ids are copied into `ids`, which ret then points to. */
enum err record_gone_get(struct span meta, uint64_t ids[static RECORD_GONE_IDS],
                         struct record_gone *ret) MUST_CHECK;
enum err record_history_get(struct span meta, struct span data,
                            struct record_history *ret) MUST_CHECK;

/* For copying records without decoding them: */
/* True if compaction wrote this message record, and the members that can change still have these values. It does not
 * compare `untried`, which changes only together with the rest of the image. */
bool record_message_is_current(struct span meta, uint64_t id, uint64_t queue, int64_t due_at,
                               const struct message_image *image, int64_t idempotency_until);
/* The position of the preceding history record; UINT64_MAX if `meta` is too short. */
uint64_t record_history_previous(struct span meta);
/* Copies `meta` into `out`, with another such position. */
struct span record_history_relink(uint8_t out[static RECORD_META_MAX], struct span meta,
                                  uint64_t previous);

enum err record_cleaned_get(struct span meta, uint64_t *ret_segment) MUST_CHECK;
/* The ids as in record_gone_get. */
enum err record_job_letters_get(struct span meta, uint64_t ids[static RECORD_JOB_IDS],
                                struct record_job_letters *ret) MUST_CHECK;

/* Stored by number: append only. */
enum source_entry_kind {
    SOURCE_ENTRY_DEFINITION = 0, /* removing it removes all entries of the source */
    SOURCE_ENTRY_PAUSED = 1,
    SOURCE_ENTRY_WRITE_BACK = 2, /* the last dead letter that was written back */
    SOURCE_ENTRY_POSITION = 3,
    SOURCE_ENTRY_SCHEMA = 4,    /* from the source's schema registry */
    SOURCE_ENTRY_COLLECTED = 5, /* format 4: the number of letters that count for `max` */
    /* Format 4: removes all entries but positions and receipts. Its value is the queue's number and the kind of broker. */
    SOURCE_ENTRY_REMOVED = 6,
    SOURCE_ENTRY_RECEIPTS = 7, /* format 9: a page of model/outbox/receipts.h */
};

/* Its data is the name, then the value. An empty value removes the entry. */
struct record_source {
    enum source_entry_kind kind;
    struct span source, name, value;
};
#define RECORD_SOURCE_META_BYTES 8 /* without the source's name */

#define REPORT_KEYS 2

/* The texts are its data. */
struct record_report {
    uint64_t keys[REPORT_KEYS]; /* model/metadata/report_keys.h; the second is a fallback, or 0 */
    int64_t received_at;
    struct span queue, permitted; /* as in struct error_report */
    struct record_event failure;  /* its texts, and in `at` the time by the worker's clock */
    bool is_external;             /* as in struct error_report */
};

/* Its data is the state. */
struct record_key_state {
    uint64_t queue;
    int64_t updated_at; /* 0 removes the state */
    struct span key, state;
    uint64_t
        lost_key; /* format 4: the hash of a key that cannot be read; it replaces `key` in a removal */
};
static inline uint64_t key_state_hash(const struct record_key_state *r) {
    return r->lost_key != 0 ? r->lost_key : hash64(r->key, r->queue);
}
#define RECORD_KEY_STATE_META_MAX (21 + LIMIT_KEY)
