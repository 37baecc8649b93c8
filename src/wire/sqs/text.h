/* The characters that SQS accepts. Pure; any thread. */
#pragma once

#include "base/bytes.h"

/* True when all of it is UTF-8 of characters that XML 1.0 can hold: what a message of SQS may consist of. */
bool text_is_plain(struct span text);
