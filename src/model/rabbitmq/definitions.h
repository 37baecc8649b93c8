/* RabbitMQ's exported definitions as text. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* Replaces a comma after the last member with a space. RabbitMQ accepted those up to 3.10. */
void definitions_mend(struct buf *text);
