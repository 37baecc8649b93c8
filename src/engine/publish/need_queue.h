/* Creates or restores the queue that a message is sent to. */
#pragma once

#include "engine/store/context.h"

/* Makes the queue when it is missing. The errors of check_new_queue, and ERR_DISK_FULL. */
enum err need_queue(struct engine *e, int64_t now, struct span name, enum log_use use,
                    struct queue **ret) MUST_CHECK;
