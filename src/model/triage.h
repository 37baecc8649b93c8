/* The words of work on dead letters: cause groups, jobs, the audit. Plain enums, structs and names;
 * nothing that acts. Any thread. */
#pragma once

#include "base/json.h"
#include "model/message.h"

struct field_errors; /* model/fields.h */

/* -- who and why ----------------------------------------------------------------------------- */

/* Of every change by a person. Borrowed for the call; cut to LIMIT_ACTOR and LIMIT_AUDIT_REASON. */
struct act {
    struct span actor;
    struct span reason; /* free text, or empty */
};

/* -- cause groups ---------------------------------------------------------------------------- */

/* Stored in the log by number: append only. */
#define ACKNOWLEDGE_SECONDS_DEFAULT 86400
#define ACKNOWLEDGE_SECONDS_MAX (365 * 86400)

enum group_state { GROUP_OPEN = 0, GROUP_ACKNOWLEDGED = 1, GROUP_RESOLVED = 2 };
#define GROUP_STATE_COUNT 3
const char *group_state_name(enum group_state s);
int group_state_parse(struct span name); /* -1 when it is none */

/* -- jobs ------------------------------------------------------------------------------------ */

/* Stored in the log by number: append only. */
enum job_kind {
    JOB_REDRIVE = 1, /* sends letters again, or changed copies of them */
    JOB_DISCARD = 2, /* discards them; can be undone for a day */
    JOB_PURGE = 3,   /* discards all of a queue's for good */
    JOB_CANCEL = 4,  /* takes back messages that wait */
};
const char *job_kind_name(enum job_kind k);

/* Stored in the log by number: append only.
 *
 *   SAMPLING --outcomes good--> RUNNING --nothing remains or is open--> DONE
 *      |  \--too many died-->STOPPED<--too many died--/
 *      +-- any of them <--pause, resume--> PAUSED; any that is not DONE --cancel--> CANCELLED */
enum job_state {
    JOB_SAMPLING = 1,
    JOB_RUNNING = 2,
    JOB_PAUSED = 3,
    JOB_STOPPED = 4, /* by itself; resuming goes on */
    JOB_CANCELLED = 5,
    JOB_DONE = 6,
    JOB_WAITING =
        7, /* never stored: the view of a sampling or running job that awaits a deployment */
};
const char *job_state_name(enum job_state s);
int job_state_parse(struct span name); /* -1 when it is none */

/* Why a letter that was selected was not sent. Stored in the log by number: append only. */
enum job_skip {
    SKIP_OTHER_JOB = 0,     /* another job had taken it */
    SKIP_REDRIVE_LIMIT = 1, /* redriven as often as its queue allows */
    SKIP_EDITED = 2,        /* an edited copy was sent in its place */
    SKIP_REPLAYED = 3,      /* a person replayed it before its turn came */
    SKIP_UNPATCHABLE = 4,   /* its payload is no JSON, or the path leads nowhere */
    SKIP_HOMELESS = 5,      /* it was to go home, and that queue is gone */
    SKIP_TOO_LARGE = 6,     /* its queue never has room for it */
    SKIP_TAKEN = 7,         /* it lay in a dead-letter queue, and a worker took it first */
    SKIP_NO_ORIGIN = 8,     /* it was to go home, and was sent to where it lies */
    SKIP_UNSENDABLE = 9,    /* format 3: its source cannot or may not send it */
    SKIP_REFUSED = 10,      /* format 4: the broker refused it */
    SKIP_WITHDRAWN =
        11, /* format 4: its job was cancelled, or its source removed, before it was sent */
};
#define SKIP_COUNT 12
const char *job_skip_name(enum job_skip s);

/* selected = succeeded + died_again + open + discarded + skipped[..] + remaining, at every instant */
struct job_counts {
    uint64_t selected, succeeded, died_again, open, discarded, remaining;
    uint64_t skipped[SKIP_COUNT];
    uint64_t
        unverified; /* format 5: part of `succeeded`; no proof shows that a consumer took them */
};
uint64_t job_skipped(const struct job_counts *c); /* the sum */
bool job_counts_hold(const struct job_counts *c);

/* -- patches: what a job or an edit changes in a letter's copy ------------------------------- */

/* The form of docs/protocols/http-api.md: [{"op": "set", "path": "payload.customer.id", "value": 7}, ...].
 * Checked when the job is made (patch_check), kept as text, applied letter by letter. */

/* Adds errors about `patch` (any JSON value) under `field`. */
void patch_check(const struct json *patch, const char *field, struct field_errors *errors);
bool patch_changes_payload(struct span patch);
/* Applies a checked patch (as JSON text) to headers and payload, through its wrappers; the results replace
 * the two buffers. ERR_TOO_LARGE, or ERR_INVALID with *ret_error. Schemas and masks are left to
 * model/content/edit.h. If `ret_payload` is NULL, only the changes to headers are applied. */
enum err patch_apply(struct span patch, struct span headers, struct span payload,
                     struct buf *ret_headers, struct buf *ret_payload,
                     const char **ret_error) MUST_CHECK;

/* -- the audit ------------------------------------------------------------------------------- */

/* Stored in the log by number: append only. */
enum audit_action {
    AUDIT_REPLAY = 1,
    AUDIT_EDIT = 2,
    AUDIT_DISCARD = 3,
    AUDIT_UNDISCARD = 4,
    AUDIT_IMPORT = 5,
    AUDIT_GROUP = 6,       /* state, owner or note changed */
    AUDIT_JOB_CREATED = 7, /* of any kind */
    AUDIT_JOB_CHANGED = 8, /* rate, stop_if, paused, resumed, cancelled, stopped by itself */
    AUDIT_JOB_DONE = 9,
    AUDIT_QUEUE_CREATED = 10, /* by a person: those that spring up on first use are traffic */
    AUDIT_QUEUE_CHANGED = 11,
    AUDIT_QUEUE_DELETED = 12,
    AUDIT_QUEUE_PAUSED = 13,
    AUDIT_QUEUE_RESUMED = 14,
    AUDIT_POLICY_CHANGED = 15, /* a policy by pattern was made or changed */
    AUDIT_POLICY_DELETED = 16,
    AUDIT_VHOST_CHANGED = 17, /* was made, or its settings changed */
    AUDIT_CANCEL = 18,        /* a message that waited was taken back */
    AUDIT_HURRY = 19,         /* one that waited for its time is due now */
    AUDIT_KEY_PARKED = 20,
    AUDIT_KEY_UNPARKED = 21,
    AUDIT_LEADER_CHANGED = 22, /* somebody had another node of the cluster lead */
    /* These have no count: see log/record_triage.c. */
    AUDIT_BACKUP = 23,  /* the target is the backup id */
    AUDIT_RESTORE = 24, /* the same */
    AUDIT_SALVAGE = 25,
    AUDIT_TOKEN_CREATED = 26, /* the scope is its name */
    AUDIT_TOKEN_REVOKED = 27,
    /* The scope of these four is the topic. */
    AUDIT_TOPIC_CREATED = 28,
    AUDIT_TOPIC_DELETED = 29,
    AUDIT_SUBSCRIBED = 30,
    AUDIT_UNSUBSCRIBED = 31,
    AUDIT_SOURCE = 32, /* the result says what was done */
    AUDIT_TOPIC_CHANGED = 33,
    AUDIT_CLOCK = 34,        /* the result says what was done */
    AUDIT_REPAIR = 35,       /* the target is the message, or the number of a shared payload */
    AUDIT_SCHEDULE_RUN = 36, /* the scope is the schedule, and the target its message */
    AUDIT_NODE_REMOVED = 37, /* the scope is the node */
};
#define AUDIT_ACTION_COUNT 38
const char *audit_action_name(enum audit_action a); /* "replay", "job_created" */
int audit_action_parse(struct span name);           /* -1 when it is none */

struct audit_entry {
    uint64_t number; /* from 1, without gaps */
    int64_t at;
    enum audit_action action;
    uint64_t count;  /* letters it is about (a job's end: sent or discarded) */
    uint64_t target; /* id of the message or job, key of the group; 0 = none */
    struct span queue;
    struct span actor;
    struct span scope;  /* the filter of a job; else empty */
    struct span reason; /* as given */
    struct span result; /* what came of it, in words */
    struct span
        related; /* format 3: further queues to list it under, each a length byte and a name */
};
/* Removes the first name from `related`. False at the end. */
bool audit_related_next(struct span *related, struct span *ret_queue);

/* The largest sample of a redrive that bypasses a pause. */
#define BYPASS_SAMPLE_MAX 100
