/* The boundary between stored data and people (docs/design/security.md#masks). Everything that can hold a masked value passes
 * through one of these functions before a person or a filter sees it. Deliveries to consumers do not.
 *
 *   a message                    engine_mask        called by whoever shows it, usually through api/parts.h
 *   a line of its history        mask_history_line  called by engine_history
 *   a job, an audit entry        mask_job, mask_audit_entry  called by engine_job, engine_jobs and engine_audit
 *   a cause, a breaker's cause   mask_cause, mask_stored_causes  before they are stored, because they outlive the message
 *
 * Alerts, events, metrics and the doctor are built from these. */
#pragma once

#include "model/content/reader.h"
#include "model/fingerprint/fingerprint.h"
#include "model/triage.h"

struct engine;
struct job_view;
struct queue;
struct slot;

/* Applies the masks of the message's queue and of the queues that it came from, and sets is_masked if
 * they hide anything. The new texts are valid until the next call; the original ones are untouched. */
void engine_mask(struct engine *e, struct message_view *m);
/* Directly after engine_mask: sets m->decoded if the payload has wrappers. */
void engine_unwrap(struct engine *e, struct message_view *m);
/* Writes the ids of the queue's newest messages in any state, the newest first, and returns their count. */
size_t engine_mask_sample(const struct engine *e, struct span queue, uint64_t *ret_ids, size_t max);
/* True if this entry of a mask, on its own, selects a value of the unmasked message. */
bool engine_mask_entry_matches(struct engine *e, struct span entry, struct message_view m);
/* True if queue `to` masks everything that queue `from` does. */
bool engine_mask_is_kept(const struct engine *e, struct span from, struct span to);
/* The queues whose masks apply to the message; a name may be empty or repeated. Stops and returns false
 * when f does. */
bool mask_queues_each(const struct engine *e, const struct message_view *m,
                      bool (*f)(void *ctx, struct span queue), void *ctx);

/* -- internal to src/engine/ --------------------------------------------------------------------- */

/* The masks that apply to the message; the caller releases them. engine/inspect/search/scan.c lists the members that they depend on. */
struct mask mask_compile(const struct engine *e, const struct message_view *m);

/* The hidden values of one message, which is read on first use. Starts as zeros. */
struct masked_history {
    struct message_reader reader;
    bool is_read;
};
/* The new texts are valid until the next call. The caller releases the reader. */
void mask_history_line(struct engine *e, const struct slot *s, struct masked_history *h,
                       struct history_entry *line);

/* The new texts of these are valid until the next call of either. */
void mask_job(struct engine *e, struct job_view *job);
void mask_audit_entry(struct engine *e, struct audit_entry *entry);

/* The facts from which a cause may be derived. The new texts are valid until the next call of either. The second is for a message
 * that is not stored yet. */
struct failure_facts mask_cause(struct engine *e, const struct slot *s, struct failure_facts facts);
struct failure_facts mask_cause_of_new(struct engine *e, struct message_view m,
                                       struct failure_facts facts);
/* Rewrites the titles and the breaker's cause after the queue's mask has gained an entry. ERR_DISK_FULL. */
enum err mask_stored_causes(struct engine *e, const struct queue *q) MUST_CHECK;

/* True if the letters that mask_stored_causes reads are cached. */
bool mask_prefetch_causes(struct engine *e, const struct queue *q);
