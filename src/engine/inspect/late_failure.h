/* A consumer may acknowledge a redriven letter and retry it in a way that the server cannot follow. A new dead letter with the same
 * content then counts against the job (src/engine/redrive/README.md#late-failures). Internal to src/engine/.
 *
 * The contents of recently acknowledged letters are kept only in memory. */
#pragma once

#include "base/bytes.h"
#include "base/hash_index.h"

struct engine;
struct job_sending;
struct message_new;
struct queue;
struct record_message;
struct record_state;
struct slot;

struct acked_letters {
    struct acked_letter *entries; /* 1..count; a ring once it is full */
    uint32_t count, cap, newest;
    int64_t last_ack_at;
    struct hash_index by_content;
    struct buf message;
};

void acked_letters_init(struct acked_letters *x);
void acked_letters_release(struct acked_letters *x);

#define LATE_FAILURE_BYTES_MAX 4096

struct late_failure {
    uint16_t redrive_count; /* of the acknowledged letter, or 0 */
    const struct job *job;  /* NULL unless that letter was counted as unverified */
    size_t bytes;           /* for late_failure_append */
};

/* Both take the change of `s` after its transition, and may read the message's record. */
void late_failure_note_ack(struct engine *e, const struct slot *s, const struct record_state *ack);
/* Makes `death` count against a job that has had an acknowledgement for this content. Each acknowledgement is revoked at most once.
 * `marked` is the redriven message that a header of `s` names, or NULL; it identifies a copy whose content was changed. */
struct late_failure late_failure_attribute(struct engine *e, const struct slot *s,
                                           const struct slot *marked, struct record_state *death);
/* In the frame of that death, and before its record. */
void late_failure_append(struct engine *e, const struct late_failure *late);
/* Counts a new letter without an origin against the job whose letter with this content was acknowledged in `q`. Needs an open frame
 * with LATE_FAILURE_BYTES_MAX. Returns that letter's redrive count, or 0. */
uint16_t late_failure_revoke(struct engine *e, int64_t now, uint64_t content,
                             const struct queue *q);
/* A quick check without false negatives. */
bool late_failure_is_possible(const struct engine *e, int64_t now);

struct recent_ack {
    struct queue *queue;
    struct job *job;
};
/* Where a job's letter with this content was acknowledged lately. The queue is NULL if there is none. */
struct recent_ack late_failure_find(const struct engine *e, int64_t now, uint64_t content);

/* A job of parked letters awaits such a failure: briefly after each success, and while a retry that followed one is unfinished.
 * A later message without a counter is no retry. `r` is the record of a published message that has no predecessor. */
void late_failure_note_publish(struct engine *e, int64_t now, const struct queue *to,
                               const struct message_new *m, const struct record_message *r);
/* Sets `copies_due_at` to the time of the next review, or to 0 if the wait is over. */
void late_failure_review(const struct engine *e, struct job_sending *sending, int64_t now);
