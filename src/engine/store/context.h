/* What the verbs share. Internal to src/engine/. */
#pragma once

#include "engine/admin/letter_upgrade.h"
#include "engine/admin/review.h"
#include "engine/checkpoint.h"
#include "engine/engine.h"
#include "engine/inspect/late_failure.h"
#include "engine/inspect/republish.h"
#include "engine/inspect/routing/route.h"
#include "engine/prefetch.h"
#include "engine/store/report_index.h"
#include "engine/store/transition.h"
#include "engine/topology.h"
#include "model/content/reader.h"
#include "model/fingerprint/cause.h"
#include "model/fingerprint/group_by.h"

#define OTHER_CAUSES_TITLE "(other causes)"
#define BREAKERS_TURNED 64 /* kept for engine_breakers_turned */

/* The members are grouped by layer, and by the module that owns them. A type of a higher layer is incomplete here. */
struct engine {
    struct engine_state st;
    struct log *log;
    struct rng rng;

    /* Scratch memory for any module. A span into it is valid until the next use. */
    struct buf message, story; /* as read from the log */
    struct buf cause;          /* of a death: its claim, or its last failure */
    struct buf detail;         /* a reported stack trace that had to be shortened */
    struct buf facts;          /* of a failure, from a message's headers */
    struct buf keys;           /* a message whose key is needed */
    struct buf provenance;     /* of a letter from a source */
    struct buf result;         /* of an audit entry */
    struct buf scoped;         /* a name with its vhost */
    uint64_t *ids;             /* RECORD_GONE_IDS, for removals and selections */

    /* -- store/ */
    /* append.c */
    uint64_t run; /* position of the record that emit_run extends; 0 = it begins a new one */
    /* damage.c */
    struct damage_state *damage; /* NULL until damage is found */
    /* envelopes.c */
    struct buf headers;  /* of message_headers */
    struct buf onward;   /* a changed envelope */
    struct buf restored; /* changed headers or a changed payload */
    /* memory.c */
    struct memory_limit {
        uint64_t capacity_bytes, evicted;
        uint64_t sweep_position;          /* log_end when the current round of eviction began */
        uint32_t sweep_queue, sweep_left; /* the queue visited last; queues left in the round */
    } memory;
    /* relocate.c */
    uint64_t cleaned_bytes;
    /* report_index.c */
    struct report_work reports;
    /* shared_payloads.c */
    size_t shared_payload_bytes_min; /* the simulators lower it */
    /* space.c */
    struct space_losses space_losses;
    unsigned succeeded_percent; /* of the room, for succeeded messages */
    bool is_lossless;           /* engine_disable_losses */
    /* story.c */
    struct long_stories {
        uint64_t *ids; /* of messages */
        size_t count, cap;
    } long_stories;

    /* -- inspect/ */
    /* causes/groups.c */
    struct failure_cause chosen_cause; /* holds the texts of the last group_choice */
    struct buf title;                  /* of a new cause group */
    /* causes/group_quota.c */
    uint64_t emptied_seen;       /* st.emptied_groups when no group could be forgotten */
    uint32_t emptied_seen_share; /* for this share or a larger one */
    /* causes/regroup.c */
    struct regroup_cursor {
        uint64_t key; /* of the cause in progress, or 0 */
        struct letter_place after;
    } regroup;
    /* late_failure.c */
    struct acked_letters *acked_letters;
    /* masking.c, mask_scope.c */
    struct message_reader reader; /* of engine_mask */
    struct {
        struct message_reader cause;
        struct buf envelope, filter, patch;
        uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    } masked;
    /* republish.c */
    struct republish_index *republish;
    /* routing/dead_letter_route.c */
    struct routes *routed;
    struct span root_project; /* engine_set_root_project */
    /* schemas.c */
    struct decoding *decoding; /* NULL until it is needed */
    /* search/letter_search.c */
    struct buf heads; /* of a walk over letters */

    /* -- delivery/ */
    /* guard.c: the numbers of the queues whose breakers changed state; the n-th is at n % BREAKERS_TURNED */
    uint64_t turned[BREAKERS_TURNED], turned_count;
    /* reports/error_report.c */
    struct buf grouping; /* the fingerprint of a death, by group_by */
    /* tracking.c */
    struct tracked_delivery **delivery_pages;
    uint32_t delivery_page_count;

    /* -- publish/ */
    /* forward.c */
    bool is_forwarding; /* the current claim is that of forward_step */
    int64_t forward_paused_until;
    /* publish.c */
    struct routes *published;
    struct buf envelope;
    struct copy *copies; /* of the current publish */
    size_t copies_cap;
    const struct queue *full_queue; /* engine_full_queue */
    /* transaction.c */
    bool is_committing; /* engine_commit has admitted the current operations */
    bool is_in_transaction;
    /* vacate.c */
    uint32_t made_way; /* engine_queue_is_free: messages removed since engine_trim */

    /* -- redrive/ */
    /* jobs/cancel.c */
    struct cancel_plan_mark {
        int64_t at;
        uint64_t fence;
        uint64_t position; /* the end of the log at the first plan with that time and fence */
    } cancel_plan;         /* the latest */
    /* sources/lanes.c */
    struct source_lanes *lanes;

    /* -- admin/ */
    /* checkpoint/load.c */
    struct checkpoint_use checkpoint;
    /* clock_guard.c */
    struct clock_guard *clock;
    /* letter_upgrade.c */
    struct letter_upgrade *upgrade;
    /* retention.c */
    bool has_retention_starts;
    /* storage/compaction.c */
    bool cleaning;
    uint64_t clean_end_seen;    /* log_end at the last step: the pace follows what was appended */
    uint64_t clean_frames_seen; /* frames in the log's statistics after the last step */
    uint64_t segments_left;     /* to compact before giving up, unless something else is written */
    /* storage/evacuation.c */
    struct evacuation *evacuation; /* or NULL */
    /* tick.c */
    int64_t back_at, away_ms; /* engine_came_back */
    int64_t first_tick_at;    /* workers could connect from then on */
    /* topology/topology.c */
    uint64_t begun; /* the queue that engine_begin has reached */
};

/* What a state record takes at most, without its texts. */
#define STATE_RECORD_BYTES 256
/* Room to ask for before one, with the frame around it and the texts that come without being asked
 * for; and before one that may come with a new cause group. */
#define LOG_STATE_ROOM 1024
#define LOG_DEATH_ROOM (12 * 1024)

/* -- records, within a frame that is open: written, then applied ------------------------------ */

/* Each append_x has an x_bytes that says what it takes at most, for log_frame_begin. */
void append_message(struct engine *e, const struct record_message *r);
size_t message_bytes(const struct record_message *r);
void append_state(struct engine *e, const struct record_state *r);
size_t state_bytes(const struct record_state *r);
void append_queue(struct engine *e, const struct record_queue *r);
size_t queue_bytes(const struct record_queue *r);
void append_gone(struct engine *e, const struct record_gone *r);
void append_group(struct engine *e, const struct record_group *r);
size_t group_bytes(const struct record_group *r);
void append_job(struct engine *e, const struct record_job *r);
size_t job_bytes(const struct record_job *r);
void append_exchange(struct engine *e, const struct record_exchange *r);
size_t exchange_bytes(const struct record_exchange *r);
void append_binding(struct engine *e, const struct record_binding *r);
size_t binding_bytes(const struct record_binding *r);
void append_pattern(struct engine *e, const struct record_pattern *r);
size_t pattern_bytes(const struct record_pattern *r);
void append_history(struct engine *e, const struct record_history *r, uint64_t *ret_position);
/* The number is given here. */
void append_audit(struct engine *e, const struct audit_entry *entry);
size_t audit_bytes(const struct audit_entry *entry);

/* One record as one frame. The caller has checked the room. */
void emit_state(struct engine *e, const struct record_state *r);
void emit_queue(struct engine *e, const struct record_queue *r);
/* One message: joins those before it, when nothing else was written since. A verb sets e->run to 0, then
 * differs in the ids only. */
void emit_run(struct engine *e, uint64_t id, struct record_run *r);
void emit_gone(struct engine *e, const struct record_gone *r);

/* -- the engine record and the log's identity (lineage.c) -------------------------------------- */

/* Both assign a log id if there is none. */
void emit_engine(struct engine *e);
void emit_engine_image(struct engine *e, const struct record_engine *r);
/* One frame. `entry` may be NULL. */
void emit_identity(struct engine *e, const struct log_identity *identity,
                   const struct audit_entry *entry);
/* True when the message's latest delivery was inherited from before the last restore or salvage. */
bool delivery_predates_fork(struct engine *e, const struct slot *s);

/* -- shared by the verbs --------------------------------------------------------------------- */

/* The named queue's message, or ERR_NO_QUEUE, ERR_NO_MESSAGE. */
enum err find_message(const struct engine *e, struct span queue, uint64_t id,
                      uint32_t *ret_slot) MUST_CHECK;

/* The same; ERR_WRONG_STATE when it is in another state. */
enum err find_message_in(const struct engine *e, struct span queue, uint64_t id, enum state state,
                         uint32_t *ret_slot) MUST_CHECK;

/* The same of a letter, dead or moved there. */
enum err find_letter(const struct engine *e, struct span queue, uint64_t id,
                     uint32_t *ret_slot) MUST_CHECK;

/* What a person did with one message of the queue (audit.c). */
struct audit_entry entry_about(const struct queue *q, int64_t now, enum audit_action action,
                               uint64_t id, const struct act *who, const char *result);
/* The entry alone as one frame. ERR_DISK_FULL. */
enum err emit_audit_entry(struct engine *e, enum log_use use,
                          const struct audit_entry *entry) MUST_CHECK;
/* The change and its entry as one frame. ERR_DISK_FULL. */
enum err emit_state_audited(struct engine *e, enum log_use use, const struct record_state *r,
                            const struct audit_entry *entry) MUST_CHECK;

/* Whether a queue of that name may be created. ERR_TOO_MANY_QUEUES; ERR_INVALID for a reserved name. */
enum err check_new_queue(const struct engine *e, struct span name) MUST_CHECK;
/* Makes the queue when it is missing. The errors of check_new_queue, and ERR_DISK_FULL. */
enum err need_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                    struct queue **ret) MUST_CHECK;
struct record_queue new_queue(const struct engine *e, int64_t now, struct span name,
                              const struct policy *policy, const struct policy_texts *texts);
size_t queue_room(const struct queue *q); /* for a new image of it */
/* A queue's image that is being deleted, who wants it so (or NULL), and the exchanges that delete
 * themselves with their last binding, as one frame. ERR_DISK_FULL: nothing is done. */
enum err emit_dropping(struct engine *e, const struct record_queue *r,
                       const struct audit_entry *entry) MUST_CHECK;
/* True when so many more unfinished messages and bytes are within the queue's policy. */
bool queue_fits(const struct queue *q, uint64_t messages, uint64_t bytes);
bool queue_is_over_half_full(const struct queue *q); /* by the same limits */

/* What becomes of a message that comes to a queue. */
enum intake {
    INTAKE_TAKES,
    INTAKE_REFUSES,
    INTAKE_KILLS,        /* accepted, and dead of max_length */
    INTAKE_REFUSES_DEAD, /* the same; its sender is told that it was refused */
};
enum intake intake_of(const struct queue *q, uint64_t messages, uint64_t bytes);
/* The message to be appended. */
void message_for(const struct engine *e, const struct queue *q, int64_t now,
                 const struct message_new *m, struct record_message *ret);
/* For so long in that queue: its settings' time to live, when ttl_ms (-1 = none) is not less. */
void set_ttl(struct record_message *m, const struct queue *q, int64_t now, int64_t ttl_ms);
/* Gives a message that is already in `q` a position among the messages of its key, if the queue is ordered. */
void set_order(struct message_image *image, const struct queue *q, uint64_t id, struct span key);

struct entry_request {
    int64_t ttl_ms; /* -1 = none */
    uint8_t priority;
    bool is_binding; /* the priority is no hint (effective_priority) */
    bool is_resent;  /* a replayed or redriven message has no fairness tier */
};
/* Sets the queue, TTL, priority, order and fairness tier of a message that enters `q`. Its id and key must be set. */
void message_enter(const struct engine *e, const struct queue *q, int64_t now,
                   struct entry_request request, struct record_message *m);

/* A change to a message, begun from its present image; `job_was` is set. */
struct record_state change_of(const struct engine *e, const struct slot *s, int64_t now,
                              enum event event);

/* One failure of a message in processing: back to pending with its backoff, or dead. */
struct failure {
    enum event event;    /* EVENT_FAILED, EVENT_LEASE_EXPIRED */
    bool is_generic;     /* as in struct settle; implied by an expired lease */
    bool is_worker_lost; /* its worker seems to have died or stalled */
    bool had_neighbors;  /* another message of that worker may be the cause */
    bool permanent;
    bool is_rejection;
    bool has_retry_route; /* see struct attempt */
    int64_t delay_ms;     /* -1 = the backoff */
    int64_t delay_min_ms;
    enum pushback pushback;
    struct span error_class, error, detail, fingerprint;
    struct span worker, worker_version; /* if a report names them; else those of the claim apply */
};
void fail_message(struct engine *e, struct slot *s, int64_t now, const struct failure *reported);

/* A pending message whose time to live is over, or that was delivered too often: dead. */
void expire_message(struct engine *e, struct slot *s, int64_t now);
void die_of_deliveries(struct engine *e, struct slot *s, int64_t now);
void die_of_length(struct engine *e, struct slot *s, int64_t now);
void succeed_message(struct engine *e, struct slot *s, int64_t now);
/* The same, observing the policy `rewind` (rewind.h). `detail` is for the attempt history, or NULL. */
void succeed_in_order(struct engine *e, struct slot *s, int64_t now, const struct span *detail);
/* A message in processing is pending again, without a failure; delay_ms: until it is due. */
void release_message(struct engine *e, struct slot *s, int64_t now, int64_t delay_ms);
/* AMQP's two ways to give back a message in processing. */
void return_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
void reject_message(struct engine *e, struct slot *s, int64_t now, const struct settle *item);
/* Replaces both in a queue with `retry_rejected`. */
void fail_rejected(struct engine *e, struct slot *s, int64_t now, const struct settle *item,
                   bool has_retry_route);
/* The masked error class, copied because the message may be gone when the breaker opens. Empty if it cannot open. */
struct span breaker_cause(struct engine *e, const struct slot *s, struct span error_class,
                          uint8_t storage[static LIMIT_ERROR_CLASS]);

/* -- lengths (length.c) ------------------------------------------------------------------------ */

/* Kills what is over in queues that were noted; false when more is to be done: no room, or a turn's
 * work is done. At the end of a verb: slots go. */
bool relieve(struct engine *e, int64_t now);

/* What dies may be written again with its payload: so much waits for the disk that the rest of what is
 * due waits, too. */
bool is_disk_behind(const struct engine *e);

/* Its envelope tells no death any more; false when it told none. */
bool forget_deaths(struct engine *e, struct record_message *m);
/* Makes a change a discard, with ON_DISCARD or ON_CANCEL. */
void discard_change(const struct engine *e, struct record_state *r, enum trigger trigger,
                    int64_t now, enum discard_reason why, struct span text);

/* Decodes the event of a state, run or history record, and its size as a record of its own. */
enum err event_of_record(const struct log_record *r, struct record_event *ret,
                         size_t *ret_bytes) MUST_CHECK;
/* Reads a line of a story; spans are good until the next read into the same buffer. The record's
 * bytes come from its header. False if it is damaged: *ret is then a placeholder (engine/store/damage.h). */
bool read_event(struct engine *e, uint64_t position, struct buf *into, struct record_event *ret,
                size_t *ret_bytes);
/* The claim of the attempt that the line there (0 = none) tells of: that line, or one before it. Without an event when
 * there is none. */
struct record_event read_claim(struct engine *e, uint64_t position, struct buf *into);
/* All that is told of a message; the spans as in engine_message. A payload of more bytes than that is not
 * read: its p is NULL. (read.c) */
void view_slot(struct engine *e, const struct slot *s, size_t payload_most,
               struct message_view *ret);
/* The same, but headers that are stored only in the envelope are not converted to JSON. */
void view_stored(struct engine *e, const struct slot *s, size_t payload_most,
                 struct message_view *ret);
/* The parts of a view that come from the log. Any thread. */
void view_set_record(struct message_view *v, const struct record_message *m);
void view_set_error(struct message_view *v, const struct record_event *ev);
/* What reading the view counts against LIMIT_WALK_BYTES. */
static inline size_t view_read_bytes(const struct message_view *v) {
    return v->payload.n + (v->headers.n > v->envelope.n ? v->headers.n : v->envelope.n) +
           v->detail.n + 512;
}
/* Reads a message's whole image. If it is damaged, these functions return a placeholder with `damaged_at` set. */
void read_message(struct engine *e, const struct slot *s, struct buf *into,
                  struct record_message *ret);
/* The same but for a payload of more bytes than that, whose p is NULL then. */
void read_message_but(struct engine *e, const struct slot *s, size_t payload_most, struct buf *into,
                      struct record_message *ret);
/* The same for whoever does not look at the payload: it may be there or not. */
void read_message_head(struct engine *e, const struct slot *s, struct buf *into,
                       struct record_message *ret);
/* Reads enough to write the message again: a shared payload is left unread. */
void read_message_to_rewrite(struct engine *e, const struct slot *s, struct buf *into,
                             struct record_message *ret);

/* These two return false if the record is damaged (audit.c, key_locks.c). The entry is then a placeholder. The key's state is
 * empty, and its `queue` is 0 unless the key is still known. */
bool read_audit_entry(struct engine *e, uint64_t number, struct audit_entry *ret);
bool read_key_state(struct engine *e, const struct key_entry *k, struct record_key_state *ret);

/* -- stories (story.c) ------------------------------------------------------------------------- */

/* The message was handed out again: its story may have become long. */
void story_note(struct engine *e, const struct slot *s);
/* Shortens long stories, a bounded amount; true when there are more. */
bool stories_shorten(struct engine *e);

/* A replacement for the line at `position`, or with position 0 a new line. */
struct story_amendment {
    uint64_t position;
    struct record_event line;
    bool is_error; /* it becomes the message's error */
};
/* Begins a frame with `then_bytes` to spare, and writes the amended history into it. False if the log has no room. */
bool story_amend(struct engine *e, const struct slot *s, const struct story_amendment *a,
                 size_t then_bytes);

/* Appends a message anew with its story, `*m` being its image as it will be (how: carried or
 * moved), in an open frame of at least carry_bytes. */
struct carry {
    struct buf lines;
    size_t count;
    uint64_t error;
    size_t bytes; /* what the frame needs */
};
void carry_plan(struct engine *e, const struct slot *s, const struct record_message *m,
                struct carry *c);
void carry_append(struct engine *e, const struct record_message *m, const struct carry *c);
void carry_release(struct carry *c);

/* -- dead-letter targets (target.c) ------------------------------------------------------------ */

/* What a cause group's image takes at most. */
#define GROUP_ROOM                                                                                 \
    (RECORD_META_MAX + FINGERPRINT_TITLE_MAX + LIMIT_ERROR_CLASS + LIMIT_OWNER + LIMIT_NOTE +      \
     GROUP_VERSIONS_STORED * LIMIT_WORKER + LIMIT_QUEUE_NAME + PATTERN_STORED_MAX +                \
     CAUSE_CULPRIT_MAX + GROUP_BY_BYTES_MAX + 64)

/* Where a message goes when it dies, found before the frame begins. */
struct target {
    struct queue *const *queues; /* the first gets the message, the others copies */
    size_t count;                /* 0: it stays dead where it is */
    struct queue *one;           /* of the queue's own policy: what queues points to */
    bool by_exchange;
    uint8_t priority;    /* as it was published, or where that is not known, as it is */
    bool is_unroutable;  /* it stays because its dead-letter exchange leads nowhere */
    bool is_full;        /* it stays because every target is at its length limit */
    bool shares_payload; /* its own payload becomes a shared one */
    bool is_deferred;    /* it stays until there is disk space and memory (deferred_moves.h) */
    bool is_resumed;     /* set by the caller: the death was recorded earlier */
    bool keeps_cause;    /* set by the caller: the death has not changed the letter's cause */
    bool is_plain_move;  /* no death: a delay ends, or a dead-letter queue passes a letter on */
    enum reason reason;
    struct span worker_version; /* of the failure; set by the caller */
    struct record_message message;
    uint8_t trail[TRAIL_MAX * TRAIL_ENTRY_BYTES];
    struct carry carry;
    size_t bytes;
};
/* `s` is NULL for a message that only arrives: then t->message is set. */
void target_begin(struct target *t);
void target_find(struct engine *e, const struct queue *q, const struct slot *s, int64_t now,
                 const struct failure_facts *facts, struct target *t);
/* The `dead_target` of `q`, if it takes a message with this reason and trail; else NULL. */
struct queue *target_of_policy(struct engine *e, const struct queue *q, enum reason reason,
                               struct span trail);
/* Moves the message, dead by now in the same frame, to its target. `facts`: of its last failure;
 * `death`: NULL for one that arrived dead, or only waited. */
void target_append(struct engine *e, uint32_t slot, int64_t now, const struct failure_facts *facts,
                   const struct record_state *death, struct target *t);
void target_release(struct target *t);
/* True if the death adds a letter to its cause, here or in the target; false for a retry step. */
bool target_keeps_letter(struct engine *e, const struct queue *q, int64_t now,
                         const struct target *t);
/* The same through the queue's dead-letter exchange (dead_letter_exchange.c). False when it has none. */
bool dead_letter_find(struct engine *e, const struct queue *q, int64_t now,
                      const struct death_info *death, struct target *t);
/* Only finds its queues, and adds the death to the message's envelope `v`. */
struct envelope;
void dead_letter_route(struct engine *e, const struct queue *q, int64_t now,
                       const struct death_info *death, const struct record_message *m,
                       struct envelope *v, struct routes *r);
/* True when a queue with that target would, by the targets of others, come back to itself. */
bool target_makes_cycle(const struct engine *e, struct span queue, struct span target);

/* -- cause groups (groups.c) ----------------------------------------------------------------- */

/* Where a death belongs: decided before the frame begins, appended first in it. `stays`: the letter
 * remains in its cause, which is reopened if it was resolved. `q` stores the letter, and
 * facts->queue owns it. */
struct group_choice {
    uint32_t group;     /* number */
    uint8_t version;    /* place in its table, VERSION_NONE */
    uint32_t forgotten; /* number of a group that makes way, 0 = none */
    bool is_written;    /* image has to be appended */
    struct record_group image;
    size_t bytes;
};
struct failure_facts;
void group_choose(struct engine *e, int64_t now, const struct queue *q,
                  const struct failure_facts *facts, struct span worker_version, bool stays,
                  struct group_choice *ret);
/* The message whose fields a split reads: a stored one, or a new one. Without either, no split applies. */
struct group_subject {
    const struct slot *slot;
    const struct message_view *view;
    int64_t died_at; /* 0 = unknown */
};
/* group_choose for a known message. Invalidates the results of engine_decode and engine_mask. */
void group_choose_for(struct engine *e, int64_t now, const struct queue *q,
                      const struct failure_facts *facts, struct group_subject subject,
                      struct span worker_version, bool stays, struct group_choice *ret);
/* For a dead letter that reaches `to` after its death: puts `m` into the group there that has the cause of `l`, in an open
 * frame. The failure report may have been shortened or dropped since. */
void group_append_inherited(struct engine *e, int64_t now, const struct queue *to,
                            const struct letter *l, struct message_image *m);
/* The facts of a dead letter's death, as far as they are stored, and its last failure. */
struct failure_facts letter_facts(struct engine *e, const struct slot *s,
                                  struct record_event *ret_failure);
void group_append(struct engine *e, const struct group_choice *choice);

/* -- dead on arrival (death.c): there is no room in the queue, whose policy says that then it is
 * accepted and dead of max_length, and goes where the queue's dead letters go ----------------- */

struct arrival {
    struct target target;
    struct group_choice choice;
    size_t bytes; /* of the frame */
};
/* Makes `m` dead. `room`: for its going on; where that is not enough, it stays. */
void arrival_plan(struct engine *e, int64_t now, const struct queue *q, struct record_message *m,
                  size_t room, struct arrival *ret);
void arrival_append(struct engine *e, int64_t now, const struct record_message *m,
                    struct arrival *a);

/* Makes a dead letter of a message that a routing rule or forwarding could not handle, in an open frame with UNROUTABLE_ROOM.
 * `error` has at most 512 bytes. With `may_move`, it goes to the queue's dead-letter target in a later step. */
void append_unroutable(struct engine *e, uint32_t slot, int64_t now, struct span error_class,
                       struct span error, bool may_move);
#define UNROUTABLE_ROOM (log_record_bytes(GROUP_ROOM, 0) + LOG_STATE_ROOM)
#define MISSING_KEY_CLASS "Session ID is null." /* as Service Bus reports it */

/* -- jobs (jobs.c) ---------------------------------------------------------------------------- */

/* Does what the job has to do now: a bounded step. Sets its timer. False when it has to wait for room
 * on the disk. */
bool job_due(struct engine *e, struct job *j, int64_t now, struct time_budget *budget);

/* -- one queue (queues.c) ---------------------------------------------------------------------- */

/* Since when the first in line could be claimed; 0 = none can. */
int64_t queue_oldest_ready_at(const struct engine *e, const struct queue *q);

/* -- messages that wait (cancel.c; read.c finds them) ------------------------------------------- */

/* The ids of what is pending in a queue, in order of arrival behind that one: at most so many. */
size_t list_waiting(const struct engine *e, const struct queue *q, uint64_t after,
                    uint64_t *ret_ids, size_t most);

/* The queue is deleted: then only what died there stays, if that. (queues.c) */
bool goes_with_queue(const struct queue *q, bool is_moved);

/* -- walking over letters (letter_search.c) --------------------------------------------------------- */

struct walk {
    struct letter_query query;  /* its queue's name and limit are not looked at */
    const struct queue *only;   /* NULL = all queues */
    bool is_stored_only;        /* leaves out the letters of `only` that other queues store */
    struct time_budget *budget; /* NULL if the walk cannot be resumed */
    /* Limits of a reply; 0 = none. The second includes `scanned`, and implies LIMIT_WALK_BYTES. */
    uint64_t looked_max, reads_max;
    uint64_t looked_at, reads;
    uint64_t scanned;  /* results of the query's scan */
    uint64_t unjudged; /* looked at, and the filter cannot tell: no match */
    size_t read_bytes;
    /* The parts of a letter that the callback of letters_walk reads, with the same ctx. NULL if it reads none. */
    enum prefetch_parts (*parts_read)(void *ctx, const struct slot *s);
};
/* Calls f for each letter that matches, in order, until it says false or the work is used up.
 * *ret_next is where to go on. True when nothing is left. f must not change the state, nor walk. */
bool letters_walk(struct engine *e, struct walk *w,
                  bool (*f)(void *ctx, const struct slot *s, const struct letter *l), void *ctx,
                  struct letter_place *ret_next);
/* Prefetches the parts, and charges their reading to the budget. A walk only stops for its budget between messages. */
bool walk_may_read(struct engine *e, struct walk *w, const struct slot *s,
                   enum prefetch_parts parts);

/* Cut to what is kept. */
struct act act_cut(const struct act *act);

static inline bool group_is_permitted(const struct engine_state *st, const struct group *g,
                                      struct span patterns) {
    const struct queue *q = queue_at(st, g->queue);
    return queue_patterns_match(patterns, span_of(q->name, q->name_bytes)) ||
           queue_patterns_match(patterns, group_owner(st, g));
}
