/* With `protect`, a queue keeps a message that it would otherwise drop, if the message has failed there or was held back
 * (src/engine/delivery/dead_letters/README.md#dropped-messages). Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

/* For a message that its time to live or a length limit ends. True if it has failed or was held back. It then becomes a dead letter
 * although its queue drops such messages, and stays in a retry loop. */
bool protect_prevents_drop(const struct engine *e, const struct slot *s);
/* Over SQS, a Celery task has its expiry in the payload, and its worker drops it. True if it has expired, and has failed or was held
 * back. May read the message's record. */
bool protect_expires_wrapped_task(struct engine *e, const struct slot *s, int64_t now);

/* Records whether the queue holds work back. Call it in each review of the queue's health. */
void held_back_review(struct queue *q, int64_t now);
