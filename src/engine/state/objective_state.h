/* The results of the review of a queue's health that do not follow from its messages: the verdict on its objectives, and when it held
 * work back. They are stored in the queue's record (queue_json.h). Part of state.h. */
#pragma once

#include "health/drops.h"
#include "health/incidents.h"
#include "log/record.h"

struct engine_state;
struct group;
struct queue;

#define OBJECTIVE_STATE_MEMBER "objectives"
#define STORED_ACKED_FAILURES_MAX 32

/* A message with a reported error that was acknowledged, and whose retry may still be published (delivery/reports/acked_failures.h). */
struct acked_failure {
    uint64_t id;
    uint64_t identity[3]; /* struct retry_identity */
    struct error_id error;
    int64_t failed_at;
    uint32_t failures;
};

/* When the queue has held work back (delivery/held_back.h). */
struct hold {
    bool is_on;
    /* The last review that found it on, or 0. If it was on when the state was stored, TIME_NEVER until the next review. */
    int64_t last_at;
};

/* A late message of the stage DUE_RETRYING. Zeros if there is none. */
struct late_retry {
    int64_t due_at;
    uint64_t cause; /* the key, or 0 */
    bool is_postponed;
    bool
        is_unsorted; /* its cause is unknown for a moment, after a start or a change of the rules */
};

/* The messages of the stage DUE_RETRYING, by what is known about their causes (admin/late_retries.h). Zeros unless one of them is halfway
 * to being late. */
struct late_retries {
    int64_t checked_at;
    /* Some have a muted or acknowledged cause, and open no incident. The due times then replace those of the stage; 0 = none. */
    bool has_excused;
    int64_t oldest_unmuted_at, oldest_at;
    uint64_t without_success; /* late ones whose first failure no success has followed */
    struct late_retry newest; /* of those that are not excused */
    uint64_t postponed_id;    /* the first late message that is postponed, or 0 */
};

/* Zeros while the queue meets its objectives with no excess. Higher layers count in it between the records. */
struct objective_state {
    struct death_excess excess;
    int64_t late_since; /* from `finish_seconds` until half of it; otherwise 0 */
    struct incident_state incidents;
    struct drop_streak drops;
    uint64_t
        late_deaths; /* late messages that have failed and died since the last success; not durable */
    int64_t outage_seen_at; /* by late_retries_review; not durable */
    struct hold hold;
    struct acked_failure *acked;
    uint32_t acked_count;
    bool must_resume_acked; /* they come from a record */
    bool is_from_0_8;       /* its record has an excess, but no incidents */
    /* Not stored: */
    struct late_retries late_retries;
    int64_t triage_at; /* the next search for overdue causes */
    /* Of the stored state: */
    uint64_t text_hash, digest;
};

void objective_state_release(struct objective_state *state);
/* Changes whenever the state has to be stored. 0 if nothing is worth storing. */
uint64_t objective_state_digest(const struct queue *q);
/* Replaces the member of the record with the queue's state, which must then be appended. `storage` must be empty, and then holds
 * r->alert_state. */
void objective_state_write(const struct queue *q, struct record_queue *r, struct buf *storage);
/* Call it before that record is appended. */
void objective_state_mark_stored(struct queue *q, const struct record_queue *r);
/* Takes the state of a record. A record that only repeats the stored state keeps the counts since then. */
void queue_apply_objective_state(struct queue *q, const struct record_queue *r);
/* Compiles the queue's own objectives and the server's defaults. */
void queue_compile_objectives(struct engine_state *st, struct queue *q);

/* ERROR_UNKNOWN for NULL. */
struct error_id group_error(const struct engine_state *st, const struct group *g);
