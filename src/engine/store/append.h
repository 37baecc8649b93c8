/* Writes records to the log and applies them. */
#pragma once

#include "engine/store/context.h"
#include "log/record_fields.h"
#include "model/excuse.h"
#include "model/policy/group_by.h"

/* What a state record takes at most, without its texts. */
#define STATE_RECORD_BYTES 256
/* Room to ask for before one, with the frame around it and the texts that come without being asked
 * for; and before one that may come with a new cause group. */
#define LOG_STATE_ROOM 1024
#define LOG_DEATH_ROOM (12 * 1024)

/* Each append_x has an x_bytes that says what it takes at most, for log_frame_begin. */
void append_message(struct engine *e, const struct record_message *r);
size_t message_bytes(const struct record_message *r);
void append_state(struct engine *e, const struct record_state *r);
size_t state_bytes(const struct record_state *r);
void append_queue(struct engine *e, const struct record_queue *r);
size_t queue_bytes(const struct record_queue *r);
void append_gone(struct engine *e, const struct record_gone *r);
void append_group(struct engine *e, const struct record_group *r);
size_t group_bytes(const struct record_group *r);
void append_job(struct engine *e, const struct record_job *r);
size_t job_bytes(const struct record_job *r);
void append_exchange(struct engine *e, const struct record_exchange *r);
size_t exchange_bytes(const struct record_exchange *r);
void append_binding(struct engine *e, const struct record_binding *r);
size_t binding_bytes(const struct record_binding *r);
void append_pattern(struct engine *e, const struct record_pattern *r);
size_t pattern_bytes(const struct record_pattern *r);
void append_history(struct engine *e, const struct record_history *r, uint64_t *ret_position);
/* The number is given here. */
void append_audit(struct engine *e, const struct audit_entry *entry);
size_t audit_bytes(const struct audit_entry *entry);

/* One record as one frame. The caller has checked the room. */
void emit_state(struct engine *e, const struct record_state *r);
/* Like emit_state. If the event is a failure and the log is not nearly full, the history also records why it was free. */
void emit_excused_state(struct engine *e, const struct record_state *r, enum excuse excuse);
void emit_queue(struct engine *e, const struct record_queue *r);
void emit_group(struct engine *e, const struct record_group *r);
/* One message: joins those before it, when nothing else was written since. A verb sets e->run to 0, then
 * differs in the ids only. */
void emit_run(struct engine *e, uint64_t id, struct record_run *r);
void emit_gone(struct engine *e, const struct record_gone *r);

/* What a cause group's image takes at most. */
#define GROUP_ROOM                                                                                 \
    (RECORD_META_MAX + FINGERPRINT_TITLE_MAX + LIMIT_ERROR_CLASS + LIMIT_OWNER + LIMIT_NOTE +      \
     GROUP_VERSIONS_STORED * LIMIT_WORKER + LIMIT_QUEUE_NAME + PATTERN_STORED_MAX +                \
     CAUSE_CULPRIT_MAX + GROUP_BY_BYTES_MAX + 64)

/* The size that the record will have in the log. */
size_t record_bytes(struct any_record *r);
/* Writes the record into the open frame, sets its position and size, and applies it. */
void append_record(struct engine *e, struct any_record *r);
/* The same in a frame of its own. */
void emit_record(struct engine *e, struct any_record *r);
