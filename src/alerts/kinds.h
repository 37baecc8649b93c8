/* The rows of notification.h for the alerts of queues; server.c has that of the server's problems. Internal to src/alerts/.
 * Loop thread. */
#pragma once

#include "alerts/notification.h"

const struct notification_kind *notification_kind_of(enum alert_kind kind, bool is_approval);
