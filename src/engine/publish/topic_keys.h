/* Writes, relocates and expires the idempotency keys of topics. Internal to src/engine/. */
#pragma once

#include "engine/store/context.h"

void append_key(struct engine *e, const struct record_topic_key *r);

/* Takes topic_key_bytes() of the open frame. */
void append_topic_key(struct engine *e, int64_t now, const struct exchange *topic, struct span key,
                      uint64_t id);
/* Removes some expired keys. Returns the time of the next call, or TIME_NEVER. */
int64_t topic_keys_expire(struct engine *e, int64_t now);
