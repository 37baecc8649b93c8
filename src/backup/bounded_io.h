/* File access for offline commands. A log holds a handle for each of its segments; this table keeps only a few of them
 * open, and reopens the others on demand. No other process may rename or remove the files meanwhile. The state is
 * per process, like the limit on descriptors. One thread. */
#pragma once

#include "log/log_io.h"

/* Replaces &log_io_posix, and takes the same context. */
const struct log_io *bounded_io(void);
