/* Reads the segments of a backup in order, from a folder or from an archive of `nixie backup -`. It verifies nothing.
 * Any thread. */
#pragma once

#include "model/backup.h"

#define TAR_BLOCK_BYTES 512

struct backup_stream {
    void *ctx;
    /* False skips the rest of the segment. */
    bool (*needs)(void *ctx, uint64_t segment);
    void (*piece)(void *ctx, uint64_t segment, uint64_t offset, struct span bytes);
};

/* `path` is a folder, an archive, or "-" for an archive on standard input. In a folder, a segment that is missing or
 * unreadable ends early. Returns NULL or an error message; an archive's pieces may have been passed by then. */
const char *backup_stream_read(const char *path, const struct backup_stream *stream,
                               struct backup *ret_manifest);

struct tar_entry {
    char name[101];
    uint64_t bytes;
};
/* False if the block is not a valid header. */
bool tar_header_parse(const uint8_t block[static TAR_BLOCK_BYTES], struct tar_entry *ret);
