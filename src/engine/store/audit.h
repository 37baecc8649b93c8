/* Writes and reads audit entries. Operations on many messages write theirs with append_audit. */
#pragma once

#include "engine/store/context.h"

/* What a person did with one message of the queue. */
struct audit_entry entry_about(const struct queue *q, int64_t now, enum audit_action action,
                               uint64_t id, const struct act *who, const char *result);
/* The entry alone as one frame. ERR_DISK_FULL. */
enum err emit_audit_entry(struct engine *e, enum log_use use,
                          const struct audit_entry *entry) MUST_CHECK;
/* The change and its entry as one frame. ERR_DISK_FULL. */
enum err emit_state_audited(struct engine *e, enum log_use use, const struct record_state *r,
                            const struct audit_entry *entry) MUST_CHECK;

/* False if the record is damaged. The entry is then a placeholder. */
bool read_audit_entry(struct engine *e, uint64_t number, struct audit_entry *ret);

/* Cut to what is kept. */
struct act act_cut(const struct act *act);
