/* Finds a queue's late messages, and the reason why they are late. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"
#include "health/incident_text.h"

/* Ends the queue's streak of dropped messages if a worker has returned, or if the streak no longer counts. */
void lateness_review_drops(struct engine *e, struct queue *q, int64_t now);
/* Adds the facts about drops and due times. The latter are whole seconds, as is the result of the next function. */
void lateness_add_facts(const struct engine *e, const struct queue *q, struct incident_facts *f);
/* The latest due time up to `until` among the unfinished messages, or 0. */
int64_t lateness_newest_due_at(const struct engine *e, const struct queue *q, int64_t until);
/* Of the newest late message, which must exist. May read the claim of one message. */
struct late_subject lateness_newest_subject(struct engine *e, const struct queue *q, int64_t now);
/* Zeros for the key 0, and for a cause that is gone. */
struct error_id lateness_error_of(const struct engine *e, uint64_t cause);
/* Adds the age of a late incident's oldest message, and the reason. May read the claim of one message. */
void lateness_explain(struct engine *e, const struct queue *q, int64_t now,
                      struct incident_view *v);
