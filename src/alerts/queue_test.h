/* Tests one alert of a queue, without a message in ALERTS_QUEUE. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/post.h"

/* Sends one alert directly, and resolves its incident at once. Returns false if the URL is invalid. */
bool queue_test_start(struct alerts_post *p, const struct alert *alert, uint64_t incident,
                      struct span body, alerts_tested *done, void *ctx);
