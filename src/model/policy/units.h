/* The spellings of policy values that people write, but the API does not take: durations such as "1h", and shares such as "5%". Pure
 * functions; any thread. */
#pragma once

#include "base/json.h"

bool member_is_seconds(struct span name);
bool member_is_share(struct span name);
bool member_is_bytes(struct span name);

/* Each appends the value as a JSON number, or returns false if the text is no such value. */
bool seconds_to_json(struct span text, struct buf *out);
bool percentage_to_json(struct span text, struct buf *out);

/* A copy of an object whose own members have numbers in place of those spellings. The caller frees it. */
struct json *members_to_numbers(const struct json *object);
