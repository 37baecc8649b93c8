/* Where the program and its shared libraries are in memory. They are recorded in advance, because the loader's own list has a lock.
 * After that, the other functions are safe in a signal handler on any thread. */
#pragma once

#include "base/bytes.h"

#define LOADED_CODE_TEXT_SIZE 96

/* Call it once, before any other thread starts. */
void loaded_code_record(void);

/* The program's GNU build id in hexadecimal, or "unknown". */
const char *loaded_code_build_id(void);

/* "nixie+0x1d2f40" or "libc.so.6+0x8aeeb", with the offset that addr2line takes. Any address outside the recorded code is "unknown",
 * because a damaged stack may have a payload's bytes in its place. */
struct span loaded_code_describe(uintptr_t address, char out[static LOADED_CODE_TEXT_SIZE]);
