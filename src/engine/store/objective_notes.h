/* Tells a queue's objectives (health/objectives.h, health/incidents.h) of outcomes, and of the letters that leave. engine_review_health
 * judges and stores the result. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* `cause` is the group of its letter, or NULL if it leaves none. */
struct death_note death_note_of(const struct engine *e, const struct group *cause, int64_t died_at);

/* The queue must have a guard for these. */

/* A resent letter has counted as a death, and takes that off the excess instead. */
void objectives_note_success(struct engine *e, struct queue *q, int64_t now, bool is_resent);
void objectives_note_death(struct engine *e, struct queue *q, int64_t now, bool lacks_successes,
                           const struct death_note *death);
/* Messages have succeeded in a queue whose consumer parks its letters in `q`. */
void objectives_note_other_successes(struct engine *e, struct queue *q, int64_t now,
                                     uint64_t count);

/* A resent letter has died for good, with this cause. `s` is that letter before its death, or NULL. */
void objectives_note_repeat(struct engine *e, const struct slot *s, const struct group *cause,
                            int64_t died_at, int64_t now);
/* A report has moved a letter from one cause to another. */
void objectives_note_late_error(struct engine *e, struct error_id from, const struct group *to,
                                int64_t died_at);
/* A remap, a merge or a new rule for grouping is about to move the letter to the cause `to`. */
void objectives_note_regrouping(struct engine *e, const struct letter *l, const struct group *to);

/* A person has changed the state of a cause, or whether it is muted. */
void objectives_note_cause_state(struct engine *e, const struct group *cause);

/* Call these before the record is applied. */
void objectives_note_change(struct engine *e, const struct record_state *r);
void objectives_note_message(struct engine *e, const struct record_message *r);
void objectives_note_removal(struct engine *e, const struct record_gone *r);
