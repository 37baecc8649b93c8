/* The tail of a replicated log: the frames on disk after the node's last checkpoint. These functions work on the
 * segment files directly, and use `io`, `io_ctx` and `segment_bytes` of the configuration. They return 0 or -errno. */
#pragma once

#include "log/log.h"

struct log_tail {
    uint64_t end;         /* after the last valid frame, not counting one that ends a segment */
    uint64_t confirmed;   /* the frames' writer knew that the log was replicated up to here */
    uint64_t last_record; /* position; 0 if the tail has no record */
};

/* Verifies the frames from `position` on, up to the first invalid one. Changes nothing. */
int log_tail_find(const struct log_config *config, uint64_t position, struct log_tail *ret);
/* Looks past the end that log_tail_find returned. If later frames show that the invalid frame there was once durable,
 * `ret_end` is where they end. Otherwise it is 0. */
int log_tail_find_damage(const struct log_config *config, uint64_t position, uint64_t *ret_end);
/* Copies a range into sparse segments in a subdirectory, from which `nixie log salvage` can read it. */
int log_tail_save(const struct log_config *config, uint64_t position, uint64_t end,
                  const char *directory);
/* Makes a range durable. It is written again, because a failed sync can leave its pages marked clean. */
int log_tail_sync(const struct log_config *config, uint64_t position, uint64_t end);
/* Replaces the content of `out` with the bytes up to `end`, or up to the end of the segment if that comes first. */
int log_tail_read(const struct log_config *config, uint64_t position, uint64_t end,
                  struct buf *out);
/* Invalidates the frame at `position`, so that log_tail_find stops there. */
int log_tail_cut(const struct log_config *config, uint64_t position);
