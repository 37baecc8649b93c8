/* The verbs of dead letters: what people do with one, import, search, cause groups, jobs over many, and the
 * audit. engine.h says what holds for all verbs. */
#pragma once

#include "base/limits.h"
#include "model/filter/filter.h"
#include "model/group_rules.h"
#include "model/source_record.h"
#include "model/triage.h"

#include <stdbool.h>

struct engine;
struct scan;
struct send_targets;

/* -- one dead letter (letter_actions.c); each is on the audit in the same frame ----------------------- */

/* A dead message becomes pending with no failures. Unless `force`: ERR_REDRIVE_LIMIT when it was
 * sent again as often as its queue's redrive_limit, ERR_EDITED when an edited copy was sent in its
 * place. `clear_deaths`: its envelope forgets where it died (x-death); its story does not.
 * ERR_NO_QUEUE, ERR_NO_MESSAGE, ERR_WRONG_STATE, ERR_DISK_FULL. */
enum err engine_replay(struct engine *e, int64_t now, struct span queue, uint64_t id, bool force,
                       bool clear_deaths, const struct act *act) MUST_CHECK;

/* Prepares a letter for a job that replays it: a kept copy, or with `force` a sent letter, becomes dead again. It leaves
 * the audit entry to the job. The errors of engine_replay. */
enum err engine_recall_letter(struct engine *e, int64_t now, struct span queue, uint64_t id,
                              bool force, const struct act *act) MUST_CHECK;

struct edit {
    bool has_payload, has_headers; /* else as it was */
    struct span payload, headers;
    struct span topic; /* of the source's broker; empty: where the letter failed */
    bool force;
};
/* Enqueues a changed copy of a dead letter into its queue, with the same key, priority, retries and
 * time to live, linked both ways; the letter stays dead. ERR_EDITED when there is a copy already, as
 * for a replay; ERR_QUEUE_FULL, ERR_TOO_LARGE. */
enum err engine_edit(struct engine *e, int64_t now, struct span queue, uint64_t id,
                     const struct edit *edit, const struct act *act, uint64_t *ret_id) MUST_CHECK;

/* The error of engine_edit, or without `is_copy` of engine_replay, apart from a full disk. With ERR_NO_HOME, *ret_refusal is a static
 * explanation or NULL. */
enum err engine_resend_check(struct engine *e, int64_t now, struct span queue, uint64_t id,
                             const struct edit *send, bool is_copy,
                             const char **ret_refusal) MUST_CHECK;

/* The name of the queue to which a resend through `queue` without `to` leads, stored in `name`. Empty if there is no such message. */
struct span engine_default_destination(struct engine *e, struct span queue, uint64_t id, bool home,
                                       uint8_t name[static LIMIT_QUEUE_NAME]);

struct content_edit;
struct edited_content;
/* Makes the content of an edited copy (model/content/edit.h), and changes no state. ERR_INVALID also if the
 * copy would show a masked value. Invalidates the results of engine_decode and engine_mask. */
enum err engine_edit_content(struct engine *e, const struct message_view *letter,
                             const struct content_edit *edit,
                             struct edited_content *out) MUST_CHECK;
/* The letter with that content, decoded but not masked. Valid until the next engine call. */
struct message_view engine_edited_view(struct engine *e, const struct message_view *letter,
                                       const struct edited_content *content);

/* A dead letter is discarded, counted at once, gone LIMIT_UNDISCARD_MS later; until then undiscard
 * makes it the dead letter it was (with a new dead_seq). ERR_WRONG_STATE. */
enum err engine_discard(struct engine *e, int64_t now, struct span queue, uint64_t id,
                        enum discard_reason why, const struct act *act) MUST_CHECK;
enum err engine_undiscard(struct engine *e, int64_t now, struct span queue, uint64_t id,
                          const struct act *act) MUST_CHECK;

/* The same for all letters that a job or policy changes have discarded, some in each call. */
struct undo {
    uint32_t job;
    struct span policy_of; /* instead of a job: the queue that stores or owns the letters */
    bool is_dry_run;       /* only counts */
    uint64_t undone;       /* so far */
    bool is_done;
    uint32_t queue; /* how far it has come */
    uint64_t arrival;
};
/* ERR_NO_JOB, ERR_NO_QUEUE; ERR_WRONG_STATE: it is no discard, or goes on; ERR_DISK_FULL */
enum err engine_undo_discards(struct engine *e, int64_t now, const struct act *act,
                              struct undo *u) MUST_CHECK;

/* -- import --------------------------------------------------------------------------------- */

/* A letter from elsewhere. */
struct letter_attempt {
    enum event event;
    uint32_t attempt;
    int64_t at, next_at;
    struct span worker, worker_version, error_class, error, detail, fingerprint;
    enum excuse excuse;
};
struct letter_new {
    uint64_t id;
    struct span payload, headers, key;
    uint8_t max_retries, retry_count, priority;
    bool has_own_max_retries;
    enum reason reason;
    uint32_t deliveries, redrive_count;
    int64_t created_at, died_at, first_failed_at, ttl_ms;
    uint64_t parent_id, edited_to; /* 0 = none */
    uint64_t publish_id;           /* 0 = none */
    uint64_t origin_id;            /* it had another id before; 0 = none */
    struct span error_class,
        error;              /* identify the fatal failure among the attempts; may be empty */
    bool may_be_renumbered; /* when its id is taken */
    /* It is enqueued under a new id. Needs may_be_renumbered. */
    bool is_pending;
    int64_t available_at; /* of such a message; 0 = now */
    bool parks_key;       /* with ORDER_PARK, later messages of its key wait for it */
    /* Of a pending message that is a dead letter of this other queue. Only then does it have a death and attempts. */
    struct span source;
    struct span origin;
    struct span envelope;                  /* packed and good, or empty */
    struct span provenance;                /* the same */
    const struct letter_attempt *attempts; /* oldest first, at most LIMIT_IMPORT_ATTEMPTS */
    size_t attempt_count;
};
/* True if later messages of its key have to wait for this dead letter, wherever it is stored. */
bool engine_letter_parks_key(const struct engine *e, uint64_t id);
enum imported { IMPORT_NEW, IMPORT_KNOWN, IMPORT_ID_TAKEN, IMPORT_RENUMBERED };
/* Lands n (1..LIMIT_BATCH) letters as dead, in one frame with the audit, making the queue when it is
 * missing. One whose id is there already with the same queue and time of creation is
 * IMPORT_KNOWN and left as it is; with another, IMPORT_ID_TAKEN: then nothing at all is done (ERR_INVALID).
 * One that may be renumbered is IMPORT_KNOWN when this server has it in any queue by any id, and never
 * IMPORT_ID_TAKEN but IMPORT_RENUMBERED: it lands under a new id.
 * ret_results: n. `dry_run`: only says what would be done. ERR_TOO_MANY_QUEUES, ERR_TOO_LARGE,
 * ERR_DISK_FULL, ERR_QUEUE_FULL, ERR_UNCACHED. */
enum err engine_import(struct engine *e, int64_t now, struct span queue,
                       const struct letter_new *items, size_t n, bool dry_run,
                       const struct act *act, enum imported *ret_results) MUST_CHECK;

/* -- dead letters: finding (letter_search.c) -------------------------------------------------------- */

struct letter_query {
    struct span permitted;       /* queue patterns (model/access.h); empty = all */
    const struct filter *filter; /* of FILTER_LETTERS; NULL = all */
    struct span queue;           /* empty = of all queues */
    uint64_t cause;    /* the only one that the filter can match, which saves a scan; or 0 */
    bool oldest_first; /* else newest death first */
    bool has_after;
    struct letter_place after; /* only what comes after this place in that order */
    uint64_t fence;            /* only dead_seq up to it; 0 = all */
    size_t limit;              /* 1..LIMIT_BATCH */
    struct scan *scan;         /* engine/scan.h; NULL = all is read on the loop */
};
struct letter_page {
    size_t n;                 /* ids given */
    bool is_last;             /* nothing comes after */
    struct letter_place next; /* unless is_last: where the next page begins */
    /* False: the work of one call was used up before the page was full, and what matches further on
     * was not looked at. */
    bool is_complete;
    uint64_t looked_at; /* letters */
    uint64_t unjudged;  /* of them: the filter cannot tell, and neither can its negation */
};
/* Walks over the cause groups that can match, reading memory first and the disk where the filter
 * asks for it: at most LIMIT_WALK_LETTERS letters and LIMIT_WALK_BYTES read from disk. ret_ids:
 * `limit` entries. None when there is no such queue. */
void engine_letters(struct engine *e, int64_t now, const struct letter_query *query,
                    uint64_t *ret_ids, struct letter_page *ret_page);

/* The same in steps, between which others are served. */
struct letter_search {
    struct letter_query query;
    bool with_total; /* also says how many match, wherever the page begins */
    uint64_t *ids;   /* `limit` of them */
    /* -- what came of it */
    struct letter_page page;
    uint64_t total; /* exact when the search is done */
    /* -- of letter_search.c */
    bool has_page, has_total;
    struct letter_place place;
    uint64_t looked_at, reads;
    size_t read_bytes;
};
/* One step. True: it is done. */
bool engine_letters_some(struct engine *e, struct letter_search *s);

/* The message of an id in any queue; else as engine_message. */
enum err engine_letter(struct engine *e, uint64_t id, struct message_view *ret) MUST_CHECK;
/* The same, but `headers` is empty if they are stored only in the envelope. */
enum err engine_letter_stored(struct engine *e, uint64_t id, struct message_view *ret) MUST_CHECK;

/* The highest dead_seq given out; a fence of this moment. */
uint64_t engine_fence(const struct engine *e);

/* -- causes (group_views.c, group_change.c) -------------------------------------------------------------- */

#define GROUP_VERSIONS 16

#define GROUP_VIEW_MINUTES 60 /* as GROUP_MINUTES, GROUP_HOURS of the log */
#define GROUP_VIEW_HOURS 24

/* The retrying messages of a cause. Times and counts begin at the server's start. */
struct retry_view {
    uint64_t count;
    bool has_failures; /* that were retried */
    /* It has a significant part in its queue's verdict (health/health.h); and has had it for HEALTH_HOLD_MS. */
    bool is_involved, is_failing;
    bool is_steady; /* it keeps using up attempts, at half the rate that also sets `is_failing` */
    int64_t failing_since, first_failed_at, last_failed_at;
    uint32_t minutes[GROUP_VIEW_MINUTES]; /* failed attempts that were retried, the newest last */
    size_t version_count;
    struct {
        struct span name;
        uint64_t failures;
    } versions[GROUP_VERSIONS];
    uint64_t newest; /* an id, or 0 */
};

struct group_view {
    uint64_t key;
    struct span
        queue; /* the queue of the query; else the source, or stored_in if the source is gone */
    struct span source;    /* where its letters failed */
    struct span stored_in; /* the dead-letter queue with most of them; empty = none */
    struct span title;
    struct span error_class, culprit; /* of its first letter */
    enum reason reason;               /* the same; the others may have exhausted another limit */
    bool is_explicit;                 /* its letters may differ in class and reason */
    uint64_t count;                   /* dead now */
    uint64_t open;                    /* sent again, outcome unknown */
    uint64_t total;                   /* deaths since ever */
    uint64_t hour, day;               /* deaths in the last 60 minutes, 24 hours */
    /* the same one by one, the newest last: that is under way. Only in what is shown */
    uint32_t minutes[GROUP_VIEW_MINUTES], hours[GROUP_VIEW_HOURS];
    int64_t first_seen, last_seen;
    enum group_state state; /* resolved also when no letter is dead or open any more */
    int64_t state_at;
    int64_t acknowledged_until; /* 0 unless it is acknowledged; the time may have passed */
    int64_t announce_at;  /* alerts treat its first or regressing death as no earlier than this */
    int64_t regressed_at; /* 0 = never: it was resolved, and then another letter came */
    int64_t quiet_ms;     /* how long it had been quiet then */
    struct span owner, note;
    size_t version_count;
    struct {
        struct span name;
        uint64_t count, total;
    } versions
        [GROUP_VERSIONS];    /* of workers, by first appearance; further ones are not told apart */
    uint64_t newest, oldest; /* ids of letters, 0 = none */
    const struct group_rules *rules;
    struct retry_view retrying;
};

enum group_order {
    GROUPS_BY_LAST_SEEN,
    GROUPS_BY_COUNT,
    GROUPS_BY_FIRST_SEEN,
    GROUPS_BY_TITLE,
    GROUPS_BY_HOUR,    /* deaths in the last 60 minutes */
    GROUPS_BY_FAILING, /* unmuted failing causes first, then by retrying and dead messages */
};
struct group_query {
    struct span permitted;       /* queue patterns (model/access.h); empty = all */
    const struct filter *filter; /* of FILTER_GROUPS; NULL = all */
    struct span queue;           /* empty = of all queues */
    enum group_order order;      /* times and counts: the greatest first */
    bool with_empty;             /* also those without a letter, dead or open */
    bool with_retrying;   /* sets `retrying`, and also lists the causes that have only that */
    size_t offset, limit; /* limit: at least 1 */
};
/* Calls f for each group of the page; *ret_total is the number of those that match. */
void engine_groups(struct engine *e, int64_t now, const struct group_query *query,
                   void (*f)(void *ctx, const struct group_view *g), void *ctx,
                   uint64_t *ret_total);
/* Calls f once for each cause and each queue that has stored a part of it, with that queue's totals. */
void engine_stored_groups(struct engine *e, int64_t now,
                          void (*f)(void *ctx, const struct group_view *g), void *ctx);
/* ERR_NO_GROUP */
enum err engine_group(struct engine *e, int64_t now, uint64_t key,
                      struct group_view *ret) MUST_CHECK;

/* The queue's failing causes that are not muted. */
uint64_t engine_failing_causes(const struct engine *e, int64_t now, struct span queue);

struct group_change {
    bool has_state, has_owner, has_note;
    enum group_state state;
    int64_t acknowledged_ms; /* with GROUP_ACKNOWLEDGED; 0 for the default */
    struct span owner, note; /* at most LIMIT_OWNER, LIMIT_NOTE */
    /* At most one of has_merge and has_split. A key of 0 or an empty field undoes the decision. */
    bool has_muted, has_merge, has_split;
    bool is_muted;
    uint64_t merge_into;
    struct span split_by; /* SPLIT_BY_KEY, or it has passed path_check */
};
/* Call before the next two. Stores the causes of a change that have only retrying messages. ERR_DISK_FULL;
 * ERR_WRONG_STATE if there are too many causes. */
enum err engine_group_store(struct engine *e, uint64_t key,
                            const struct group_change *change) MUST_CHECK;
/* Why the merge or split of an existing cause is impossible, or NULL. */
const char *engine_group_refusal(const struct engine *e, uint64_t key,
                                 const struct group_change *change);
/* Has the stored letters of the queue's causes grouped again. ERR_NO_QUEUE, ERR_DISK_FULL. */
enum err engine_regroup(struct engine *e, int64_t now, struct span queue, const struct act *act,
                        uint64_t *ret_causes) MUST_CHECK;
/* ERR_NO_GROUP, ERR_WRONG_STATE (engine_group_refusal), ERR_DISK_FULL. */
enum err engine_group_change(struct engine *e, int64_t now, uint64_t key,
                             const struct group_change *change, const struct act *act) MUST_CHECK;

/* -- jobs over many letters (jobs.c, redrive.c) ----------------------------------------------- */

#define SAMPLE_BY_DEFAULT UINT32_MAX
#define STOP_NEVER UINT32_MAX

struct job_new {
    enum job_kind kind;
    struct span queue; /* required, but for a discard: empty = all queues */
    struct span
        filter; /* text of FILTER_LETTERS (cancel: FILTER_WAITING), parsed by the caller before; empty: all */
    struct span name;            /* for people, or empty */
    struct span idempotency_key; /* or empty */
    struct act act;
    /* As a plan was shown: only letters with a dead_seq up to the fence (cancel: messages that had
     * come), and ages in the filter as they were then. Else of this moment. */
    bool has_fence;
    uint64_t fence;
    int64_t ages_from; /* 0 = now */
    /* The confirmed count. A job that selects more letters is cancelled before it changes any; a
     * cancel job ends at this count. Not durable: it applies until selection ends or a restart. */
    bool has_count_max;
    uint64_t count_max;
    /* redrive: */
    struct span to;    /* another queue; empty: each letter's own */
    struct span topic; /* of the source's broker; empty: where each letter failed */
    bool home;         /* each to the queue that it came to first; not with `to` */
    bool hold;         /* it stops behind its sample */
    /* It reorders its letters, starts slowly, and waits for consumers without a limit (engine/redrive/jobs/pacing.h). */
    bool is_adaptive;
    /* It sends only while the destination's workers run none of the versions on which its letters failed. */
    bool when_deployed;
    uint16_t quiet_seconds;   /* after which an idle worker counts as stopped; 0 = the default */
    uint32_t observe_seconds; /* replaces the setting of the queue's source; 0: none */
    bool sends_once;          /* engine/redrive/jobs/duplicates.h */
    bool without_evidence;    /* a sample that goes to a broker passes if it does not return */
    bool
        is_return; /* each letter goes back to where its source collected it, even while that is paused */
    bool
        bypass_pause; /* engine/state/pause_bypass.h; requires a sample of at most BYPASS_SAMPLE_MAX */
    /* Also what was sent to the queue itself and is no letter. It becomes one and goes `to` the other queue;
     * without that, it has no origin to go to and is skipped. */
    bool with_plain;
    bool only_in_use;    /* a deleted queue does not come back for the letters: it is gone */
    struct span patch;   /* JSON, checked; empty: letters go as they are */
    uint64_t rate_milli; /* letters in 1000 seconds; 0 = as fast as it can */
    uint32_t sample; /* letters; 0 = no sample; SAMPLE_BY_DEFAULT: LIMIT_SAMPLE of more than 100 */
    uint32_t stop_if_ppm;    /* share that died again, in millionths; STOP_NEVER */
    bool force;              /* also letters at their redrive limit, and edited ones */
    bool clear_deaths;       /* as in engine_replay */
    enum discard_reason why; /* discard */
};

/* Of a plan. */
struct job_ambiguity {
    uint64_t letters;          /* that it sends, although their candidates include another queue */
    uint64_t skipped;          /* ambiguous letters that it does not send */
    bool mixes_handlers;       /* collected letters of several handlers go to one destination */
    uint64_t sent_twice;       /* letters that repeat the message of another subscriber's letter */
    const struct span *others; /* the other candidates and origins */
    size_t other_count;
};

/* What a redrive is warned of. */
struct job_warnings {
    bool is_source_paused, is_source_full; /* of an outbound job */
    struct span queue;                     /* the destination that they are about */
    const char *refusal; /* a plan: why the first unsendable letter is skipped, or NULL */
    struct span
        notes; /* a plan: comma-separated JSON warnings from the broker, set by the caller */
    const char *broker_error; /* the same: why it could not be asked, or NULL */
    bool is_paused;           /* the queue that gets the letters is paused */
    bool is_breaker_open;     /* or half open */
    bool
        has_no_worker; /* nobody asked it for work in the last LIMIT_WORKER_SEEN_MS, nobody waits */
    /* versions[i].is_claiming: workers of a version that failed these letters still claim there */
    bool old_version_claims;
    struct span full;         /* the next letter waits for room in this queue; empty: it does not */
    struct span returned_to;  /* as in struct job_sending; or empty */
    uint64_t redriven_before; /* of the letters */
    uint64_t at_limit;        /* of the letters: skipped unless forced */
    uint64_t resent;          /* as in struct job_sending */
    bool may_have_copies;     /* a plan: see error_queue_may_have_copy */
    bool has_chord_member;    /* a plan */
    struct span counter_options; /* a plan: see attempt_add_counter_options */
    bool keeps_deaths;           /* a plan: a consumer may count the letters' x-death */
    uint64_t duplicates;         /* a plan: engine/redrive/jobs/duplicates.h */
    uint64_t equal_contents;     /* as in struct job_sending */
    struct job_ambiguity ambiguity;
    struct span lost_address, foreign_address; /* a plan: see engine/redrive/jobs/address.h */
};

struct job_version {
    struct span name;
    uint64_t count; /* letters of the job that it failed */
    bool is_claiming;
};

struct job_view {
    uint32_t number;
    enum job_kind kind;
    enum job_state state;
    bool is_selecting; /* `selected` still grows */
    struct span queue, to, filter, name, actor, reason, patch;
    struct span topic;
    bool is_outbound;        /* it sends to a broker, so `succeeded` only means not returned */
    struct span stop_reason; /* stopped: why */
    enum discard_reason why;
    uint64_t fence;
    int64_t ages_from;
    uint64_t unjudged; /* letters that the filter cannot judge: left alone */
    uint64_t rate_milli;
    uint32_t sample; /* 0 = none */
    uint32_t stop_if_ppm;
    bool force, clear_deaths, home, hold, bypass_pause, without_evidence, is_return, is_adaptive;
    bool when_deployed, lacks_versions; /* as in struct record_job */
    unsigned failed_samples;
    uint32_t observe_seconds;
    bool sends_once;
    uint64_t window;           /* 0 = the job is not paced, or has ended */
    int64_t estimated_ms;      /* until a running job is done; 0 = unknown */
    int64_t round_ms;          /* a plan: the expected time from a send until its outcome */
    int64_t first_round_ms;    /* a plan: the same for the first letters, if it is longer */
    int64_t backlog_ms;        /* a plan: the time for all letters behind live traffic, or 0 */
    int64_t backlog_min_ms;    /* the same if no further live message arrives */
    int64_t quiet_ms;          /* as in struct job_new, with the default applied */
    bool is_awaiting_approval; /* stopped only by `hold`, after a good sample */
    struct job_counts counts;
    uint64_t sent;           /* to a broker: only those that it has confirmed */
    uint64_t unsent;         /* part of counts.open: not yet confirmed by the broker */
    uint64_t taken;          /* part of counts.open: the broker shows that a consumer has them */
    struct span waiting_for; /* or empty */
    int64_t wait_ms;         /* until that wait ends; 0: unknown */
    struct span refusal;     /* the broker's latest, or empty; lost in a restart */
    /* Why some unverified letters have probably failed, or empty; lost in a restart. */
    struct span suspected_failure;
    struct span missing_proof; /* why the unverified letters have none, and what would give it */
    uint64_t new_since;        /* letters that match and died after the fence, now */
    bool new_since_is_complete;
    int64_t created_at, changed_at, ended_at; /* 0 = not ended */
    struct job_warnings warnings;
    size_t version_count;
    struct job_version versions[GROUP_VERSIONS];
};

/* What a job would do, without making it. */
#define JOB_EXAMPLES 3
#define JOB_RELATED_MAX 100
struct job_outlook {
    struct job_view job; /* its counts.selected, skipped, remaining; warnings, versions, fence */
    uint64_t looked_at;
    const struct send_targets *targets; /* of an outbound job (engine/send_targets.h), else NULL */
    size_t destination_count, other_job_count;
    struct span destinations[JOB_RELATED_MAX];
    uint32_t other_jobs[JOB_RELATED_MAX]; /* that have selected some of the letters */
    size_t n;                             /* examples */
    uint64_t
        ids[JOB_EXAMPLES]; /* the first that would go, oldest first; one may have gone meanwhile */
};
struct job_plan;
/* Found out in steps, between which others are served. `job` lives until the end. ERR_NO_QUEUE (the queue, or `to`). */
enum err engine_job_plan_begin(struct engine *e, int64_t now, const struct job_new *job,
                               struct job_plan **ret) MUST_CHECK;
/* True: the counts are exact, and *ret is valid until the plan's end. False: only ret->looked_at and
 * ret->job.counts are set, as progress. */
void engine_job_plan_use_scan(struct job_plan *p, struct scan *scan); /* before the first step */
bool engine_job_plan_step(struct engine *e, int64_t now, struct job_plan *p,
                          struct job_outlook *ret);
void engine_job_plan_end(struct job_plan *p); /* NULL is fine */
/* The duration of a planned redrive, for one of the plan's two backlog times; 0 = unknown. */
int64_t job_plan_duration_ms(const struct job_view *plan, int64_t backlog_ms);

/* Makes the job and does the first step of its selection; the rest happens in engine_tick.
 * ERR_NO_QUEUE, ERR_TOO_MANY_JOBS (LIMIT_JOBS_ACTIVE not ended), ERR_DISK_FULL. */
enum err engine_job_start(struct engine *e, int64_t now, const struct job_new *job,
                          uint32_t *ret_number) MUST_CHECK;
/* The error that engine_job_start would return now. It changes nothing. */
enum err engine_job_check(const struct engine *e, int64_t now,
                          const struct job_new *job) MUST_CHECK;
/* The job of this kind that was made with this idempotency key in the last LIMIT_JOB_KEY_MS.
 * ERR_NO_JOB. */
enum err engine_job_find(struct engine *e, int64_t now, enum job_kind kind, struct span key,
                         uint32_t *ret_number) MUST_CHECK;

/* ERR_NO_JOB */
enum err engine_job(struct engine *e, int64_t now, uint32_t number,
                    struct job_view *ret) MUST_CHECK;
/* Walks from the newest down, below `before` (0 = from the newest); stops when f says false. Only
 * one kind, or all when `kind` is 0. new_since is not counted. After a prefetch miss, a job lacks its filter and patch. */
void engine_jobs(struct engine *e, int64_t now, int kind, uint32_t before,
                 bool (*f)(void *ctx, const struct job_view *job), void *ctx);

struct job_change {
    bool has_state, has_rate, has_stop_if;
    enum job_state state; /* JOB_PAUSED, JOB_RUNNING (resumes, also what stopped), JOB_CANCELLED */
    uint64_t rate_milli;
    uint32_t stop_if_ppm;
};
/* ERR_NO_JOB, ERR_WRONG_STATE (it has ended), ERR_DISK_FULL. To the state it is in: OK. */
enum err engine_job_change(struct engine *e, int64_t now, uint32_t number,
                           const struct job_change *change, const struct act *act) MUST_CHECK;

/* Finds the first job after number `after` that has `when_deployed` and letters to send, and is not paused or stopped. */
bool engine_deployment_next(struct engine *e, int64_t now, uint32_t after, struct job_view *ret);
enum deployment { DEPLOYMENT_PENDING, DEPLOYMENT_DONE, DEPLOYMENT_UNKNOWN };
/* Makes such a job wait, send or probe. `detail` describes the workers, for the job's view and the audit log. Without
 * disk space the job is unchanged, so the caller repeats its report. */
void engine_deployment_report(struct engine *e, int64_t now, uint32_t number,
                              enum deployment deployment, struct span detail);

/* -- the audit (audit_view.c) ---------------------------------------------------------------- */

struct audit_query {
    struct span permitted; /* queue patterns (model/access.h); empty = all */
    uint64_t after;        /* only numbers above */
    bool newest_first;     /* then: only numbers below `before` (0 = from the newest) */
    uint64_t before;
    struct span queue; /* empty = all */
    struct span actor; /* empty = all */
    int action;        /* enum audit_action, or 0 */
    size_t limit;      /* 1..LIMIT_BATCH */
};
/* Looks at no more than LIMIT_AUDIT_WALK entries. *ret_next: where the next page begins (its `after`
 * or `before`), 0 when there is none. */
void engine_audit(struct engine *e, const struct audit_query *query,
                  void (*f)(void *ctx, const struct audit_entry *entry), void *ctx,
                  uint64_t *ret_next);
/* An entry about something that changes nothing here: that node is to lead the cluster. */
enum err engine_leader_changed(struct engine *e, int64_t now, struct span node,
                               const struct act *act) MUST_CHECK;
