/* Evidence of the log's length that is kept outside the log. Without it, a log that has lost its end looks
 * like one whose last write was interrupted. The evidence is a checkpoint, and the file `durable`. */
#pragma once

#include "log/log.h"

struct known_end {
    uint64_t position; /* the log was on disk up to here; 0 if there is no evidence */
    const char *file;
};

/* Stores the end of the batch that was just written, if that is a mark. The file is not synced and errors
 * are ignored: an earlier value is still true, and a torn one fails its checksum. Log thread. */
void known_end_note(const struct log *log);

struct known_end known_end_read(const struct log_io *io, void *io_ctx);

/* True if a log whose valid frames end at `end` has lost records. A lost mark has none. */
bool known_end_is_beyond(struct known_end known, uint64_t end);
