/* What people change of a message that its envelope tells, too. */
#pragma once

#include "engine/engine_int.h"

/* The headers as a JSON object, or empty. A message from a source stores them only in its envelope; they are then
 * converted, and valid until the next call. */
struct span message_headers(struct engine *e, const struct record_message *m);
/* The same, converted into `storage`. Any thread. */
struct span view_headers(const struct message_view *m, struct buf *storage);
/* A copy gets other headers (a JSON object as text, or empty): in its properties, too, where all else
 * stays as the client wrote it. A changed header keeps its type if the value fits it, and its old value is dropped from the
 * native part. */
void change_headers(struct engine *e, struct record_message *m, struct span headers);
/* Replaces the envelope, which is then valid until the next change. `v` may point into the former one. */
void change_envelope(struct engine *e, struct record_message *m, const struct envelope *v);
/* Replaces the payload of a copy, which is then no longer null. */
void change_payload(struct engine *e, struct record_message *m, struct span payload);
/* What is sent again to a queue has the exchange and keys of its own publishing, not those that it was
 * dead-lettered with: its consumer knows it by them. */
void restore_publishing(struct engine *e, struct record_message *m);
