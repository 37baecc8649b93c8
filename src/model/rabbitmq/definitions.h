/* RabbitMQ's exported definitions as text. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

/* What RabbitMQ took and JSON has not becomes spaces: a byte order mark, and the comma behind a last
 * member, which it let pass up to 3.10. */
void definitions_mend(struct buf *text);
