/* How the engine lives with unreadable records (src/backup/README.md#damaged-messages). Internal to src/engine/.
 *
 * D1 no read fails. A damaged message is read as a placeholder: it has `damaged_at` and no payload.
 * D2 whatever rewrites or copies a placeholder keeps `damaged_at`, so lost content never looks like empty content.
 * D3 every path on which a message leaves the server asks message_is_intact or `is_damaged` first.
 * D4 a read may happen in the middle of a frame, so it only marks the message as a suspect. damage_step records the outcome. */
#pragma once

#include "engine/store/context.h"

#define DAMAGE_REFUSAL "the message is damaged on the disk; repair or discard it"

/* -- placeholders ---------------------------------------------------------------------------- */

/* From a record that log_record_read refused. `meta` and `data` are as that function left them. */
void message_placeholder(struct engine *e, const struct slot *s, struct span meta, struct span data,
                         struct record_message *ret);
/* An event with the error class DAMAGE_CLASS. It ends the history unless the record's meta part is intact. */
void event_placeholder(const struct log_record *damaged, struct record_event *ret,
                       size_t *ret_bytes);

/* -- checking -------------------------------------------------------------------------------- */

/* 0 if the content is intact; otherwise the position of the record that it was lost with. */
uint64_t message_damaged_at(struct engine *e, const struct slot *s);
/* Verifies the message's record and its shared payload. Marks it as a suspect if they are damaged. */
bool message_is_intact(struct engine *e, const struct slot *s);
/* The same for a claim, which also reads the newest events. */
bool message_is_deliverable(struct engine *e, const struct slot *s);
/* True if it is a dead letter of the class DAMAGE_CLASS. From memory. */
bool message_is_set_aside(const struct engine *e, const struct slot *s);

/* -- suspects -------------------------------------------------------------------------------- */

void damage_suspect(struct engine *e, const struct slot *s);
/* One that is set aside now, and is about to be redriven. */
void damage_suspect_again(struct engine *e, const struct slot *s);
/* All messages that refer to a shared payload. */
void damage_suspect_sharers(struct engine *e, uint64_t number);
/* Looks for the messages that newly reported damage affects. The next two may be called only if it returns true. */
bool damage_begin_step(struct engine *e, int64_t now);
/* The slot of the next suspect that is damaged and can be set aside; 0 if there is none, or the budget is spent. */
uint32_t damage_next_confirmed(struct engine *e, struct time_budget *budget);
/* True if the sweep or the suspects need another step. */
bool damage_has_work(const struct engine *e);
/* True if compaction should wait before it rewrites data that it has read (engine_set_repair_grace). */
bool damage_awaits_repair(struct engine *e);
void damage_release(struct engine *e);

#define OTHER_CAUSES_TITLE "(other causes)"
