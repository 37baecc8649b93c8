/* Writes the engine record and the log's identity (engine/lineage.h). */
#pragma once

#include "engine/store/context.h"

/* Both assign a log id if there is none. */
void emit_engine(struct engine *e);
void emit_engine_image(struct engine *e, const struct record_engine *r);
/* One frame. `entry` may be NULL. */
void emit_identity(struct engine *e, const struct log_identity *identity,
                   const struct audit_entry *entry);
/* True when the message's latest delivery was inherited from before the last restore or salvage. */
bool delivery_predates_fork(struct engine *e, const struct slot *s);
