/* The state of one engine: what is in memory of queues, messages, cause groups, jobs and the audit,
 * and apply, the only code that changes it. It does not know the verbs. Internal to src/engine/.
 *
 * A message is a slot of 56 bytes; what a message needs beyond that (a time, a lease, a failure)
 * sits in its `extra`, and what there is of it since it first died in its `letter`. Payloads,
 * headers and texts stay in the log. Each slot is in exactly one ordered set of its queue; the set
 * follows from its state and `aside`. engine/store/transition.c has the table of its life cycle.
 *
 * S1 count[] of a queue equals the sizes of its sets; count and open of a cause group equal the
 *    letters that name it. A letter that moved to another queue is pending there, and counts as one while
 *    it is: then its image has a dead_seq, which only its copies share (letter_copies.h).
 * S2 a timer exists exactly for what has a time.
 * S3 what is counted in a ledger, a group's total or a job's counts follows from the record alone
 *    (log/record.h).
 * S4 `aside` (waiting, kept) is derived from the image and `now`: no record changes it, and it is
 *    not part of the checksum.
 * S5 the counts of a job add up after every frame (job_counts_hold); what remains in it is exactly
 *    the dead letters that say so. */
#pragma once

#include "base/hash.h"
#include "base/hash_index.h"
#include "base/rng.h"
#include "base/timers.h"
#include "engine/state/archive_coverage.h"
#include "engine/state/audit_table.h"
#include "engine/state/by_name.h"
#include "engine/state/causes.h"
#include "engine/state/crowds.h"
#include "engine/state/declaration.h"
#include "engine/state/destinations.h"
#include "engine/state/due_times.h"
#include "engine/state/engine_record.h"
#include "engine/state/evictable.h"
#include "engine/state/fan_outs.h"
#include "engine/state/footprint.h"
#include "engine/state/group_index.h"
#include "engine/state/group_letters.h"
#include "engine/state/group_table.h"
#include "engine/state/guard_stats.h"
#include "engine/state/holders.h"
#include "engine/state/job_sending.h"
#include "engine/state/job_table.h"
#include "engine/state/job_window.h"
#include "engine/state/key_holds.h"
#include "engine/state/key_table.h"
#include "engine/state/keys.h"
#include "engine/state/letter_copies.h"
#include "engine/state/letter_lease.h"
#include "engine/state/lines.h"
#include "engine/state/noted.h"
#include "engine/state/objective_state.h"
#include "engine/state/parked_keys.h"
#include "engine/state/payload_table.h"
#include "engine/state/phase.h"
#include "engine/state/place.h"
#include "engine/state/queue_memory.h"
#include "engine/state/queue_table.h"
#include "engine/state/renumbered.h"
#include "engine/state/report_table.h"
#include "engine/state/retention_start.h"
#include "engine/state/retry_causes.h"
#include "engine/state/runs.h"
#include "engine/state/schedule_table.h"
#include "engine/state/seen.h"
#include "engine/state/send_order.h"
#include "engine/state/sets.h"
#include "engine/state/slots.h"
#include "engine/state/source_table.h"
#include "engine/state/suspended.h"
#include "engine/state/token_table.h"
#include "engine/state/topology_table.h"
#include "engine/state/uids.h"
#include "engine/state/unseen_state.h"
#include "log/log.h"
#include "log/record.h"
#include "model/policy/defaults.h"
#include "model/policy/rules.h"
#include "model/triage.h"

struct slot {
    uint64_t id : 53;
    uint64_t state : 3;
    /* In SET_WAITING, SET_KEPT, SET_UNSENT or SET_DEAD_ASIDE, according to its state */
    uint64_t aside : 1;
    /* ready: redriven by a job that still counts on it: goes behind all others, but for its share */
    uint64_t behind : 1;
    uint64_t again : 1;    /* ready: a retry */
    uint64_t held : 1;     /* pending: waits behind the head of its key */
    uint64_t returned : 1; /* ready: it was handed out here before */
    /* ready: it died, and it, or its edited copy, was sent again; or it has waited for its time */
    uint64_t stays : 1;
    uint64_t by_hand : 1;   /* pending: held because its key is parked, in a queue without order */
    uint64_t is_shared : 1; /* its payload is in a record of its own (payload_table.h) */
    uint64_t updated_at : 42; /* milliseconds since the epoch: until the year 2109 */
    uint64_t deliveries : 22;
    uint64_t position8 : 55; /* of its whole image in the log, / 8 */
    /* Its producer set max_retries, which was therefore not taken from a queue. */
    uint64_t has_own_max_retries : 1;
    uint64_t max_retries : 8;
    uint32_t bytes8 : 30; /* of that record, / 8 */
    /* Not durable (suspended.h): */
    uint32_t is_suspended : 1;  /* in SET_WAITING: a retry that is due, but awaits evidence */
    uint32_t was_suspended : 1; /* ready: in LANE_RESUMED */
    uint32_t payload_bytes;
    uint32_t queue;       /* place in the queue table */
    uint32_t left, right; /* in its set */
    uint32_t extra;       /* 0 = none */
    uint32_t next;        /* in the chain of its id, or of the free slots */
    uint16_t untried;     /* deliveries that came back and count for no limit */
    uint8_t priority;
    uint8_t crowd : 2;         /* enum crowd */
    uint8_t is_kept_copy : 1;  /* in SET_SENT */
    uint8_t is_resent : 1;     /* in PHASE_RESENT or PHASE_UNSENT */
    uint8_t has_successor : 1; /* delivery/successor.h */
    /* Hints that are not durable: */
    uint8_t was_extended : 1; /* updated_at may be well after the claim */
    uint8_t lost_worker : 1;  /* if it is isolated, the reason is that its worker died */
    uint8_t has_no_grace : 1; /* its claim lacked `knows_time_limit` */
};
#define UPDATED_AT_MOST ((UINT64_C(1) << 42) - 1)
#define IDEMPOTENCY_UNTIL_MAX ((UINT64_C(1) << 48) - 1) /* above LIMIT_TIME_MS */
#define EXTRA_TIME_MAX ((INT64_C(1) << 55) - 1)         /* the same */
#define EXTRA_POSITION_MAX ((UINT64_C(1) << 56) - 1)
#define BYTES8_MAX ((UINT32_C(1) << 30) - 1)
#define POSITION8_MOST ((UINT64_C(1) << 55) - 1)
_Static_assert(sizeof(struct slot) == 56, "the memory of a pending message is a promise");

/* The small members fill the words of the large ones. */
struct extra {
    int64_t next_at : 56; /* 0 = none, as for the other times */
    uint8_t retry_count;
    int64_t expires_at : 56;
    uint8_t reason;
    int64_t first_failed_at : 56;
    uint8_t destination; /* see destination_cache_add */
    uint64_t idempotency_until : 48;
    uint64_t retry_cause : 16; /* retry_causes.h; not durable */
    uint64_t arrival : 53;     /* its place among those of its queue, 0 = its id */
    uint64_t due_stage : 2;    /* with has_due_node: due_times.h */
    bool has_due_node : 1;
    bool is_retry : 1;
    bool has_story : 1; /* more happened than a claim and a success */
    bool is_alone : 1;
    bool in_company : 1;
    bool is_excused : 1;
    bool is_unroutable : 1;
    bool is_outbound : 1;
    bool is_deferred : 1;
    uint64_t history;        /* position of the newest line of its story, 0 = none */
    uint64_t error : 56;     /* position of the newest failure since the last replay */
    uint8_t postponed_steps; /* due_times.c */
    uint32_t history_bytes;
    uint32_t timer;  /* place in the heap */
    uint32_t letter; /* 0 = none */
    uint32_t line;   /* its place in the line of its key, or its crowd; 0 = none */
    /* Free: the next free one. Processing: holders.h. Dead: letter_lease.h. A pending letter: group_letters.c. */
    uint32_t next;
    uint32_t due_second; /* due_times.h; 0 = it follows from the image */
};

static inline int64_t idempotency_until(const struct extra *x) {
    return (int64_t)x->idempotency_until;
}

/* A message of an ordered queue in the line of its key: while it is pending or in processing, and,
 * where later ones are parked, while it is dead. Derived from the images. In other queues what is held
 * by hand has such a place, too, of which the image knows nothing. */
struct line_place {
    uint64_t key, rank; /* as in its image */
    uint32_t slot;
    uint32_t line;       /* 0 = it is in none now */
    uint8_t counted_as;  /* enum state, as its line counts it; STATE_COUNT = not at all */
    bool is_redriven;    /* counted in its line's `redriven` */
    bool is_placeholder; /* for a letter in another queue (key_holds.h) */
    bool
        is_provisional; /* it succeeded ahead of its turn (engine/delivery/rewind.h); not durable */
    uint32_t before, behind; /* in the line; of the free ones: behind */
    uint32_t crowd;          /* held by hand: its crowd, which stood in its extra */
};

/* All messages of one key: the first is the head, the others wait. */
struct line {
    uint64_t key;
    uint32_t queue;
    uint32_t first, last;
    uint32_t cursor;   /* the place last inserted between two others, or a predecessor; may be 0 */
    uint32_t redriven; /* pending or processing after a replay, redrive or edit */
    uint32_t pending, processing; /* how many of them are */
    bool is_parked;               /* the head is dead, or a person parked the key */
    bool has_dead_head;
    bool has_turn;                     /* the head is ready: */
    uint32_t turn_before, turn_behind; /* among the lines of its queue where that is so */
    uint32_t next;                     /* in the chain of the index, or of the free ones */
};

/* The unfinished messages of one key in a fair queue. Derived from the images. */
struct crowd_of_key {
    uint64_t key; /* hash of queue and key */
    uint32_t count;
    uint32_t next; /* in the chain of the index, or of the free ones */
};

struct letter {
    int64_t died_at;
    uint64_t dead_seq;
    uint64_t edited_to : 53;
    /* Not durable, and only for a message that is open in a job (inspect/republish.h): */
    uint64_t has_doubtful_copy : 1, has_suspect_copy : 1, has_lost_copy : 1, has_failed : 1,
        repeats : 3;
    uint32_t slot;
    union {
        struct {
            uint32_t left, right; /* in its group, by (died_at, dead_seq); free ones: left */
        };
        struct {
            uint32_t next_in_fan_outs, fan_out; /* with is_in_fan_out: it is in no group's set */
        };
    };
    uint32_t group; /* place, 0 = none */
    uint32_t job;   /* number */
    uint32_t deliveries_before;
    uint32_t key_hold; /* index, 0 = none */
    uint16_t redrive_count;
    uint8_t version, job_part : 2, is_spare : 1; /* letter_copies.h */
    uint8_t is_in_fan_out : 1;                   /* fan_outs.h */
};

/* A known idempotency key. */
struct idempotency {
    struct hash128 hash;                  /* of queue and key */
    uint64_t id;                          /* 0 = free, and next_of_chain links the free ones */
    uint32_t next_of_chain, queue, timer; /* timer: its index in the queue's key_expiry */
};

struct letter_set {
    uint32_t root, last; /* last: 0 = not known */
    uint64_t count;
    int64_t earliest, latest; /* none died before or after; what has left may count, too */
};

struct version_use {
    uint32_t letters;
    uint32_t messages; /* in any state */
};

/* How the latest letter has left a cause (store/cause_status.h). */
/* A person has redriven or discarded it, or else a consumer or a policy has removed it. */
enum letter_departure {
    DEPARTURE_UNKNOWN,
    DEPARTURE_REDRIVEN,
    DEPARTURE_DISCARDED,
    DEPARTURE_AUTOMATIC
};

/* A cause group. Without an image (while the log is read) its position is 0. */
struct group {
    uint32_t place, number;
    uint32_t queue;                            /* place */
    uint32_t next_of_queue, previous_of_queue; /* places */
    /* letters now; with a worker, or sent again, and the outcome unknown; discarded, but not yet gone */
    uint64_t count, open, discarded, spares;
    uint64_t in_flight;   /* part of open: held by a consumer of the dead-letter queue */
    uint64_t emptied_seq; /* next_dead_seq when it last became empty; not in a checkpoint */
    enum letter_departure last_departure; /* of a primary group; not durable */
    uint32_t count_by[REASON_COUNT];
    struct version_use *version_uses; /* by version id */
    size_t version_use_count;
    struct letter_set dead, moved; /* together `count` */
    uint64_t position;
    size_t image_bytes;
    uint32_t next_by_number;
    struct record_group image; /* its spans point into texts */
    char *texts;               /* owner of all of them */
    uint64_t title_hash;       /* the cache of group_error, or 0 */
    struct group_links links;
};

/* engine/redrive/jobs/trial.h. Zeros are the initial state. */
struct job_recent {
    uint64_t failed_before, total_before; /* the job's outcomes before the block or check */
    uint64_t sent_before, block_size;
    bool is_checking;
};

/* A job. Without an image (while the log is read) its kind is 0. */
struct job {
    uint32_t number;
    struct record_job image; /* its spans point into texts */
    char *texts;
    uint64_t position;
    size_t image_bytes;
    uint32_t timer;
    /* -- not durable: found again after a restart */
    bool has_count_max; /* as in struct job_new; lost in a restart */
    uint64_t count_max;
    uint64_t shown_position; /* of a cancel job: the end of the log at `ages_from`; 0 = unknown */
    uint32_t swept_slots;    /* in the search for letters that the job cannot change */
    struct buf related;      /* engine/redrive/jobs/job_audit.h */
    uint64_t *sample_ids;    /* pause_bypass.h */
    unsigned sample_count;
    struct send_order order;       /* of the selected letters */
    bool is_loaded;                /* `order` is complete as far as selection went */
    struct letter_place loaded_to; /* how far the search for them has come */
    struct filter *filter;         /* NULL: not parsed yet, or all */
    int64_t due_ns;   /* rate: when the next letter is due, nanoseconds since the epoch */
    uint64_t full;    /* number of the queue that has no room for the next letter, 0 = none */
    int64_t held_at;  /* the last time that a pause of a destination held it */
    uint64_t delayed; /* its open letters with slot_awaits_long_delay */
    struct job_recent recent;
    struct job_sending sending;
    struct job_window window;
    struct send_times send_times;
};

/* A worker version that asked for work lately. */
struct claimer {
    int64_t first_at, at; /* 0 = unused */
    uint8_t bytes;
    char version[LIMIT_WORKER];
};
#define CLAIMERS 16

/* The members of struct queue_view that are sums over the queue's groups. */
struct letter_summary {
    uint64_t version; /* the state's letters_version that it describes */
    uint64_t groups, letters_in_flight, owned_letters;
    uint32_t letters_by[REASON_COUNT];
    int64_t oldest_death_at, oldest_retained_at, soonest_expiry;
};

/* The members are grouped by the module that owns them. Those of state/ come first. */
struct queue {
    /* queue_table.c, by_name.c */
    uint32_t place;  /* in the queue table */
    uint64_t number; /* never reused */
    char *name;      /* NULL until its image was read */
    size_t name_bytes;
    uint32_t next_by_number, next_by_name;
    uint32_t older, newer; /* in order of creation */
    struct queue_links links;
    struct span extras, alert_state, breaker_cause; /* in texts_memory, like effective.texts */
    char *texts_memory;
    struct rules *rules;
    struct json *extensions;                 /* texts.extensions, parsed; or NULL */
    struct json *allow_from;                 /* texts.allow_from, parsed; or NULL */
    struct schedule_pauses *schedule_pauses; /* state/schedule_pauses.h; or NULL */
    unsigned watchers;
    bool on_woken_list;
    struct queue *next_woken;

    /* state.c: the image */
    uint64_t position; /* in the log, 0 = none */
    size_t image_bytes;
    int64_t created_at;
    int64_t deleted_at; /* it only holds its dead letters (publish/vacate.h); 0 = it is in use */
    bool dropping;
    enum breaker_state breaker;
    int64_t breaker_at, breaker_until;
    uint64_t breaker_opened;
    int64_t paused_at;
    char *pause_texts; /* by, then reason */
    uint32_t paused_by_bytes, pause_reason_bytes;
    struct backlog_change backlog_change;
    struct letter_place retention_start; /* engine/retention.h */
    struct retention_cut retention_cut;
    /* state.c, runs.c: totals */
    struct ledger ledger;
    uint64_t deliveries, failures, alone_claims;
    uint64_t deaths_by[REASON_COUNT], muted_deaths; /* muted_deaths is not durable */
    uint64_t redriven, redriven_succeeded, redriven_died;
    int64_t succeeded_at; /* 0 if compaction or a checkpoint has replaced that record */

    /* declaration.c */
    struct queue_amqp *amqp; /* private */
    struct effective_policy effective;

    /* place.c: the current messages */
    uint64_t count[STATE_COUNT];
    uint64_t bytes[STATE_COUNT]; /* of payloads */
    uint64_t ready, ready_in[LANE_COUNT], ready_bytes;
    uint64_t ready_resent, ready_resent_bytes;
    uint64_t ready_retries, ready_retry_bytes; /* see slot_is_retry */
    uint64_t delayed, delayed_bytes;           /* see slot_is_delayed */
    uint64_t delayed_resent, delayed_resent_bytes;
    uint64_t scheduled;             /* in SET_WAITING, and neither a retry nor deferred */
    uint64_t suspended;             /* in SET_WAITING, with is_suspended */
    uint64_t held;                  /* pending, and held back by their keys */
    uint64_t unrouted;              /* pending, and waiting for a route (unrouted.h) */
    uint64_t dead_by[REASON_COUNT]; /* now */
    uint64_t parking_lot;           /* its latest error queue, or 0; not durable */
    bool has_stale_copies;          /* letter_copies.h, C4 */
    bool has_had_listener;          /* a consumer has parked one of its letters; not durable */
    bool has_resent_letters;        /* it is a DLQ from which letters were resent; not durable */
    bool has_departed_letters;      /* any letter was resent to another queue; not durable */
    uint64_t moved_letters;         /* pending: they died in another queue */
    uint64_t resent, resent_bytes;  /* slots with is_resent */
    uint64_t unsent;                /* the size of SET_UNSENT */
    uint64_t not_returned;          /* outbound letters in STATE_SUCCEEDED */
    uint32_t timer;                 /* when upkeep is due */

    /* sets.c */
    uint32_t sets[SET_COUNT];
    struct evictable_links evictable[EVICTABLE_KINDS];
    uint32_t last[SET_COUNT];            /* of each set, 0 = not known */
    uint64_t isolated_until[LANE_COUNT]; /* see lane_first_not_isolated; not durable */

    /* due_times.c */
    uint32_t due_trees[DUE_STAGES];

    /* objective_state.c */
    struct objective_state objective_state;

    /* unseen_state.c */
    struct unseen_failures unseen_failures;

    /* schedule_table.c */
    struct schedule *schedules;
    int64_t schedules_due_at;   /* their next step, or INT64_MIN after a change; not durable */
    bool are_schedules_planned; /* their `step_at` and `index` are set; the same */

    /* suspended.c */
    uint32_t first_suspended[SUSPENDED_LISTS], suspended_in[SUSPENDED_LISTS];

    /* lines.c */
    uint64_t parked;        /* of the held messages: behind a dead head, or parked by an operator */
    uint64_t parked_resent; /* resent messages of parked keys */
    uint64_t parked_keys;   /* whose head is dead */
    uint32_t first_turn, last_turn; /* lines whose head is ready, in order; not durable */

    /* parked_keys.c, key_table.c, keys.c */
    struct parked_keys *hand;     /* keys that operators parked, or NULL */
    struct hash_table *key_table; /* of struct key_entry, or NULL */
    struct timers key_expiry;     /* idempotency keys by the end of their windows */

    /* group_table.c, retry_causes.c */
    uint32_t first_group, groups; /* place, count */
    struct retry_cause *first_retry_cause;
    uint64_t retrying;

    /* delivery/claim_index.c; not durable */
    uint64_t claims_indexed_until; /* the arrival of the last restored delivery; UINT64_MAX = all */

    /* declaration.c; not durable */
    int64_t planned_lease_total_ms; /* which the timers of its deliveries follow */
    uint64_t
        limit_cut_id; /* messages with lower ids predate the last lowering of its length limit */

    /* noted.c */
    bool on_over_list;    /* its length must be checked */
    bool keeps_surplus;   /* see queue_keep_surplus */
    bool has_cold_claim;  /* a consumer waits for a prefetch, so the length limit waits too */
    bool on_expires_list; /* its time to live without a use has changed */
    bool on_unrouted_list, on_forwarding_list, on_health_list;

    /* queue_memory.c */
    struct queue_memory memory, *memory_total; /* the total is NULL once the queue is removed */

    /* seen.c */
    struct queue_seen seen;

    /* archive_coverage.c */
    struct archive_coverage coverage;

    /* -- The rest is not durable, and belongs to higher layers. */
    /* store/transition.c */
    int64_t retained_after; /* the latest change to a removed succeeded or archived message, or 0 */

    /* store/cause_status.c: a person may have removed the last letter of an acknowledged cause */
    bool must_review_acknowledgements;

    /* inspect/routing/route.c */
    uint32_t routed; /* the routing that found it last */

    /* delivery/claim.c, selection.c */
    unsigned passed;          /* messages handed out since the last one of LANE_BEHIND */
    struct claimer *claimers; /* CLAIMERS, or NULL */
    int64_t claimed_at;       /* since the start */
    /* delivery/guard.c */
    struct guard *guard; /* recent observations, or NULL */
    /* delivery/pause.c */
    uint32_t next_job_at_pause; /* orders a job and a pause within a millisecond */
    /* delivery/dead_letters/deferred_moves.c */
    uint64_t deferred_from;  /* the lowest arrival that may have a deferred move, or 0 */
    uint64_t deferred_fence; /* dead letters up to this dead_seq all have one */
    int64_t deferred_resume_at;

    /* publish/publish.c: the latest trial, and the messages and bytes that it routed here */
    uint64_t trial, tried, tried_bytes;
    /* publish/publish.c: messages were refused for lack of disk space or memory */
    struct producer_refusal refusal;

    /* redrive/sources/lanes.c */
    struct source_lanes *lanes; /* owned by the engine; or NULL */

    /* admin/queue_views.c */
    struct letter_summary letter_summary; /* a cache */
    /* admin/health_review.c */
    struct backlog_trend trend, long_trend; /* as in struct health_facts */
    bool has_fallen_behind;
    /* admin/unseen_failures.c */
    struct feedback_tally feedback;
    /* admin/backlog.c */
    struct backlog_update backlog_update; /* of backlog_resume */
    int64_t backlog_resume_at;
    /* admin/tick.c: retention walks over the succeeded messages */
    int64_t trim_at;      /* when the next walk begins, or goes on */
    uint64_t trim_after;  /* the id it has reached */
    int64_t trim_next_at; /* the earliest end of retention among those it left */
    /* admin/retention.c: it walks over the dead letters, group by group, each by (died_at, dead_seq) */
    int64_t dead_trim_at;      /* when a dead letter's retention may be over */
    int64_t dead_trim_next_at; /* the earliest end of retention among those it left */
    uint32_t dead_trim_group;  /* the place it has reached, 0 = none: it begins */
    uint32_t dead_trim_groups; /* that it has seen */
    struct letter_place dead_trim_after;
    int64_t moved_trim_at; /* next step of expire_moved; 0 = the policy lacks it */
    /* admin/seek/ */
    bool is_seeking, is_being_copied;
    uint64_t replaced_by_seeks; /* succeeded messages */
};

struct engine_state {
    uint64_t next_id, next_queue, next_dead_seq, next_audit;
    uint32_t next_group, next_job;
    struct ledger deleted;
    struct current_publish current_publish;
    uint64_t engine_position;
    size_t engine_bytes;
    struct log_identity identity;
    bool is_identity_stored; /* false when an earlier release wrote the newest engine record */
    struct token_table ended_sessions; /* stored as tokens without roles */
    struct token_table tokens;
    struct source_table sources;
    struct report_table reports;
    struct payload_table payloads;
    struct destination_cache destinations;
    struct hash_table scheduled_runs; /* of struct run_link */
    uint64_t schedule_count;

    struct slot **slot_pages;
    uint32_t slot_count, free_slot;
    uint64_t messages, resent_in_flight;
    struct hash_index by_id;

    struct extra **extra_pages;
    uint32_t extra_count, free_extra;

    struct delivery_records deliveries;

    struct letter **letter_pages;
    uint32_t letter_count, free_letter;
    struct letter_copies copies;
    struct hash_index fan_outs; /* of letters */

    struct group **groups; /* by place; 0 is unused */
    /* By place. A lookup by key then reads no other group, each of which would be a cache miss. */
    struct group_key {
        uint64_t key;
        uint32_t next;
    } * group_keys;
    uint32_t group_count, group_cap, live_groups;
    uint64_t letter_arrivals; /* how often a letter entered SET_DEAD; not durable */
    uint64_t emptied_groups;  /* how often one became empty */
    bool may_regroup;         /* false if no group has a regroup_task */
    uint64_t cause_events;    /* see engine_cause_event_count */
    /* Counts the changes of groups, their letters, queues' settings and deleted queues' messages. */
    uint64_t letters_version;
    uint32_t *free_groups;
    uint32_t free_group_count, free_group_cap;
    struct hash_index groups_by_number, groups_by_key;
    struct group_index group_index;
    struct retry_causes retries;

    struct line_place **line_place_pages;
    uint32_t line_place_count, free_line_place;
    struct line *lines;
    uint32_t line_count, line_cap, free_line;
    struct hash_index lines_by_key;
    struct key_holds key_holds;
    uint64_t parked_keys, key_states; /* parked by hand; with a state: in all queues */

    struct crowd_of_key *crowds;
    uint32_t crowd_count, crowd_cap, free_crowd;
    struct hash_index crowds_by_key;

    struct job **jobs; /* by number */
    uint32_t job_count, job_cap;
    uint32_t jobs_active; /* not over */

    struct audit_index audit;

    struct topology topology;

    struct queue **queues; /* by place; 0 is unused */
    uint32_t queue_count, queue_cap, live_queues, oldest_queue, newest_queue;
    uint32_t *free_places;
    uint32_t free_place_count, free_place_cap;
    struct hash_index queues_by_number, queues_by_name;
    struct queues_in_order in_order;
    struct queue *woken_first, *woken_last;
    struct queue_seen unseen_of_gone; /* what was not told of the queues that went */

    struct idempotency *keys;
    uint32_t key_count, key_cap, free_key;
    struct hash_index by_key;
    struct uid_index uids;

    struct renumbered renumbered; /* letters that were imported under another id */

    struct timers timers;
    struct holders holders;
    uint64_t hash_seed;
    struct policy_defaults defaults; /* not durable */
    int64_t replay_finish_ms;        /* their `finish_ms`, until they apply */
    struct due_seconds due_seconds;
    struct queue_numbers changed_health; /* see queue_note_health */
    struct footprint footprint;
    struct queue_memory queue_memory;
    uint32_t next_evictable[EVICTABLE_KINDS]; /* indexes of queues; 0 = none */
    uint64_t live_bytes;
    uint64_t succeeded_bytes; /* of them: of succeeded messages and their stories */
    /* records of messages unknown since the last RECORD_CLEANED: must be 0 when the log was read */
    uint64_t orphans;
    uint64_t cleaned_segment; /* named by that record */
};

void state_init(struct engine_state *st, uint64_t seed);
void state_release(struct engine_state *st);

/* -- apply: the only code that changes the durable state; decides nothing -------------------- */

void apply_queue(struct engine_state *st, const struct record_queue *r, uint64_t position,
                 size_t bytes);
void apply_queue_gone(struct engine_state *st, const struct record_queue_gone *r);
void apply_message(struct engine_state *st, const struct record_message *r, uint64_t position,
                   size_t bytes);
/* The effect of apply_message and apply_history for an unchanged copy of a message's record and the history that directly follows it. */
void apply_verbatim_copy(struct engine_state *st, struct slot *s, uint64_t position);
void apply_state(struct engine_state *st, const struct record_state *r, uint64_t position,
                 size_t bytes);
void apply_gone(struct engine_state *st, const struct record_gone *r);
void apply_history(struct engine_state *st, const struct record_history *r, uint64_t position,
                   size_t bytes);
void apply_cleaned(struct engine_state *st, uint64_t segment);
/* Sets the image of a detached slot. */
void slot_take_image(struct engine_state *st, uint32_t i, const struct message_image *m);

static inline struct span queue_name(const struct queue *q) {
    return span_of(q->name, q->name_bytes);
}

static inline bool queue_has_successes(const struct queue *q) {
    return q->count[STATE_SUCCEEDED] > q->not_returned;
}

/* Owners in the timer heap. */
#define TIMER_OF_QUEUE 0x80000000U
#define TIMER_OF_JOB 0x40000000U

/* `text` is one of those in model/policy/policy_removal.h. */
bool event_is_policy_discard(const struct record_event *event, const char *text);
