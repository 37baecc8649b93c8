/* Receivers: links that get the messages or the dead letters of a queue. Loop thread. */
#pragma once

#include "protocols/servicebus/link.h"

extern const struct sb_link_type sb_receiver;
