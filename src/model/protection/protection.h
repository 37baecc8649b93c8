/* Tells a bad message from a bad worker, a bad key and an outage, for one queue and for workers and webhooks alike. It has plain
 * inputs and no clock, and its state is bounded and not durable. One owner.
 *
 * With the policy member `protect`:
 * P1 A failure uses an attempt only if its worker has succeeded with an attempt that began after the message's first or last counted
 *    failure. So must its key, once three of its messages have failed in a row. A first failure counts unless its worker has never
 *    succeeded, or its worker or key is slowed (P3). It is never fatal.
 * P2 A worker is *suspect* after four failures in a row. It gets the newest new message and a random one in turn.
 * P3 A worker is *slowed* after twelve failures of three messages in 12 s or more, without a success, unless such runs are usual in
 *    the queue. It gets probes, at intervals of 1 to 10 s. Their number doubles whenever they outlast its failures, and a success ends
 *    them. Only a probe may pass a retry of a higher priority.
 * P4 A retry prefers a worker and a version on which it has not failed, if one has asked for work lately. Other workers skip it, and
 *    take it after 5 s if they have nothing else. Their failure is then free, until two workers and all versions have failed it. All
 *    workers skip a retry in this way while its key lacks the success that P1 needs.
 * P5 Free failures back off, and their retries yield to the new messages that are waiting.
 * P6 P1 and P4 do not excuse a resent letter, or a message that has been failing for an hour. Waiting for evidence is costly if a
 *    message blocks its key or kills its worker. P1 excuses it only once three keys have failed, or three messages were lost, in a row,
 *    and only for 15 minutes.
 * P7 The queue as a whole stands in for a worker without an outcome so far. A lost delivery makes no worker suspect.
 * P8 A task that is republished without an error may only be polling. It counts against its worker alone, and only if another worker
 *    has succeeded since that worker's last outcome.
 *
 * With a circuit breaker:
 * B1 It ignores an attempt that began before its current state. It ignores a retry or resent letter if another message has succeeded
 *    since its first failure, and either that success is recent or a new message can be the next probe. The retries of an ordered key
 *    always count, because B4 cannot spare them.
 * B2 One worker or key does not open it while the others succeed. Whenever this or B1 keeps it closed although the failures reach its
 *    share, P1 to P7 apply instead, for one window and while a worker or key is slowed.
 * B3 If it reopens without a success after its probes, the oldest messages are bad, and the newest of a long backlog go first.
 * B4 Failures that reach its share beside successes come from a bug, or from a dependency that only some messages need. A message that
 *    fails during the window of B2 therefore keeps its last attempt for 15 minutes, unless waiting is costly (P6), would let it expire,
 *    or would fill the queue. After that window, it does so only while new messages fail too.
 *
 * See docs/design/protection.md#evidence. */
#pragma once

#include "model/message.h"
#include "model/protection/slowdown.h"

#define FREE_FAILURES_MS (INT64_C(3600) * 1000) /* P6 */
#define OTHER_WORKER_WAIT_MS 5000               /* P4 */
#define VERSION_MARKS 8

struct protection;

struct protection *protection_new(void);
void protection_free(struct protection *p); /* accepts NULL */
/* Forgets all failures. */
void protection_reset(struct protection *p);

/* The latest delivery of a message. The caller stores it, and starts with zeros. */
struct tracked_delivery {
    uint32_t worker, key; /* hashes; 0 = unknown or none */
    uint64_t failed_on;   /* a bit for each worker and version; several share one */
    int64_t claimed_at;
    /* Ticks number the queue's events, which often share a millisecond. The failure is the message's previous one. 0 = none. */
    uint64_t claim_tick, failure_tick;
    uint64_t counted_tick; /* of the first failure, or the last one that used an attempt */
    uint32_t tag;          /* for the caller */
    uint8_t free_failures; /* in a row */
    uint8_t version;       /* 1 to VERSION_MARKS, or 0 */
    bool keeps_order;      /* its consumer does, so it is not protected */
    bool keeps_attempt;    /* B4 */
};

/* -- claims ----------------------------------------------------------------------------------- */

struct work_request {
    int64_t now;
    uint32_t worker;
    uint8_t version;
    bool protects, keeps_order;
    struct span name, address;
    uint16_t port;
};

enum message_pick {
    PICK_NEXT,     /* in the queue's order */
    PICK_NEWEST,   /* the newest new message, or else the next one */
    PICK_UNTRIED,  /* the newest new message, or else a random one */
    PICK_RANDOM,   /* by protection_random */
    PICK_PROBE,    /* the newest new message even of a lower priority, or else a random one */
    PICK_ONLY_NEW, /* the same, or else none */
    PICK_NONE,
};

void protection_note_request(struct protection *p, const struct work_request *r);
/* The choice among the ready messages of the highest priority. `hides_new`: the new messages have several priorities. */
enum message_pick protection_pick(const struct protection *p, const struct work_request *r,
                                  bool hides_new);
/* Changes only with a delivery or an outcome, so that a claim that waits for the disk selects the same message again. */
uint64_t protection_random(const struct protection *p);
/* P4: the retry is better left to another worker, or until its key has succeeded. */
bool protection_avoids(const struct protection *p, const struct work_request *r,
                       const struct tracked_delivery *d);
/* P5: a retry goes behind a new message that arrived at `new_at`. For a webhook it also yields to those that it has overtaken. */
bool protection_yields(const struct protection *p, bool is_push, int64_t failed_at, int64_t new_at);
/* False if the keys of successful messages do not matter to `protect`. */
bool protection_has_keys(const struct protection *p);
/* Fills in `d`, except for its key. */
void protection_note_delivery(struct protection *p, const struct work_request *r, bool is_new,
                              struct tracked_delivery *d);

/* -- outcomes --------------------------------------------------------------------------------- */

enum blame {
    BLAME_MESSAGE,
    BLAME_LIKELY, /* the failure may use any attempt but the last */
    BLAME_NONE,
};

struct failed_attempt {
    int64_t now;
    int64_t first_failed_at; /* 0 = this is the first failure */
    int64_t expires_at;      /* 0 = never */
    int64_t ttl_ms;          /* 0 = unknown */
    bool is_lost;            /* its worker may have died */
    bool is_resent;
    bool matches_breaker;
    bool is_queue_filling;
    bool is_ordered;        /* its key has one message, or one batch, in flight at a time */
    bool blocks_key;        /* and others wait until it is finished */
    struct span error, key; /* for protection_slowdown */
};

/* Returns true if a worker may have been waiting for this. */
bool protection_note_success(struct protection *p, const struct tracked_delivery *d, int64_t now);
/* Records the failure, also in `d`. */
enum blame protection_note_failure(struct protection *p, struct tracked_delivery *d,
                                   const struct failed_attempt *a);
/* P8 */
void protection_note_republish(struct protection *p, const struct tracked_delivery *d,
                               const struct failed_attempt *a);
/* A webhook's retry has timed out, so the other retries are probably slow too (P5). */
void protection_note_slow_retry(struct protection *p, int64_t now);
/* The minimum wait after so many free failures in a row. */
int64_t protection_backoff_ms(uint32_t failures, uint64_t random);
/* Shortens the wait after a free failure, so that the message is tried again before it expires. `expires_at`: 0 = never. */
int64_t protection_limit_delay_ms(int64_t delay_ms, int64_t now, int64_t expires_at);
/* Lengthens the delay of a throttled message, so that many do not return together. */
int64_t protection_spread_ms(int64_t delay_ms, uint64_t random);

/* Releases the workers that have not failed for some minutes. */
void protection_review(struct protection *p, int64_t now);
/* The time of the next protection_review, or 0. */
int64_t protection_review_at(const struct protection *p);
/* The spans are valid until the next change. */
struct slowdown protection_slowdown(const struct protection *p);

/* -- the circuit breaker ---------------------------------------------------------------------- */

struct breaker_facts {
    int64_t now;
    enum breaker_state state;
    int64_t changed_at; /* 0 = never */
    int64_t window_ms;
    uint32_t share_ppm, outcomes_min;
    bool is_push;
};

/* B1. `repeated_since`: the first failure of a retry or resent letter, or 0. `has_new`: a new message is ready. */
bool protection_breaker_ignores(const struct protection *p, const struct breaker_facts *b,
                                const struct tracked_delivery *d, int64_t repeated_since,
                                bool has_new);
void protection_breaker_note(struct protection *p, const struct breaker_facts *b,
                             const struct tracked_delivery *d, bool is_success);
/* B2: the noted failures are mostly of one worker or key, and the others stay below the share. If so, the protection stands in. */
bool protection_breaker_yields(struct protection *p, const struct breaker_facts *b);
void protection_stand_in(struct protection *p, const struct breaker_facts *b);
bool protection_stands_in(const struct protection *p, int64_t now);
/* Call before the breaker opens because of its window, which has `successes` (B3). */
void protection_breaker_trips(struct protection *p, const struct breaker_facts *b,
                              uint64_t successes, uint64_t ready);
/* Forgets the outcomes behind B2. */
void protection_breaker_forget(struct protection *p);
