/* Unpredictable texts from the kernel's generator. Any thread. */
#pragma once

#include "base/bytes.h"

/* Writes up to 256 hexadecimal digits, without a NUL. False with errno set. */
bool random_hex(char *out, size_t digits) MUST_CHECK;
