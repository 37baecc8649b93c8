/* The parts of sources that other operations use. Internal to src/engine/. */
#pragma once

#include "engine/return_time.h"
#include "engine/send_targets.h"
#include "engine/sources.h"
#include "engine/store/context.h"

/* -- entries (sources.c) ----------------------------------------------------------------------- */

struct source_entry *source_definition(const struct engine *e, struct span name); /* or NULL */
bool source_allows(const struct source_entry *source, struct span topic);
/* Appends, in COLLECTED_BYTES_MAX, the count of engine_source_collected. */
#define COLLECTED_BYTES_MAX 512
void append_collected(struct engine *e, struct span name, uint64_t count);
/* Finds or creates the queue. One that is created for a live topic is ordered by key. */
enum err source_need_queue(struct engine *e, int64_t now, struct span name, bool is_live,
                           struct queue **ret) MUST_CHECK;
size_t source_bytes(const struct record_source *r);
void append_source(struct engine *e, const struct record_source *r);

/* -- identities (identities.c) ------------------------------------------------------------------ */

struct round_letter;

/* Each _append takes topic_key_bytes() of the open frame. */
bool identity_is_known(const struct engine *e, const struct queue *q,
                       const struct source_item *item);
/* The same, unless its letter has been discarded or removed since. */
bool identity_has_letter(const struct engine *e, const struct queue *q,
                         const struct source_item *item);
void identity_append(struct engine *e, int64_t now, const struct queue *q,
                     const struct source_item *item, uint64_t id);
/* An imported letter brings no positions with it, so its record is recognized when a source reads it. */
bool identity_is_imported(const struct engine *e, const struct queue *q,
                          const struct source_item *item);
void identity_append_imported(struct engine *e, int64_t now, const struct queue *q,
                              const struct record_message *m);

/* The next two may read related letters. Their results are void if log_prefetch_misses has grown. */
/* The same for all letters of one record that go to this topic. All zero if unknown. */
struct hash128 record_identity(struct engine *e, const struct slot *s, const struct message_view *m,
                               struct span topic, bool is_log);
/* True if the send of another letter with that identity also serves the unsent letter `id`. */
bool record_was_sent(struct engine *e, uint64_t id, struct hash128 record, bool is_log);

#define SENT_IDENTITIES 3 /* keys that identities_append_sent writes at most */
void identities_append_sent(struct engine *e, int64_t now, const struct slot *s,
                            const struct round_letter *sent);

/* A letter that is put back loses what only the broker can write. If it is collected again without a topic, its kept
 * copy has the origin. The result is empty, or valid until e->provenance changes. */
void identity_append_returned(struct engine *e, int64_t now, const struct slot *s,
                              struct span sent_id);
struct span identity_lost_origin(struct engine *e, const struct queue *q,
                                 const struct source_item *item);

/* How a collected letter is related to those that were sent. */
struct lineage {
    const struct slot *letter; /* it is this letter's second death; or NULL */
    bool is_by_content;        /* another letter with the same content would do as well */
    /* For a new letter: */
    uint64_t parent_id;
    const struct slot
        *same_record; /* the parent, if this is a failure of its unchanged record; or NULL */
    const struct slot *kept_copy; /* it is the late return of this letter; or NULL */
    uint16_t redrive_count;
    /* A sent letter that it may stem from, because it has that letter's content, or its mark and topic; or NULL. */
    const struct slot *suspect;
};
struct lineage identity_trace(struct engine *e, const struct queue *q, int64_t now,
                              const struct source_intake *in, const struct source_item *item);
/* A send is suspected at most once. A suspected letter does not count as proven. */
void identity_append_suspected(struct engine *e, int64_t now, const struct slot *s);
bool identity_is_suspected(const struct engine *e, const struct slot *s);

/* -- copies of a trial (trial_copies.c) -------------------------------------------------------- */

/* Both are for items with a `copy_key`, and take up to this many bytes of the open frame. */
#define TRIAL_COPY_BYTES (2 * topic_key_bytes())
void trial_copy_append(struct engine *e, int64_t now, const struct queue *q,
                       const struct source_item *item, uint64_t id);
/* True if the item is the original of a copy that the queue still has. */
bool trial_copy_replace(struct engine *e, int64_t now, const struct queue *q,
                        const struct source_item *item);

/* -- lanes (lanes.c) ---------------------------------------------------------------------------- */

/* False while the letters that were unsent at the start are being prefetched. `q` may be NULL. */
bool lanes_are_ready(struct engine *e, const struct queue *q);
/* Call after a message was redriven. Ignores one that goes to workers. */
void lanes_add(struct engine *e, uint64_t id);
bool lane_has_room(struct engine *e, const struct job *j, struct span topic);
uint64_t lanes_count(const struct engine *e, uint32_t job);
/* Only those in lanes whose last round failed entirely. */
uint64_t lanes_count_failing(const struct engine *e, uint32_t job);
/* Makes the unsent letters of a job (0: all) dead again. Those in flight, and after ERR_DISK_FULL the rest, follow later. */
enum err lanes_withdraw(struct engine *e, int64_t now, const struct queue *q,
                        uint32_t job) MUST_CHECK;
void lanes_free(struct engine *e);

/* -- cohorts (cohorts.c) ------------------------------------------------------------------------ */

#define SAMPLE_REASON_MAX 600

/* Call just before a letter's confirmation is recorded. */
void cohort_add(struct engine *e, const struct slot *s, int64_t clock_ms, struct span sent_id);
/* True if the job's sent letters close with their cohorts, and not when their timers fire. */
bool cohorts_override_timers(const struct job *j);
/* For a sample whose letters all have an outcome. The reason begins with NO_EVIDENCE. */
bool sample_lacks_evidence(const struct job *j, char ret_reason[static SAMPLE_REASON_MAX]);

/* -- schemas (schemas.c) ----------------------------------------------------------------------- */

/* Lists the registry schemas that the items need and that are not stored. */
void schemas_prefetch(struct engine *e, struct span source, const struct source_intake *intake);
void decoding_free(struct decoding *d); /* accepts NULL */

/* -- outbound letters (outbound.c) ------------------------------------------------------------- */

static inline bool slot_is_outbound(const struct engine_state *st, const struct slot *s) {
    return s->state == STATE_PROCESSING && slot_extra(st, s)->is_outbound;
}

/* The broker has confirmed it, and it may still return. */
static inline bool slot_is_observed(const struct engine_state *st, const struct slot *s) {
    return slot_is_outbound(st, s) && slot_set(s) != SET_UNSENT;
}

/* True for a dead letter of another broker, even while the queue has no source. */
bool letter_is_collected(struct engine *e, const struct slot *s);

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
/* Counts the letter for its outbound route. */
struct send_target *send_targets_add(struct engine *e, struct send_targets *all,
                                     const struct slot *s, const struct outbound_route *route);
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
/* The timer of a sent letter has fired. The caller has checked the room. */
void outbound_due(struct engine *e, uint32_t slot, int64_t now);
