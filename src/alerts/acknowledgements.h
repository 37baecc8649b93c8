/* Tells the chat when an acknowledgement has run out. Internal to src/alerts/. Loop thread. */
#pragma once

#include "alerts/notification.h"

/* For alert i, if that is a chat's ALERT_UNHEALTHY. Its cursor says up to when they have been announced. */
void acknowledgements_announce(struct notifier *n, size_t i);
