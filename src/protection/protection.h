/* Tells a bad message from an outage, a bad key and a bad worker, for one queue. Its evidence is the first outcome of each message,
 * and is bounded and not durable. Pure functions; one owner.
 *
 * The queue *works* for a message if, since its first failure, 1 / outage_share new messages have succeeded; if less than that share
 * of the new messages fail; and if its key is not failing. Without a key, the name of its task serves as one (delivery_end.h).
 *
 * P1 A retry is suspended while the queue does not work for it, and a failure at such a time is free. A first failure has no such
 *    evidence yet. It counts unless the outage is evident.
 * P2 Suspended messages are probed one at a time (gate.h), each less and less often (probe_schedule.h). A success resumes two more.
 *    Both apply only to messages that can be delivered.
 * P3 Waiting is costly for a last delivery, and for a message that has its own limit, crashes its worker or blocks its key. It is needless
 *    after a defect. Such a message waits only while others are failing, in the queue or lately in its key. The retry after a first lost
 *    delivery waits only in an ordered queue with a delivery limit. A first loss beside other messages is free.
 * P4 A worker that has failed four new messages in a row gets the newest and a random one in turn. After an unusual run of 12 s it is
 *    *slowed*: it gets only probes, until one succeeds. A new worker inherits that state from its host, or else from the queue.
 * P5 A retry prefers a second worker, host and version, and avoids a version that fails far more often than the others. If it lands
 *    there after all, or on a worker that alone is slowed, its failure is free. The last delivery of a limit cannot be free, so it waits
 *    longer for another place, and prefers a worker that has succeeded since the previous one, and has failed no new message for a minute.
 * P6 A task that is republished without an error may only be polling. It counts against its worker alone, and only if another worker
 *    has succeeded since that worker's last outcome. It counts in full once a copy fails with an error.
 * P7 Until the first success after a start, each stored retry that fails counts as one new message for P4, since its first failure.
 *
 * See src/protection/README.md#evidence. */
#pragma once

#include "model/policy/effective_policy.h"
#include "protection/delivery_end.h"
#include "protection/slowdown.h"

#define OTHER_WORKER_WAIT_MS 5000 /* P5 */

struct protection;

struct protection *protection_new(void);
void protection_free(struct protection *p);          /* accepts NULL */
size_t protection_bytes(const struct protection *p); /* of its memory */

/* -- claims ----------------------------------------------------------------------------------- */

struct work_request {
    int64_t now;
    uint32_t worker, host;
    bool keeps_order;
    struct span name, address, version;
    uint16_t port;
    bool is_protected;
    /* Set by protection_note_request: */
    uint8_t version_number;
    bool is_steady; /* the worker is known and is not failing, so deliveries change nothing here */
    bool is_failing, is_slowed; /* P4 */
    bool must_wait;             /* its next probe is not due */
    bool may_take_new;          /* even so, because its last probe was a retry */
    bool is_outage;             /* the whole queue is slowed */
    uint32_t turn;              /* counts its deliveries while it is failing */
};

/* Call it again after each delivery, unless the worker is steady. */
void protection_note_request(struct protection *p, struct work_request *r);
/* The worker `must_wait`, and may take no new message, until this time or until the epoch changes. 0 if it does not. */
int64_t protection_wait_until(struct protection *p, const struct work_request *r);
uint64_t protection_epoch(const struct protection *p);
/* P5. `waited_ms` is the time since the retry became due. */
bool protection_avoids(const struct protection *p, const struct work_request *r,
                       const struct tracked_delivery *d, int64_t waited_ms, bool is_last_delivery);
/* False if the keys of successful messages do not matter. */
bool protection_has_keys(const struct protection *p);
/* The same for the names of tasks. It forgets them once none has failed for the longest outage, so call it before reading a name. */
bool protection_watches_tasks(struct protection *p, const struct effective_policy *policy,
                              int64_t now);
/* Call it before `d` describes the new delivery. */
void protection_note_delivery(struct protection *p, const struct work_request *r,
                              struct tracked_delivery *d);

/* -- outcomes --------------------------------------------------------------------------------- */

/* A message that is failing, or awaits its retry. */
struct retry_facts {
    const struct effective_policy *policy;
    const struct tracked_delivery *delivery;
    int64_t now;
    int64_t first_failed_at; /* 0 = it is failing for the first time */
    int64_t failed_at;       /* the last time */
    int64_t expires_at;      /* 0 = never */
    uint64_t retrying;       /* the queue's messages that have failed and are unfinished */
    uint64_t blocked;        /* the suspended ones among them with `is_blocked` */
    bool is_queue_filling;
    bool had_neighbors; /* it was lost together with other messages */
    bool is_ordered, blocks_key;
    bool has_other_work;      /* the queue has other messages that no key holds back */
    bool is_blocked;          /* its key is parked, or has an earlier message */
    bool has_own_limit;       /* so that each probe uses an attempt */
    bool is_last_attempt;     /* the one that is failing, or the next one */
    uint64_t deliveries_left; /* under its delivery limit, or its own max_retries */
};

struct judgement {
    enum excuse excuse;
    bool may_wait; /* its retry may be suspended */
};

static inline bool excuse_is_by_protection(enum excuse excuse) {
    return excuse == EXCUSE_OUTAGE || excuse == EXCUSE_WORKER;
}

/* True if too few messages are failing for a defect to be part of an outage (P3). */
bool protection_is_lone(const struct protection *p, const struct retry_facts *m);
/* Judges a failure by the evidence from before it. */
struct judgement protection_judge(const struct protection *p, const struct retry_facts *m);
/* Unless `is_active`, it only keeps the share of the failures. */
void protection_note_end(struct protection *p, const struct effective_policy *policy,
                         const struct delivery_end *end, bool is_active);
/* A retry with a key, from before the server started. Otherwise the successes of other keys would convict it. */
void protection_note_stored(struct protection *p, const struct delivery_end *failure);
/* True if a worker or key is slowed, or enough new messages show an outage. */
bool protection_has_incident(const struct protection *p, const struct effective_policy *policy,
                             uint32_t outcomes_min);

/* -- suspended retries ------------------------------------------------------------------------ */

bool protection_suspends(const struct protection *p, const struct retry_facts *m);
/* The time after which a message is neither suspended nor excused by an outage. */
int64_t protection_deadline(const struct retry_facts *m);
bool protection_key_is_failing(const struct protection *p, uint32_t key);
/* True if the message waits for its key, and not for the whole queue. */
bool protection_holds_by_key(const struct protection *p, const struct retry_facts *m);
/* P2: returns `m->now` and uses up a probe or a success if the suspended message goes now. Otherwise the earliest time of its probe. */
int64_t protection_resume(struct protection *p, const struct retry_facts *m, bool may_probe);
/* Resumes all messages that have failed so far, and forgets the evidence. */
void protection_reset(struct protection *p, int64_t now);

/* Call after each round of protection_resume, and every PROBE_INTERVAL_MAX_MS while it returns true. `by_key` is the part of the
 * suspended messages that belongs to failing keys. */
bool protection_review(struct protection *p, int64_t now, uint64_t suspended, uint64_t by_key);
/* The spans are valid until the next change. */
struct slowdown protection_slowdown(const struct protection *p);
