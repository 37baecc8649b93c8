/* What the files of the model share. Internal to tests/sim/. */
#pragma once

#include "sim/model.h"

#define MODEL_RECEIPT_MS                                                                           \
    250 /* the engine does not note an extension that follows the last change sooner */

struct run {
    struct model *m;
    struct op *op;
    struct engine *look;
    unsigned frames_left;
    char *wrong;
    size_t wrong_bytes;
    struct tick *tick; /* NULL in other operations */
};

/* A death on its way to its cause group; the message may be in another queue by then. */
struct model_death {
    uint64_t id, position; /* where in the log */
    int queue, owner;
    enum reason reason;
    bool reopens;
    size_t kept_group;  /* of a letter that keeps its cause, or 0 */
    bool stays;         /* it does not move on to a target */
    bool is_taken_back; /* no death, but it has a number, too */
    int letter_in;      /* the queue that it moved on to and is a letter in; -1 = none */
    bool has_error;
    uint32_t error_tag;
    uint8_t version;
    int64_t died_at;
};

/* What a tick has to keep in mind. */
struct tick {
    size_t death_count;
    struct model_death deaths[MODEL_MESSAGES]; /* they reach their groups in the order of the log */
    bool group_left[MODEL_GROUPS];             /* a letter of it went */
    uint64_t purged_due[MODEL_QUEUES]; /* purged, and due for retention as well: which was it? */
    bool costs_nothing;                /* the lease that ends now, as the engine has it */
};

__attribute__((format(printf, 2, 3))) void object(struct run *r, const char *format, ...);
/* A value that only the engine knows: `found` the first time, what was remembered after that. */
uint64_t remember(struct run *r, uint64_t found);
/* One more frame of the operation; false when it ends before. */
bool next_frame(struct run *r);
bool engine_has(struct run *r, const struct model_message *x, struct message_view *ret);

/* -- look.c: what the engine does not show, but chose: the order of its doings, above all ------------ */

struct looked {
    uint32_t exempt_deliveries;
    int64_t died_at;
    uint64_t position; /* of the newest line of its story: the order in which things were done */
    bool waits, in_company, is_excused;
    enum crowd crowd;
    int64_t failed_next_at; /* on the line of the failure of its last attempt; 0 = died of it */
    bool has_counts;        /* after that: */
    bool is_alone;
    uint8_t retry_count;
};
/* Of the cause's group in this queue, or 0. The engine's view shows only the primary group. */
bool look_is_acknowledged(struct engine *e, int queue, uint64_t key);
int64_t look_regressed_at(struct engine *e, int queue, uint64_t key);
bool look_has_group(struct engine *e, int queue, uint64_t key);
/* Zeros when there is no such message. */
struct looked look_inside(struct engine *e, uint64_t id, uint32_t attempt, enum event failure);

/* -- model.c --------------------------------------------------------------------------------------- */

/* A message of that id, pending and new, with an empty story. Moves those of greater ids. */
struct model_message *message_put(struct model *m, uint64_t id, int queue, int64_t now);
void model_remove(struct model *m, size_t i);
/* Adds a line to its story; attempt and times are put in. */
void tell(struct model *m, struct model_message *x, int64_t now, struct model_line line);
/* It was changed: what follows from that. */
void touch(struct model_message *x, int64_t now);
void queue_make(struct model *m, int queue, int64_t now, const struct policy *policy);
bool queue_is_full(const struct model *m, int queue, uint64_t messages, uint64_t bytes);
uint64_t count_of(const struct model *m, int queue, enum state state);
void audit_add(struct model *m, const struct model_audit *entry);

/* A message in work is pending again, without a failure. */
void model_release(struct run *r, struct model_message *x, int64_t delay_ms);

/* -- model_fail.c ------------------------------------------------------------------------------------ */

/* One failure of a message in work: what becomes of it, one frame, and of its queue's breaker, another. */
void fail(struct run *r, struct model_message *x, enum event event, uint32_t tag, bool permanent,
          int64_t delay_ms);
/* The same of a message that is not in work: its time to live is over, or it was delivered too often. */
void die_waiting(struct run *r, struct model_message *x, enum reason reason);
bool is_at_delivery_limit(const struct model *m, const struct model_message *x);
/* Whether what the engine says of an expired lease has to be asked for: did it cost an attempt? */
bool is_doubtful(const struct model *m, const struct model_message *x, uint32_t tag);
/* True if the expiry of its lease uses an attempt even while the breaker is not closed. */
bool lease_has_exact_limit(const struct model *m, const struct model_message *x);
/* A shutdown of its worker excuses no attempt. */
static inline bool counts_every_run(const struct model_message *x) {
    return x->has_own_max_retries || x->max_retries == 1;
}

static inline bool is_interrupted(const struct model_message *x, const struct op_item *item) {
    return item->action == SETTLE_RELEASE && (x->is_excused || item->is_stopping) &&
           item->delay_ms <= 0 && counts_every_run(x);
}
/* If its lease ends now, and that costs an attempt, it is not back at once. */
bool is_sure_not_to_go_at_once(const struct model *m, const struct model_message *x);

/* -- model_order.c ----------------------------------------------------------------------------------- */

/* Its place among those of its key, in the queue that it is in now. */
void stand_in_line(const struct model *m, struct model_message *x);
/* True if a newer copy has the position of `x` in a queue that parks. The death of `x` then parks nothing. */
bool model_is_superseded_in_line(const struct model *m, const struct model_message *x);
/* It came to its queue: in a fair one it matters how many there are of its key. */
void join_crowd(struct run *r, struct model_message *x);
size_t count_ready(const struct model *m, int queue);
/* The next that a claim gets; NULL = none. */
struct model_message *model_first_ready(struct model *m, int queue, int64_t now);
/* It goes although others would have gone before it. */
bool model_went_behind(const struct model *m, const struct model_message *x);
bool is_same_line(struct key a, uint64_t a_rank, struct key b, uint64_t b_rank);
/* The other one stands in the line of its key. */
bool model_is_of_its_key(const struct model *m, const struct model_message *x,
                         const struct model_message *other);

/* -- model_turns.c: of queues that go in batches -------------------------------------------------------- */

/* After each operation, and after a restart. */
void model_turns_follow(struct model *m);
void model_turns_restart(struct model *m);
/* The one behind it that may go with it, or NULL. */
struct model_message *model_follower(struct model *m, const struct model_message *x);
/* The next message of a claim in batch order or under a half-open breaker, where the engine has a
 * choice; NULL = none. `claimed` holds the n messages so far, followed by the engine's reply. */
struct model_message *model_next_chosen(struct run *r, int queue, const uint64_t *claimed,
                                        size_t n);

/* -- model_breaker.c --------------------------------------------------------------------------------- */

/* One frame; false when the operation ends before. */
bool model_breaker_turn(struct run *r, int queue, enum breaker_state state, uint32_t cause);
/* Half open when its time has come. False when the operation ends before. */
bool model_breaker_due(struct run *r, int queue);
/* An attempt ended well, or in a failure that the breaker looks at. */
void model_breaker_outcome(struct run *r, int queue, bool is_good, uint32_t tag);
/* It came back without an outcome. */
void model_breaker_probe_back(struct model *m, int queue);
/* True if the delivery is older than the state of the breaker. Call before the message is touched. */
bool model_breaker_ignores(const struct model *m, const struct model_message *x);
bool model_breaker_lets_go(const struct model *m, int queue, uint64_t most);
/* Closes the breaker within the current frame. */
void model_breaker_close(struct model_queue *q, int64_t now);
bool model_budget_is_spent(const struct model *m, int queue, int64_t now);
void model_budget_note(struct model *m, int queue, int64_t now, bool is_retry);
/* Before and after the leases that end in a tick. */
void breakers_begin_tick(struct run *r);
void breakers_end_tick(struct run *r);

/* -- model_limits.c ---------------------------------------------------------------------------------- */

/* Whether so many more may be handed out now; MAY_LET_GO: the engine says. */
enum let_go { LETS_NOT, MAY_LET_GO, LETS_GO };
enum let_go model_limits_let_go(const struct model *m, int queue, int64_t now, uint64_t more);
/* One was. */
void model_rate_note(struct model *m, int queue, int64_t now);
/* It has another rate from now on. */
void model_rate_change(const struct model *m, struct model_queue *q, int64_t now);

/* -- model_target.c ---------------------------------------------------------------------------------- */

/* The queue that a message that dies of this moves on to; -1 = none. */
int target_of(const struct model *m, const struct model_message *x, enum reason reason);
/* Of big messages the engine says whether there is room for the move. */
int target_with_room(struct run *r, const struct model_message *x, enum reason reason);
void move_to(struct model *m, struct model_message *x, int queue);
/* It will be a letter in its queue's target. */
bool will_be_letter(const struct model *m, const struct model_message *x, enum reason reason);
/* `x` is the letter `of` or its copy, and has arrived in another queue. */
void restore_settings(const struct model *m, const struct model_message *of,
                      struct model_message *x);
void model_mark_delayed(struct run *r);
/* The default destination of a letter; -1 = that queue is gone. */
int model_way_of(const struct model *m, int via, const struct model_message *x);
/* A letter is sent again to another queue. */
void send_to(struct model *m, struct model_message *x, int queue);
void supersede(struct model_message *x, uint64_t copy);
void dead_letter(struct run *r, struct model_message *x, int to, enum reason reason);
/* Moves an expired message to its target without a death, if it was only delayed. */
bool end_delay(struct run *r, struct model_message *x, int to);
enum err target_check(const struct model *m, int queue, const struct queue_texts *texts);

/* -- model_tick.c ---------------------------------------------------------------------------------- */

void tick(struct run *r);
void make_way(struct run *r);

/* -- model_letters.c --------------------------------------------------------------------------------- */

/* It is dead; `stays`: and does not move on. */
void die(struct run *r, struct model_message *x, enum reason reason, uint8_t version, bool stays);
/* A letter reaches a limit of its dead-letter queue, and keeps its reason, cause and version. */
void die_in_dlq(struct run *r, struct model_message *x, bool stays);
/* It moved on, and is a letter there, too. */
void letter_lies_in(struct run *r, const struct model_message *x, int queue);
/* A death reaches its cause group. */
void group_join(struct run *r, const struct model_death *d);
void discard(struct model *m, struct model_message *x, int64_t now, struct model_line line);
/* One that waits ends as discarded; the line says by whom. */
void take_back(struct run *r, struct model_message *x, struct model_line line);
/* It is in a group by its last failure, which counts no death. */
void join_taken_back(struct run *r, struct model_message *x);
void replay(struct run *r, struct outcome *ret);
void edit(struct run *r, struct outcome *ret);
void discard_one(struct run *r, struct outcome *ret);
void cancel_one(struct run *r, struct outcome *ret);
void hurry(struct run *r, struct outcome *ret);
void undiscard(struct run *r, struct outcome *ret);
void import(struct run *r, struct outcome *ret);
void change_group(struct run *r, struct outcome *ret);

/* -- model_jobs.c -------------------------------------------------------------------------------------- */

/* The letter's part in its job is over: the counts that say what became of it, NULL when it has none. */
struct job_counts *job_leave(struct model *m, struct model_message *x);
void job_start(struct run *r, struct outcome *ret);
void job_change(struct run *r, struct outcome *ret);
/* In which job that has not ended the letter remains; NULL = none. */
struct model_job *job_of(struct model *m, const struct model_message *x);
/* Selection goes on as far as it did in the engine; true when it came to its end. */
bool job_select(struct run *r, struct model_job *j);
void audit_job(struct run *r, const struct model_job *j, enum audit_action action, struct who who);
/* The engine's view of a job, without those that are new since. False: there is none. */
bool job_view_of(struct engine *e, int64_t now, uint32_t number, struct job_view *ret);

/* -- model_cancel.c ------------------------------------------------------------------------------------ */

/* As far as the job came when it was made. */
void job_cancel(struct run *r, struct model_job *j);
/* In a tick: before anything else happens to what waits, and after that. */
void cancels_go_on(struct run *r);
void cancels_end_tick(struct run *r);

/* -- model_job_tick.c: the parts of a tick, in this order ---------------------------------------------- */

void jobs_begin_tick(struct run *r);
/* What becomes of dead letters: discarded and purged by jobs, taken by retention. */
void letters_go(struct run *r);
/* It reads the total from the engine, so it follows all other expiries of the tick. */
void count_expired_before_purge(struct run *r);
/* Retention removes such a letter of a dead-letter queue in the tick in which its lease ends. */
bool retention_is_over(const struct run *r, const struct model_message *x);
bool returned_letter_expires(struct run *r, struct model_message *x);
void jobs_end_tick(struct run *r);
