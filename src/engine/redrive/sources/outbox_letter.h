/* The resend of a dead letter that was a bad row of an outbox table. It becomes the message that a good row would have been. */
#pragma once

#include "engine/store/context.h"
#include "model/outbox/row.h"

bool letter_is_outbox_row(struct engine *e, const struct slot *s);

/* The name of the queue that gets the letter: `chosen`, unless that is empty. Valid until e->provenance changes. */
struct span outbox_letter_queue(struct engine *e, const struct slot *s, struct span chosen);
/* A static reason why it cannot go there, or NULL. */
const char *outbox_letter_refusal(struct engine *e, const struct slot *s, struct span chosen);

/* Turns `m`, which is the letter or its edited copy, into the row's message. Its content is then valid until `row` is released, which
 * the caller does in any case. `row->message` gets its settings. Returns a static refusal, or NULL. */
const char *outbox_letter_convert(int64_t now, const struct queue *to, struct record_message *m,
                                  struct outbox_row *row);
