/* How many file descriptors the process has left. */
#pragma once

#include <stdbool.h>

/* The limit on open descriptors. */
unsigned descriptors_max(void);
/* True if `count` more descriptors can be opened. `open_fd` is any open socket. */
bool descriptors_are_free(int open_fd, unsigned count);
