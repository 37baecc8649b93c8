/* What a message's headers tell of its failure: AMQP has no word for why, so frameworks put it there
 * when they send a message on to an error queue. The table is in docs/amqp.md. Pure; any thread. */
#pragma once

#include "base/json.h"

struct told_failure {
    struct span error_class, error, detail; /* empty: not told; they borrow from the JSON */
};

/* By the text of the headers: whether they tell of a failure. */
bool told_is_failure(struct span headers);
/* The same, or of a task of Celery: else they need not be parsed. */
bool told_may_hold(struct span headers);
struct told_failure told_read(const struct json *headers);
/* True for a header that describes a failure, and is therefore stale once the message is redriven. */
bool told_is_failure_header(struct span name);
