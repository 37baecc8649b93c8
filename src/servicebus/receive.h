/* Receivers: links that get the messages or the dead letters of a queue. Loop thread. */
#pragma once

#include "servicebus/link.h"

extern const struct sb_link_type sb_receiver;

/* Serves the receivers that no queue wakes, if anything has changed for them. */
void sb_receivers_poll(struct servicebus *sb);
bool sb_receivers_are_due(const struct servicebus *sb);
