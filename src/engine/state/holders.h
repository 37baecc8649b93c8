/* Stores the holder (engine/holders.h) of a message in processing, and notifies it of changes. */
#pragma once

#include "engine/holders.h"

struct engine_state;
struct slot;

/* It was handed out to that one (0 = nobody who counts). */
void holder_set(struct engine_state *st, struct slot *s, uint32_t holder);
/* After the change of a message that was in processing, while it has its extra. `has_it`: still. */
void holder_follow(struct engine_state *st, const struct slot *s, enum event event, int64_t at,
                   bool has_it);
/* The enum holder_flag bits for a message in processing; 0 if its holder is unknown. */
unsigned holder_flags(const struct engine_state *st, const struct slot *s);
/* Zeros unless the message is in processing, and its holder is known. */
struct worker_identity holder_identity(const struct engine_state *st, const struct slot *s);
/* For a message whose lease has ended: the new end that its holder asks for, or 0. */
int64_t holder_renewal(const struct engine_state *st, const struct slot *s, int64_t now);
/* A message is gone, or about to be. */
void holder_forget(struct engine_state *st, const struct slot *s);
