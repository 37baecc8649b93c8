/* A consumer may change a message's headers when it settles it. The message keeps its id, position and history. */
#pragma once

#include "engine/messages.h"
#include "engine/store/context.h"

/* An upper bound on the log space of amend_message. */
size_t amendment_bytes(const struct engine *e, const struct slot *s, const struct amendment *a);
/* Writes the message again with other headers. ERR_TOO_LARGE, ERR_DISK_FULL. */
enum err amend_message(struct engine *e, const struct slot *s,
                       const struct amendment *a) MUST_CHECK;
