/* The in-memory state of a job's sends. Zeros are the initial state. */
#pragma once

#include "base/arena.h"
#include "base/bytes.h"
#include "base/hash_table.h"
#include "model/evidence.h"

/* The selected letters of a destination that has no room, so that the job can go on with other destinations. */
struct deferred_letters {
    struct span topic;
    char *texts;
    struct buf ids; /* uint64_t */
    size_t next;
};

/* engine/redrive/jobs/destinations.h */
struct job_destination {
    uint64_t hash;  /* of its name */
    struct buf ids; /* uint64_t: its letters, until it has progress */
    int64_t first_sent_at;
    bool has_progress, is_stalled, is_restored;
};

/* engine/cohorts.h. The times are on its monotonic clock. */
struct cohort {
    struct cohort *older;
    uint64_t id;          /* the job's number is its upper half */
    uint64_t destination; /* a hash of the topic and the consumer */
    uint64_t topic;       /* and of the topic alone */
    struct buf members, sent_ids;
    uint32_t sent_id_count;
    size_t closed;     /* the members before this index are no longer open */
    bool is_sealed;    /* readings have begun */
    bool is_restored;  /* after a restart */
    bool is_overtaken; /* later letters were proven, so the consumer is not merely behind */
    bool
        is_unfinished; /* it closes although the broker shows that the consumer has not finished it */
    int64_t created_at, poll_at;
    int64_t progress_at; /* the last reading with any sign of a consumer, or `created_at` */
    int64_t closes_at;   /* TIME_NEVER while it is undecided */
    int64_t taken_at;    /* by then, the consumer had taken it; 0: unknown */
    int64_t active_at, active_ms; /* the last reading with an active consumer, and the total time */
    int64_t period_ms;            /* the total that it needs */
    enum evidence evidence;       /* of the latest reading */
    const char *wait_basis;       /* as in struct cohort_report */
    bool is_settled;
    char *reason, *doubt;
    uint64_t depth; /* a reported depth that has not been applied yet, or 0 */
    int64_t depth_at,
        depth_due_at;  /* that reading, and when the failures before it have returned */
    uint64_t consumed; /* at least so many of its open members have left the queue */
};

/* engine/redrive/jobs/duplicates.h: counts by hash. */
struct duplicates {
    struct hash_table by_hash;
    struct arena entries;
};
void duplicates_release(struct duplicates *d);

struct job_sending {
    struct duplicates duplicates;
    struct deferred_letters *deferred;
    size_t deferred_count;
    uint64_t admitted; /* the id of the next letter, if its lane is known to have room */

    struct job_destination *destinations;
    size_t destination_count;
    uint64_t next_destination; /* the hash of the admitted letter's */
    int64_t first_success_at;
    uint64_t stalled; /* the open letters of stalled destinations */
    uint32_t restored_slots;
    bool are_destinations_restored;
    bool has_unproven_stall; /* until the job has stopped for it */

    struct cohort *cohorts; /* the newest */
    uint64_t consumed;      /* their total */
    uint32_t cohorts_created;
    bool are_cohorts_restored, ignores_timers, has_evidence;
    bool has_single_proofs; /* like `consumed`, it lets a sample pass with open letters */
    char *sample_obstacle;  /* why the sample cannot pass, or NULL */
    char *waiting_for;
    int64_t wait_ms;  /* until that wait ends; 0: unknown */
    uint64_t untaken; /* members of its cohorts that are not known to have reached a consumer */
    char *suspected_failure, *missing_proof; /* as in struct job_view, or NULL */

    /* engine/return_time.h */
    struct death_times death_times;
    struct buf closings;

    /* Its letters that have probably failed, although they have not died again. They count for `stop_if`. */
    uint64_t suspects;
    /* New dead letters of other topics with the content of a sent one. They may be failures of a later stage, and do not count. */
    uint64_t equal_contents;
    struct buf taken_from; /* uint64_t: the numbers of the queues that its letters have left */
    uint64_t returned_to; /* one of those, if a copy has entered it although it has no role; or 0 */
    bool has_periodic_letters; /* one has repeated until the job stopped following it */
    bool has_parked_letters;   /* it has sent one that a consumer had published to an error queue */
    int64_t copies_due_at;     /* when a copy that an acknowledgement has overtaken is due, or 0 */
    struct buf late_retries;   /* uint64_t: the ids of such copies, while they may be unfinished */
    uint64_t resent; /* confirmed letters whose earlier attempt may also have reached the broker */
    char *refusal;   /* the broker's latest */
};

/* Unlinks and frees a cohort. */
void cohort_remove(struct cohort **link);
void job_sending_drop_cohorts(struct job_sending *s);
void job_sending_drop_deferred(struct job_sending *s);
void job_sending_release(struct job_sending *s);
/* Frees *text, and sets it to a copy of `value`. */
void text_replace(char **text, struct span value);
