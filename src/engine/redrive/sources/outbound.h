/* A collected letter is redriven to its broker, not to workers. It is outbound until its outcome is known:
 *
 *   dead --redrive--> unsent --confirmed--> sent --observation ends--> not returned
 *     ^                 |                    |
 *     +---withdrawn-----+---collected again--+
 *
 * Unsent and sent are STATE_PROCESSING without and with a deadline, so that no worker, expiry or length
 * limit can take the letter. Not returned is STATE_SUCCEEDED for retention, but the ledger counts it as moved out. */
#pragma once

#include "engine/lanes.h"
#include "engine/letters.h"
#include "engine/store/append.h"

bool source_allows(const struct source_entry *source, struct span topic);

/* Where a redrive within the letter's own queue leads. The spans are valid until the next call. */
struct outbound_route {
    bool is_outbound; /* to the broker, not to workers */
    bool is_return;
    const char *refusal; /* static, or NULL */
    struct span topic, consumer;
};
/* `topic`: the operator's choice, or empty. */
struct outbound_route outbound_route(struct engine *e, const struct slot *s, struct span topic,
                                     bool has_new_payload);
struct outbound_route outbound_route_of_job(struct engine *e, const struct slot *s,
                                            const struct record_job *job);
/* The job that awaits an outbound letter's outcome, or NULL. */
struct job *outbound_job(const struct engine *e, const struct slot *s);
/* Where an outbound letter goes. Valid until the next routing call. */
struct span outbound_topic(struct engine *e, const struct slot *s);
/* A hash of that topic and of the consumer that the letter failed in. */
uint64_t outbound_destination_hash(struct engine *e, const struct slot *s);
/* Letters are sent in the order of this number, which is at least 1.
 * *ret_key identifies its partition or key, and is 0 if it has neither. Also adds its time to die to its job. */
uint64_t outbound_rank(struct engine *e, const struct slot *s, uint64_t *ret_key);

/* Updates the origin of an edited copy. Its provenance is valid until the next routing call. */
void outbound_edit_origin(struct engine *e, struct record_message *copy, const struct edit *edit);
/* Makes the pending image of a redriven letter, or of its copy, outbound if its route is. */
void outbound_divert(struct engine *e, const struct slot *s, struct message_image *image);
/* The change that makes an outbound letter dead again, without its cause group. */
struct record_state outbound_death(const struct engine *e, const struct slot *s, int64_t now,
                                   const struct failure_facts *facts);
/* Makes an unsent letter the dead letter that it was, with `text` in its history. These two: ERR_DISK_FULL. */
enum err outbound_withdraw(struct engine *e, const struct slot *s, int64_t now, bool is_refused,
                           struct span text) MUST_CHECK;
enum err outbound_confirm(struct engine *e, const struct slot *s, int64_t now, int64_t clock_ms,
                          const struct round_letter *sent) MUST_CHECK;
/* False while the source could miss the return of a letter of this job. Both may be NULL. */
bool outbound_may_close(const struct source_entry *source, const struct job *j);
/* Makes a sent letter a kept copy. It is unverified without a proof, or if the source could miss its return. ERR_DISK_FULL. */
enum err outbound_end_observation(struct engine *e, const struct slot *s, int64_t now,
                                  bool is_proven) MUST_CHECK;
/* Appends, in LATE_RETURN_BYTES, that a kept copy's record has failed. Its job counts that once. */
#define LATE_RETURN_BYTES (2 * log_record_bytes(STATE_RECORD_BYTES, 0))
void outbound_append_late_return(struct engine *e, const struct slot *s);
/* Call before an observed letter dies again. Its duplicates follow when their timers fire. */
void outbound_wake_duplicates(struct engine *e, const struct slot *sent, int64_t now);
/* The timer of a sent letter has fired. The caller has checked the room. */
void outbound_due(struct engine *e, uint32_t slot, int64_t now);
