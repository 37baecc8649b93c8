/* Writes the engine record and the log's identity (engine/lineage.h). */
#pragma once

#include "engine/store/append.h"
#include "engine/store/context.h"

/* Room to ask for before an engine record, with the largest identity and the frame around it. */
#define ENGINE_RECORD_ROOM (LOG_STATE_ROOM + UPLOAD_BYTES_MAX)

/* Both assign a log id if there is none. */
void emit_engine(struct engine *e);
void emit_engine_image(struct engine *e, const struct record_engine *r);
/* One frame. `entry` may be NULL. */
void emit_identity(struct engine *e, const struct log_identity *identity,
                   const struct audit_entry *entry);
/* For the token of a new lease. */
struct lease_origin current_lease_origin(const struct engine *e);
/* False if a token with this origin cannot name the message's latest delivery. */
bool lease_origin_fits(struct engine *e, const struct slot *s, struct lease_origin origin);
