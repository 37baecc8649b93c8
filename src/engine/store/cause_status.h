/* What people have decided about a cause, and which of its letters are therefore unattended (src/health/README.md#triage). Everything
 * follows from the cause's record and its stored letters. `cause` is a primary group. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* True if its failures came without an error, so that it also collects those of every other problem. */
bool cause_lacks_error(const struct record_group *cause);
/* Including those that are being redriven. */
bool cause_has_letters(const struct engine_state *st, uint64_t key);
/* True if a person has redriven or discarded its last letter. A discard does not count under an acknowledgement with a duration. */
bool cause_was_cleared(const struct engine_state *st, const struct group *cause);
/* The end of its acknowledgement, which may have passed; or 0. */
int64_t cause_acknowledged_until(const struct engine_state *st, const struct group *cause);
/* For any group of a cause, or NULL. */
bool group_is_acknowledged(const struct engine_state *st, const struct group *g, int64_t now);
/* True if it is acknowledged, and has letters or a declared duration. `cause` may be NULL. */
bool cause_excuses_late_messages(const struct engine_state *st, const struct group *cause,
                                 int64_t now);
/* The letters that have died by this time need no attention. TIME_NEVER for a muted cause. */
int64_t cause_attended_until(const struct engine_state *st, const struct group *cause);

/* True if the queue answers for the group's letters: it owns them, or stores them and their owner is gone. */
bool group_is_triaged_by(const struct engine_state *st, const struct group *g,
                         const struct queue *q);
/* The group's oldest letter that has died after this time, or NULL. An edited copy stands for its original. */
const struct letter *group_first_letter_after(const struct engine_state *st, const struct group *g,
                                              int64_t after);

bool group_has_unattended_letters(const struct engine_state *st, const struct group *g);

/* Call it before a letter leaves its cause, is sent again, or succeeds after that. */
void cause_note_departure(struct engine *e, const struct slot *s, enum letter_departure departure);

struct death_context {
    const struct engine_state *st;
    const struct queue *queue;
};
/* The result refers to `context`. */
struct death_facts death_facts_of(struct death_context *context);
