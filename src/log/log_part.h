/* Reading the end of a record piece by piece: a payload that is too large to be in memory at once. */
#pragma once

#include "base/err.h"

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct log;

/* The end of a record's data. It is read by any thread, one at a time, and stays there when the record's
 * segment is cleaned. */
struct log_part;
/* Of the record at that position the last `n` bytes of data (loop thread). */
struct log_part *log_part_new(struct log *log, uint64_t position, size_t n);
/* Where log_part_new found it not on disk yet, nothing can be read before this was called when it is: at
 * once, before its segment may be cleaned. Else it does nothing (loop thread). */
void log_part_open(struct log *log, struct log_part *p);
void log_part_free(struct log_part *p); /* NULL is fine; any thread; before the log */
size_t log_part_left(const struct log_part *p);
/* The next n bytes of those that are left. With the last of them the whole record is verified: false
 * if it is damaged, and then none of its bytes may be used. */
bool log_part_read(struct log_part *p, void *to, size_t n) MUST_CHECK;
