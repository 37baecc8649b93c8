/* The signs of an undeclared parking lot. Any thread. */
#pragma once

#include "base/bytes.h"

/* For a queue without workers. The headers and the envelope are those of its first message, and may be empty. */
bool seems_parking_lot(struct span queue, struct span headers, struct span envelope);
