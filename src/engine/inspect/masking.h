/* The functions of the masking boundary (engine/masking.h) that only the engine calls. */
#pragma once

#include "engine/letters.h"
#include "engine/store/context.h"

/* mask_compile and engine_mask for the texts of a cause. A cause is derived before its letter moves, so the masks of the
 * letter's destinations apply too. */
struct mask mask_compile_for_cause(const struct engine *e, const struct message_view *m);
void mask_for_cause(struct engine *e, struct message_view *m);

/* The masks that apply to the message; the caller releases them. engine/inspect/search/scan.c lists the members that they depend on. */
struct mask mask_compile(const struct engine *e, const struct message_view *m);

/* Hides nothing, but names the places from which the mappings of the message's queues read errors. The caller releases it. */
struct mask mask_of_mapped_errors(const struct engine *e, const struct message_view *m);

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
/* True if `q`, which may be NULL, would apply the mask of a further queue as an error queue with these texts. */
bool mask_grows_by_allow_from(const struct engine *e, const struct queue *q,
                              const struct policy_texts *texts);
