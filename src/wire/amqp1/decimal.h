/* AMQP 1.0 decimals: IEEE 754 decimal32, decimal64 and decimal128 with a binary coefficient. Pure functions; any thread. */
#pragma once

#include "base/bytes.h"

#define AMQP1_DECIMAL_TEXT_SIZE 48

/* Writes a decimal of 4, 8 or 16 bytes as a JSON number with all of its digits, or as NaN, Infinity or -Infinity.
 * The result points into `text`, and is followed by NUL. */
struct span amqp1_decimal_format(struct span bytes, char text[static AMQP1_DECIMAL_TEXT_SIZE]);
/* Appends a JSON number as a decimal of `width` bytes. False if that would round it. */
bool amqp1_decimal_encode(struct span number, size_t width, struct buf *out) MUST_CHECK;
