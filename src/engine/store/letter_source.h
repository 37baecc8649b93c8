/* The source of a dead letter: the queue where it failed, which owns it wherever it is stored
 * (src/engine/delivery/dead_letters/README.md#ownership). Internal to src/engine/. */
#pragma once

#include "engine/store/transition.h"

/* Name of the queue that owns the message, or will own it if it dies now. The death of one of several copies is
 * a new failure of its own queue. */
struct span letter_owner(const struct engine *e, const struct slot *s);
/* True for the only copy of a letter in a dead-letter queue. The limits of that queue do not change its reason, cause or version. */
bool letter_keeps_cause(const struct engine *e, const struct slot *s);
/* True for a letter that was moved to its queue and did not fail there. */
bool letter_is_moved(const struct engine *e, const struct slot *s);
/* As find_message, but also finds a letter that the queue owns and another queue stores. */
enum err find_owned(const struct engine *e, struct span queue, uint64_t id,
                    uint32_t *ret_slot) MUST_CHECK;
/* The audit entry for an action on one letter that was addressed through `queue`. If the letter has
 * a source, the entry's scope names the other of its two queues. */
struct audit_entry letter_entry(const struct engine *e, struct span queue, const struct slot *s,
                                int64_t now, enum audit_action action, const struct act *who,
                                const char *result);
/* Changes a letter's image when an edited copy replaces it. Consumers no longer receive it. */
void letter_supersede(const struct engine *e, struct record_state *r, enum trigger trigger,
                      uint64_t copy_id);

/* Saves the settings of a message that is about to leave the queue where it failed. */
void source_save(const struct queue *q, struct record_message *m);
/* The settings with which `m`, the letter or its edited copy, is sent to `to`: not those of a dead-letter queue. */
struct source_image source_settings(const struct engine *e, const struct slot *s,
                                    const struct queue *to, const struct record_message *m);

/* The number of the message's latest attempt, not counting deliveries in a dead-letter queue. */
uint32_t last_attempt(const struct engine *e, const struct slot *s);
