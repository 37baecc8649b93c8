/* Tells the chat once that Nixie cannot see a queue's failures (src/alerts/README.md#unseen-failures). Internal to src/alerts/.
 * Loop thread. */
#pragma once

#include "alerts/notification.h"

bool unseen_failures_are_unannounced(const struct engine *e, struct span queue);
void unseen_failures_announce(struct notifier *n);
